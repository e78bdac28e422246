package novaflow

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"time"
)

// Client starts and follows executions. The defaults are NOVA_URL, NOVA_TOKEN and NOVA_NAMESPACE.
type Client struct{ URL, Token, Namespace string }

// Execution is one run of a workflow.
type Execution struct {
	ID, Workflow, State string
	Output, Nodes       json.RawMessage
	Error               *TaskError
}

// ExecutionError tells that an execution has ended without an output.
type ExecutionError struct {
	State string
	Cause *TaskError
}

func (e *ExecutionError) Error() string { return fmt.Sprintf("%s: %v", e.State, e.Cause) }

// Event is something that happened in an execution. Raw has all its fields.
type Event struct {
	Number     uint64
	Type, Node string
	At         time.Time
	Raw        json.RawMessage `json:"-"`
}

// Submitted is what became of one input.
type Submitted struct {
	ID  string
	Err error
}

func (c Client) api() endpoint {
	namespace := first(c.Namespace, os.Getenv("NOVA_NAMESPACE"), "default")
	return newEndpoint(c.URL, "/api/v1", first(c.Token, os.Getenv("NOVA_TOKEN"))).with("Nova-Namespace", namespace)
}

func pathOf(id string) string { return "/executions/" + url.PathEscape(id) }

func submission(workflow string, input any, key string) ([]byte, error) {
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		return nil, err
	}
	return json.Marshal(object{"workflow": workflow, "input": input, "idempotencyKey": first(key, fmt.Sprintf("%x", random))})
}

// Submit starts an execution once for each key, and returns its id. An empty key stands for a new one.
func (c Client) Submit(ctx context.Context, workflow string, input any, key string) (string, error) {
	var started Execution
	body, err := submission(workflow, input, key)
	if err == nil {
		err = c.api().call(ctx, "/executions", body, &started)
	}
	return started.ID, err
}

// SubmitMany returns a result for each input. It slows down while the cluster is busy.
func (c Client) SubmitMany(ctx context.Context, workflow string, inputs []any) []Submitted {
	results, lines, size := make([]Submitted, len(inputs)), []*line{}, 0
	for index, input := range inputs {
		body, err := submission(workflow, input, "")
		if len(lines) == 1000 || size+len(body) > 1_000_000 {
			c.sendBatch(ctx, lines)
			lines, size = nil, 0
		}
		if results[index].Err = err; err == nil {
			lines, size = append(lines, &line{body: body, result: &results[index]}), size+len(body)
		}
	}
	c.sendBatch(ctx, lines)
	return results
}

type line struct {
	ID      string
	Problem *APIError
	body    []byte
	result  *Submitted
}

func (c Client) sendBatch(ctx context.Context, lines []*line) {
	if len(lines) == 0 {
		return
	}
	err := retry(ctx, func() (busy error) {
		body, answers, sent := []byte{}, []any{}, lines
		for _, it := range sent {
			body, answers, it.Problem = append(append(body, it.body...), '\n'), append(answers, it), nil
		}
		if err := c.api().once(ctx, "/executions/batch", body, answers...); err != nil {
			return err
		}
		lines = nil
		for _, it := range sent {
			switch {
			case it.Problem == nil:
				it.result.ID = it.ID
			case transient(it.Problem):
				lines, busy = append(lines, it), it.Problem
			default:
				it.result.Err = it.Problem
			}
		}
		return busy
	})
	for _, it := range lines {
		it.result.Err = err
	}
}

// Get returns the execution with the states of its nodes.
func (c Client) Get(ctx context.Context, id string) (found Execution, err error) {
	err = c.api().call(ctx, pathOf(id), nil, &found)
	return found, err
}

// Wait decodes the output of the execution, or returns an *ExecutionError.
func (c Client) Wait(ctx context.Context, id string, output any) (err error) {
	for ; err == nil; err = sleep(ctx, 50*time.Millisecond) {
		var result Execution
		if err := c.api().with("Prefer", "wait=20").call(ctx, pathOf(id)+"/result", nil, &result); err != nil {
			return err
		}
		switch result.State {
		case "COMPLETED":
			return json.Unmarshal(result.Output, &output)
		case "FAILED", "CANCELLED", "REJECTED":
			return &ExecutionError{result.State, result.Error}
		}
	}
	return err
}

// Watch calls each once for each event, also across lost connections, until the execution has ended or each fails.
func (c Client) Watch(ctx context.Context, id string, each func(Event) error) (err error) {
	for api := c.api(); err == nil; {
		var response *http.Response
		err = retry(ctx, func() (err error) {
			response, err = api.open(ctx, pathOf(id)+"/watch", nil)
			return err
		})
		if err != nil {
			return err
		} else if response.StatusCode == http.StatusNoContent {
			return response.Body.Close()
		}
		for reader := bufio.NewReader(response.Body); err == nil; {
			text, lost := reader.ReadBytes('\n')
			if lost != nil {
				err = sleep(ctx, 50*time.Millisecond)
				break
			}
			if event := (Event{Raw: bytes.TrimPrefix(text, []byte("data:"))}); json.Unmarshal(event.Raw, &event) == nil && event.Number > 0 {
				api, err = api.with("Last-Event-ID", fmt.Sprint(event.Number)), each(event)
			}
		}
		response.Body.Close()
	}
	return err
}

// Signal sends a signal. It is not repeated, because the execution would get it twice.
func (c Client) Signal(ctx context.Context, id, name string, value any) error {
	return c.api().once(ctx, "/signals", object{"execution": id, "signal": name, "value": value})
}

// Cancel cancels the execution, unless it has ended.
func (c Client) Cancel(ctx context.Context, id string) error {
	if err := c.api().call(ctx, pathOf(id)+"/cancel", object{}); refusal(err).Code != "execution.ended" {
		return err
	}
	return nil
}
