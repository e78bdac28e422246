// Package novaflow has workers and a client for NovaFlow.
package novaflow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

// APIError is a refusal of the server. The status is 0 if there was no response.
type APIError struct {
	Status              int
	Code, Title, Detail string
	Problems            []struct{ Path, Message string }
	RetryAfter          time.Duration `json:"-"`
}

func (e *APIError) Error() string {
	text := strings.Trim(e.Code+": "+e.Title+": "+e.Detail, ": ")
	for _, place := range e.Problems {
		text += ": " + place.Path + " " + place.Message
	}
	return text
}

// refusal has the status -1 for other errors.
func refusal(err error) *APIError {
	found := &APIError{Status: -1}
	errors.As(err, &found)
	return found
}

func transient(err error) bool {
	status := refusal(err).Status
	return status == 0 || status == 429 || (status >= 502 && status <= 504)
}

func first(values ...string) string {
	for _, value := range values {
		if value != "" {
			return value
		}
	}
	return ""
}

func sleep(ctx context.Context, pause time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return ctx.Err()
}

// retry repeats for a minute, which is less than the time for which the cluster remembers idempotency keys.
func retry(ctx context.Context, request func() error) error {
	deadline, delay := time.Now().Add(time.Minute), 50*time.Millisecond
	for {
		err := request()
		pause := refusal(err).RetryAfter + delay + time.Duration(rand.Int63n(int64(delay)))
		if !transient(err) || pause > time.Until(deadline) {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
		if delay < 800*time.Millisecond {
			delay *= 2
		}
	}
}

type object = map[string]any

var connections = &http.Client{Timeout: 40 * time.Second, Transport: &http.Transport{
	Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute,
}}

type endpoint struct {
	base   string
	header http.Header
}

func newEndpoint(url, path, token string) endpoint {
	own := endpoint{strings.TrimRight(first(url, os.Getenv("NOVA_URL"), "http://127.0.0.1:7700"), "/") + path, http.Header{}}
	if token != "" {
		own.header.Set("Authorization", "Bearer "+token)
	}
	return own
}

func (e endpoint) with(name, value string) endpoint {
	e.header = e.header.Clone()
	e.header.Set(name, value)
	return e
}

// open sends nil as a GET, bytes as they are, and other bodies as JSON.
func (e endpoint) open(ctx context.Context, path string, body any) (response *http.Response, err error) {
	method := http.MethodPost
	data, isEncoded := body.([]byte)
	if body == nil {
		method = http.MethodGet
	} else if !isEncoded {
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, e.base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	request.Header = e.header
	if response, err = connections.Do(request); err != nil {
		return nil, &APIError{Title: err.Error()}
	} else if response.StatusCode < 300 {
		return response, nil
	}
	defer response.Body.Close()
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	problem := &APIError{Status: response.StatusCode, Title: response.Status, RetryAfter: time.Duration(seconds) * time.Second}
	// The answer of a proxy need not be JSON.
	_ = json.NewDecoder(response.Body).Decode(problem)
	return nil, problem
}

// once reads one JSON value of the response into each result.
func (e endpoint) once(ctx context.Context, path string, body any, results ...any) error {
	response, err := e.open(ctx, path, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return &APIError{Title: err.Error()}
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	for _, result := range results {
		if err := decoder.Decode(result); err != nil {
			return fmt.Errorf("response of %s: %w", path, err)
		}
	}
	return nil
}

func (e endpoint) call(ctx context.Context, path string, body any, results ...any) error {
	return retry(ctx, func() error { return e.once(ctx, path, body, results...) })
}
