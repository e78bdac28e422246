// Starts and follows executions.

import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { ApiError, address, Http, type Problem, retry } from "./http.js";

export interface Execution {
  id: string;
  state: string;
  output?: unknown;
  error?: { code: string; message: string; detail?: unknown } | null;
  [field: string]: unknown;
}

export interface Event {
  number: number;
  type: string;
  at: string;
  node?: string;
  [field: string]: unknown;
}

/** An execution has ended without an output. */
export class ExecutionError extends Error {
  constructor(
    readonly state: string,
    readonly error: Execution["error"],
  ) {
    super(`${state}: ${error?.code}: ${error?.message}`);
  }
}

const path = (id: string, rest = "") => `/executions/${encodeURIComponent(id)}${rest}`;

async function* linesOf(response: Response): AsyncGenerator<string> {
  let rest = "";
  try {
    for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const lines = (rest + chunk).split("\n");
      rest = lines.pop() ?? "";
      yield* lines;
    }
  } catch {
    // The caller connects again.
  }
}

export class Client {
  #http: Http;

  /** The defaults are NOVA_URL, NOVA_TOKEN and NOVA_NAMESPACE. */
  constructor({ url = "", token = process.env.NOVA_TOKEN, namespace = process.env.NOVA_NAMESPACE || "default" } = {}) {
    this.#http = new Http(`${address(url)}/api/v1`, token, { "Nova-Namespace": namespace });
  }

  /** Starts an execution once for each key, and returns its id. */
  async submit(workflow: string, input: unknown, idempotencyKey: string = randomUUID()): Promise<string> {
    return (await this.#http.call<Execution>("/executions", { body: JSON.stringify({ workflow, input, idempotencyKey }) })).id;
  }

  /** Returns an id or an error for each input. It slows down while the cluster is busy. */
  async submitMany(workflow: string, inputs: Iterable<unknown> | AsyncIterable<unknown>): Promise<(string | ApiError)[]> {
    const results: (string | ApiError)[] = [];
    const lines = new Map<number, string>();
    let size = 0;
    const send = async () => {
      const answers = (await this.#http.text("/executions/batch", { body: [...lines.values()].join("\n") })).split("\n");
      let busy: ApiError | undefined;
      for (const index of lines.keys()) {
        const { id, problem }: { id: string; problem?: Problem } = JSON.parse(answers.shift() ?? "");
        const error = problem && new ApiError(problem);
        results[index] = error ?? id;
        if (error?.transient) busy = error;
        else lines.delete(index);
      }
      if (busy) throw busy;
    };
    const flush = async () => {
      size = 0;
      if (!lines.size) return;
      await retry(send).catch((error: ApiError) => {
        for (const index of lines.keys()) results[index] = error;
        lines.clear();
      });
    };
    for await (const input of inputs) {
      const line = JSON.stringify({ workflow, input, idempotencyKey: randomUUID() });
      if (lines.size === 1000 || size + Buffer.byteLength(line) > 1_000_000) await flush();
      lines.set(results.push("") - 1, line);
      size += Buffer.byteLength(line);
    }
    await flush();
    return results;
  }

  /** The execution with the states of its nodes. */
  get(id: string): Promise<Execution> {
    return this.#http.call(path(id));
  }

  /** Returns its output, or throws an ExecutionError. */
  async wait<Output = unknown>(id: string): Promise<Output> {
    for (; ; await setTimeout(50)) {
      const { state, output, error } = await this.#http.call<Execution>(path(id, "/result"), { headers: { Prefer: "wait=20" } });
      if (state === "COMPLETED") return output as Output;
      if (["FAILED", "CANCELLED", "REJECTED"].includes(state)) throw new ExecutionError(state, error);
    }
  }

  /** Each of its events once, also across lost connections, until it has ended. */
  async *watch(id: string): AsyncGenerator<Event> {
    for (const headers: Record<string, string> = {}; ; await setTimeout(50)) {
      const response = await retry(() => this.#http.open(path(id, "/watch"), { headers }));
      if (response.status === 204) return;
      for await (const line of linesOf(response)) {
        const event: Event | undefined = line.startsWith("data:") ? JSON.parse(line.slice(5)) : undefined;
        if (!event?.number) continue;
        headers["Last-Event-ID"] = String(event.number);
        yield event;
      }
    }
  }

  /** Sends a signal. It is not repeated, because the execution would get it twice. */
  async signal(execution: string, signal: string, value?: unknown): Promise<void> {
    await this.#http.once("/signals", { body: JSON.stringify({ execution, signal, value }) });
  }

  /** Cancels the execution, unless it has ended. */
  async cancel(id: string): Promise<void> {
    await this.#http
      .call(path(id, "/cancel"), { body: "{}" })
      .catch((error: ApiError) => error.code === "execution.ended" || Promise.reject(error));
  }
}
