package novaflow

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// Worker runs tasks from a gateway. The defaults are NOVA_GATEWAY_URL, else NOVA_URL, NOVA_GATEWAY_TOKEN, and 16 slots.
type Worker struct {
	Name, URL, Token string
	Slots            int
	kinds            map[string]*Kind
}

// Kind is a registered kind of task.
type Kind struct {
	// Heartbeat is the longest time between heartbeats, if it is set.
	Heartbeat time.Duration
	handler   func(context.Context, json.RawMessage, *Task) (any, error)
}

// Handle registers a kind. When its context is done, the handler must return within a second.
func Handle[A, O any](w *Worker, kind string, handler func(context.Context, A, *Task) (O, error)) *Kind {
	if w.kinds == nil {
		w.kinds = map[string]*Kind{}
	}
	w.kinds[kind] = &Kind{handler: func(ctx context.Context, raw json.RawMessage, task *Task) (any, error) {
		var argument A
		if err := json.Unmarshal(raw, &argument); err != nil {
			return nil, &TaskError{Code: "task.bad_argument", Message: err.Error()}
		}
		return handler(ctx, argument, task)
	}}
	return w.kinds[kind]
}

// Run works until SIGINT or SIGTERM. Running tasks can finish.
func (w *Worker) Run() error {
	stop, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	return w.RunUntil(stop)
}

// RunUntil works until stop is done. Running tasks can finish.
func (w *Worker) RunUntil(stop context.Context) error {
	kinds := []object{}
	for name, kind := range w.kinds {
		kinds = append(kinds, object{"name": name, "heartbeatMs": kind.Heartbeat.Milliseconds()})
	}
	hello := object{"name": first(w.Name, "go"), "slots": 16, "kinds": kinds}
	if w.Slots != 0 {
		hello["slots"] = w.Slots
	}
	for {
		err := w.serve(stop, hello)
		if stop.Err() != nil {
			return nil
		} else if !transient(err) && refusal(err).Status != http.StatusGone {
			return err
		}
		log.Printf("novaflow: %v; connecting again", err)
		_ = sleep(stop, time.Second)
	}
}

type session struct {
	endpoint
	ctx     context.Context
	reports chan []byte
	cancels sync.Map
}

type command struct {
	Task
	Type, Kind string
	Argument   json.RawMessage
}

func (w *Worker) serve(stop context.Context, hello object) error {
	gateway := newEndpoint(first(w.URL, os.Getenv("NOVA_GATEWAY_URL")), "/gateway/v1/sessions", first(w.Token, os.Getenv("NOVA_GATEWAY_TOKEN")))
	var opened struct{ Session string }
	if err := gateway.once(stop, "", hello, &opened); err != nil {
		return err
	}
	gateway.base += "/" + opened.Session
	ctx, end := context.WithCancel(context.Background())
	defer end()
	s, ended := &session{endpoint: gateway, ctx: ctx, reports: make(chan []byte, 4096)}, make(chan error, 2)
	go func() { ended <- s.sendReports(stop.Done()) }()
	go func() { ended <- s.poll(w.kinds) }()
	return <-ended
}

func (s *session) sendReports(stop <-chan struct{}) (err error) {
	for number := 1; err == nil; number++ {
		var batch []byte
		select {
		case batch = <-s.reports:
		case <-stop:
			batch, stop = []byte(`{"type":"drain"}`), nil
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
		for len(batch) < 1<<20 && len(s.reports) > 0 {
			batch = append(append(batch, ','), <-s.reports...)
		}
		err = s.call(s.ctx, "/reports", fmt.Appendf(nil, `{"number":%d,"reports":[%s]}`, number, batch))
	}
	return err
}

func (s *session) poll(kinds map[string]*Kind) error {
	for after, deadline := int64(0), time.Now().Add(5*time.Second); ; {
		var news struct {
			Next, LeaseMs int64
			Commands      []*command
		}
		left, limit := time.Until(deadline), 400*time.Millisecond
		if left > limit {
			limit = left
		}
		ctx, release := context.WithTimeout(s.ctx, limit)
		err := s.once(ctx, "/poll", object{"after": after, "wait": left > 500*time.Millisecond}, &news)
		release()
		if left > 0 && transient(err) && sleep(s.ctx, 50*time.Millisecond) == nil {
			continue
		} else if err != nil {
			return err
		}
		after, deadline = news.Next, time.Now().Add(time.Duration(news.LeaseMs)*time.Millisecond)
		for _, it := range news.Commands {
			s.take(it, kinds[it.Kind])
		}
	}
}

func (s *session) take(it *command, kind *Kind) {
	if it.Type == "run" {
		ctx, cancel := context.WithCancel(s.ctx)
		it.session = s
		s.cancels.Store(it.Token, cancel)
		go func() {
			defer cancel()
			defer s.cancels.Delete(it.Token)
			it.run(ctx, kind, it.Argument)
		}()
	} else if cancel, found := s.cancels.Load(it.Token); found && it.Type == "cancel" {
		cancel.(context.CancelFunc)()
	}
}
