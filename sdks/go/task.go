package novaflow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
)

// TaskError is a failure with a code that workflows can catch. Other errors, and panics, are a retryable task.error.
type TaskError struct {
	Code, Message string
	Retryable     bool
	Detail        any
}

func (e *TaskError) Error() string { return e.Code + ": " + e.Message }

// Task is one attempt.
type Task struct {
	Token                                                   string `json:"task"`
	Attempt                                                 int
	Namespace, Execution, Node, IdempotencyKey, Traceparent string
	session                                                 *session
}

// Log adds a line to what `nova logs` shows.
func (t *Task) Log(line string) {
	t.report(object{"type": "log", "message": fmt.Sprintf("%.16384s", line)})
}

// Heartbeat tells that the task makes progress.
func (t *Task) Heartbeat(details any) { t.report(object{"type": "heartbeat", "value": details}) }

// Checkpoint stores a value for later attempts.
func (t *Task) Checkpoint(value any) error {
	return t.session.call(t.session.ctx, "/checkpoints/"+t.Token, &value)
}

// Restore decodes the last checkpoint, which is null if there is none.
func (t *Task) Restore(value any) error {
	return t.session.call(t.session.ctx, "/checkpoints/"+t.Token, nil, value)
}

func (t *Task) report(fields object) {
	fields["task"] = t.Token
	if report, err := json.Marshal(fields); err != nil {
		t.fail(&TaskError{Code: "task.bad_output", Message: err.Error()})
	} else if len(report) > 9<<20 {
		t.fail(&TaskError{Code: "limit.payload", Message: "the value has more than 8 MiB"})
	} else {
		select {
		case t.session.reports <- report:
		case <-t.session.ctx.Done():
		}
	}
}

func (t *Task) fail(err error) {
	it := &TaskError{Code: "task.error", Message: err.Error(), Retryable: true}
	errors.As(err, &it)
	t.report(object{"type": "failed", "code": it.Code, "message": it.Message, "retryable": it.Retryable, "value": it.Detail})
}

func (t *Task) run(ctx context.Context, kind *Kind, argument json.RawMessage) {
	defer func() {
		if cause := recover(); cause != nil {
			t.Log(string(debug.Stack()))
			t.fail(fmt.Errorf("panic: %v", cause))
		}
	}()
	if output, err := kind.handler(ctx, argument, t); err != nil {
		t.fail(err)
	} else {
		t.report(object{"type": "completed", "value": output})
	}
}
