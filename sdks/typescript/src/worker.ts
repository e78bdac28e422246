// Runs tasks from a gateway.

import { setImmediate, setTimeout } from "node:timers/promises";
import { ApiError, address, Http } from "./http.js";

/** A failure with a code that workflows can catch. Other errors are a retryable `task.error`. */
export class TaskError extends Error {
  constructor(
    readonly code: string,
    message = "",
    readonly options: { retryable?: boolean; detail?: unknown } = {},
  ) {
    super(message);
  }
}

interface Attempt {
  attempt: number;
  namespace: string;
  execution: string;
  node: string;
  idempotencyKey: string;
  traceparent: string | null;
}

/** One attempt. */
export interface Task extends Attempt {
  token: string;
  /** When it is aborted, the handler must return within a second. */
  signal: AbortSignal;
  /** Adds a line to what `nova logs` shows. */
  log(line: string): void;
  /** Tells that the task makes progress. */
  heartbeat(details?: unknown): void;
  /** Stores a value for later attempts. */
  checkpoint(value: unknown): Promise<void>;
  /** The last checkpoint. */
  restore<T>(): Promise<T | null>;
}

type Command = Attempt & { type: string; task: string; kind: string; argument: never };
type Kinds = Map<string, { heartbeatMs: number; handler(argument: never, task: Task): unknown }>;

const text = (value: unknown) => String(value).slice(0, 16_384).toWellFormed();

class Session {
  #tasks = new Map<string, AbortController>();
  #over = new AbortController();
  #reports: string[] = [];
  #number = 0;

  constructor(
    readonly http: Http,
    readonly path: string,
    readonly kinds: Kinds,
  ) {}

  #report(type: string, task?: string, fields?: object) {
    const failed = (code: string, why: unknown) => JSON.stringify({ type: "failed", task, code, message: text(why), retryable: false });
    let report: string;
    try {
      report = JSON.stringify({ type, task, ...fields });
    } catch (error) {
      report = failed("task.bad_output", error);
    }
    if (Buffer.byteLength(report) > 9 << 20) report = failed("limit.payload", "the value has more than 8 MiB");
    if (!this.#over.signal.aborted && this.#reports.push(report) === 1) this.#sendReports().catch((error) => this.#over.abort(error));
  }

  async #sendReports() {
    await setImmediate();
    while (this.#reports.length) {
      let count = 0;
      for (let size = 0; count < this.#reports.length && size < 1 << 20; count++) size += this.#reports[count]?.length ?? 0;
      const body = `{"number":${++this.#number},"reports":[${this.#reports.slice(0, count)}]}`;
      await this.http.call(`${this.path}/reports`, { body }, this.#over.signal);
      this.#reports.splice(0, count);
    }
  }

  async #start(command: Command) {
    const [token, controller] = [command.task, new AbortController()];
    const stored = <T>(body?: string) => this.http.call<T>(`${this.path}/checkpoints/${token}`, { body }, this.#over.signal);
    const task: Task = {
      ...command,
      token,
      signal: controller.signal,
      log: (line) => this.#report("log", token, { message: text(line) }),
      heartbeat: (value) => this.#report("heartbeat", token, { value }),
      checkpoint: (value) => stored(JSON.stringify(value ?? null)),
      restore: () => stored(),
    };
    this.#tasks.set(token, controller);
    try {
      this.#report("completed", token, { value: await this.kinds.get(command.kind)?.handler(command.argument, task) });
    } catch (error) {
      if (error instanceof TaskError) {
        const { code, message, options } = error;
        this.#report("failed", token, { code, message: text(message), retryable: !!options.retryable, value: options.detail });
      } else {
        if (error instanceof Error && error.stack) task.log(error.stack);
        this.#report("failed", token, { message: text(error) });
      }
    }
    this.#tasks.delete(token);
  }

  async run(stop: AbortSignal) {
    try {
      for (let after = 0, deadline = performance.now() + 5000; ; this.#over.signal.throwIfAborted()) {
        if (stop.aborted) this.#report("drain");
        const left = deadline - performance.now();
        const news = await this.http
          .once<{ next: number; leaseMs: number; commands: Command[] }>(`${this.path}/poll`, {
            body: JSON.stringify({ after, wait: left > 500 }),
            timeoutMs: Math.max(left, 400),
          })
          .catch((error: ApiError) => (left > 0 && error.transient ? setTimeout(50, null) : Promise.reject(error)));
        if (!news) continue;
        [after, deadline] = [news.next, performance.now() + news.leaseMs];
        for (const command of news.commands) {
          if (command.type === "run") void this.#start(command);
          if (command.type === "cancel") this.#tasks.get(command.task)?.abort();
        }
      }
    } finally {
      for (const controller of [this.#over, ...this.#tasks.values()]) controller.abort();
    }
  }
}

function termination(): AbortSignal {
  const controller = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => controller.abort());
  return controller.signal;
}

export class Worker {
  #http: Http;
  #hello: object;
  #kinds: Kinds = new Map();

  /** The defaults are NOVA_GATEWAY_URL, else NOVA_URL, and NOVA_GATEWAY_TOKEN. */
  constructor({ name = "typescript", slots = 16, url = process.env.NOVA_GATEWAY_URL, token = process.env.NOVA_GATEWAY_TOKEN } = {}) {
    this.#http = new Http(`${address(url)}/gateway/v1/sessions`, token);
    this.#hello = { name, slots };
  }

  /** Registers a kind. `heartbeatMs` is the longest time between its heartbeats. */
  task<Argument>(kind: string, handler: (argument: Argument, task: Task) => unknown, { heartbeatMs = 0 } = {}): this {
    this.#kinds.set(kind, { handler, heartbeatMs });
    return this;
  }

  /** Works until `stop` is aborted, by default until SIGINT or SIGTERM. Running tasks can finish. */
  async run(stop = termination()): Promise<void> {
    const body = JSON.stringify({ ...this.#hello, kinds: [...this.#kinds].map(([name, { heartbeatMs }]) => ({ name, heartbeatMs })) });
    while (!stop.aborted) {
      try {
        const { session } = await this.#http.once<{ session: string }>("", { body });
        await new Session(this.#http, `/${session}`, this.#kinds).run(stop);
      } catch (error) {
        if (!(error instanceof ApiError && (error.transient || error.status === 410))) throw error;
        if (stop.aborted) return;
        console.warn(`novaflow: ${error.message}; connecting again`);
        await setTimeout(1000);
      }
    }
  }
}
