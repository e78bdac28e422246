// Requests, and when they are repeated.

import { setTimeout } from "node:timers/promises";

export interface Problem {
  status: number;
  code?: string;
  title: string;
  detail?: string;
  problems?: { path?: string; message: string }[];
}

/** A refusal of the server. The status is 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;
  readonly transient: boolean;

  constructor(
    readonly problem: Problem,
    readonly retryAfterMs = 0,
  ) {
    const { status, code = "", title, detail, problems = [] } = problem;
    super([code, title, detail, ...problems.map((it) => `${it.path ?? ""} ${it.message}`)].filter(Boolean).join(": "));
    [this.status, this.code, this.transient] = [status, code, [0, 429, 502, 503, 504].includes(status)];
  }
}

export const address = (url?: string) => (url || process.env.NOVA_URL || "http://127.0.0.1:7700").replace(/\/$/, "");

/** Repeats for a minute, which is less than the time for which the cluster remembers idempotency keys. */
export async function retry<T>(request: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  const deadline = performance.now() + 60_000;
  for (let delay = 50; ; delay = Math.min(2 * delay, 1000)) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof ApiError && error.transient) || performance.now() + error.retryAfterMs > deadline) throw error;
      await setTimeout(Math.max(error.retryAfterMs, delay * (1 + Math.random())), null, { signal });
    }
  }
}

interface Options {
  body?: string;
  headers?: Record<string, string>;
  timeoutMs?: number;
}

export class Http {
  #headers: Record<string, string>;

  constructor(
    readonly base: string,
    token?: string,
    headers = {},
  ) {
    this.#headers = { ...headers, ...(token && { Authorization: `Bearer ${token}` }) };
  }

  #lost = (error: Error) => Promise.reject(new ApiError({ status: 0, title: `no response from ${this.base}: ${error.cause ?? error}` }));

  async open(path: string, { body, headers, timeoutMs = 40_000 }: Options): Promise<Response> {
    const request = {
      method: body ? "POST" : "GET",
      body,
      headers: { ...this.#headers, ...headers },
      signal: AbortSignal.timeout(Math.ceil(timeoutMs)),
    };
    const response = await fetch(this.base + path, request).catch(this.#lost);
    if (response.ok) return response;
    const problem = { title: `HTTP ${response.status}`, ...((await response.json().catch(() => ({}))) as object), status: response.status };
    throw new ApiError(problem, 1000 * Number(response.headers.get("Retry-After")) || 0);
  }

  text = async (path: string, options: Options) => (await this.open(path, options)).text().catch(this.#lost);
  once = async <T>(path: string, options: Options) => JSON.parse(await this.text(path, options)) as T;
  call = <T>(path: string, options: Options = {}, signal?: AbortSignal) => retry(() => this.once<T>(path, options), signal);
}
