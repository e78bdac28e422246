// The program that sdks/tests runs.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"novaflow.dev/novaflow"
)

type argument struct {
	Do    string
	Value any
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func probe(ctx context.Context, with argument, task *novaflow.Task) (saved any, _ error) {
	switch with.Do {
	case "fail":
		return nil, &novaflow.TaskError{Code: "card.declined", Message: "no funds", Detail: with.Value}
	case "crash":
		panic("broken")
	case "huge":
		return strings.Repeat("x", 100_000_000), nil
	case "hang":
		if must(task.Restore(&saved)); saved != nil {
			return []any{saved, task.Attempt}, nil
		}
		must(task.Checkpoint("halfway"))
		task.Heartbeat("alive")
		task.Log("hanging")
		<-ctx.Done()
		fmt.Println("cancelled", task.Execution)
	}
	return with.Value, nil
}

func useClient(ctx context.Context, client novaflow.Client) []any {
	var events, inputs []any
	for n := -1; n < 1100; n++ {
		inputs = append(inputs, map[string]int{"n": n})
	}
	first, err := client.Submit(ctx, "waits", inputs[2], "")
	must(err)
	second, err := client.Submit(ctx, "waits", inputs[3], "")
	must(err)
	must(client.Watch(ctx, first, func(event novaflow.Event) error {
		if events = append(events, event.Type); event.Type == "accepted" {
			return client.Signal(ctx, first, "go", "привіт")
		}
		return nil
	}))
	must(client.Cancel(ctx, second))
	state := client.Wait(ctx, second, nil).(*novaflow.ExecutionError).State
	many, output, last := client.SubmitMany(ctx, "counts", inputs), "", 0
	must(client.Wait(ctx, first, &output))
	must(client.Wait(ctx, many[1100].ID, &last))
	found, err := client.Get(ctx, first)
	must(err)
	return []any{events, output, found.Workflow, state, many[0].Err.(*novaflow.APIError).Code, last}
}

func main() {
	if os.Args[1] != "worker" {
		must(json.NewEncoder(os.Stdout).Encode(useClient(context.Background(), novaflow.Client{})))
		return
	}
	worker := &novaflow.Worker{Slots: 256}
	novaflow.Handle(worker, "probe", probe)
	novaflow.Handle(worker, "beating", probe).Heartbeat = 2 * time.Second
	must(worker.Run())
}
