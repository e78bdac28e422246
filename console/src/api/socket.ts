// The one WebSocket of a tab. It connects again by itself, and listeners then repeat their requests.

import { Store } from "../ui/store";
import { apiPath, cache, needsLogin, type Schema } from "./client";
import { parseExact } from "./exact";

export type Message = Schema["ServerMessage"];
interface Listener {
  opened(): void;
  received(message: Message): void;
}

/** The server sends something every 20 s. */
const SILENCE_MS = 50_000;

export const connection = new Store<"new" | "open" | "lost">("new");
export const isOutdated = new Store(false);
const listeners = new Set<Listener>();
let socket: WebSocket | undefined;

export function send(message: Schema["ClientMessage"]) {
  if (connection.value === "open") socket?.send(JSON.stringify(message));
}

export function listen(listener: Listener): () => void {
  listeners.add(listener);
  if (connection.value === "open") listener.opened();
  return () => listeners.delete(listener);
}

/** A server with another console has other file names. */
async function checkVersion() {
  const page = await fetch("/").then(
    (it) => (it.ok ? it.text() : undefined),
    () => undefined,
  );
  if (page) isOutdated.set(!page.includes(document.querySelector("script[src]")?.getAttribute("src") ?? ""));
}

export function connect(delay = 250) {
  const own = new WebSocket(`${location.origin.replace("http", "ws")}${apiPath}/socket`);
  socket = own;
  const lost = () => {
    clearTimeout(silence);
    own.onclose = own.onmessage = null;
    own.close();
    connection.set("lost");
    // A socket does not tell why it was refused.
    if (!needsLogin.value) void cache.invalidateQueries({ queryKey: ["identity"] });
    setTimeout(connect, delay * (1 + Math.random()), Math.min(2 * delay, 2_000));
  };
  let silence = setTimeout(lost, SILENCE_MS);
  own.onclose = lost;
  own.onmessage = ({ data }) => {
    clearTimeout(silence);
    silence = setTimeout(lost, SILENCE_MS);
    if (connection.value !== "open") {
      if (connection.value === "lost") void Promise.all([checkVersion(), cache.invalidateQueries()]);
      needsLogin.set(false);
      connection.set("open");
      for (const listener of listeners) listener.opened();
    }
    const message = parseExact(data) as Message;
    for (const listener of listeners) listener.received(message);
  };
}
