// A draft that several people edit. Its text is the only truth: the canvas is drawn from it, and changes it.

import { fromBase64, toBase64 } from "lib0/buffer";
import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate } from "y-protocols/awareness";
import * as Y from "yjs";
import { cache, type Schema } from "../api/client";
import { listen, type Message, send } from "../api/socket";
import { t } from "../i18n";
import { Store } from "../ui/store";
import type { Edit } from "../workflow/edits";
import { type Graph, graphOf } from "../workflow/graph";
import { type Parsed, parse } from "../workflow/parse";
import { splicesOf } from "../workflow/splice";
import { at, textOf } from "../workflow/value";

/** Longer texts are parsed in a worker. */
const SHORT = 20_000;
const COLOURS = ["#b3365f", "#0b6e8a", "#7a4ac4", "#9a5200", "#2b7331"];
const [REMOTE, CANVAS] = ["remote", "canvas"];

export class Draft {
  readonly doc = new Y.Doc();
  readonly text = this.doc.getText("source");
  readonly awareness = new Awareness(this.doc);
  /** For the text and the canvas together, and only for changes of this tab. */
  readonly history = new Y.UndoManager(this.text, { trackedOrigins: new Set([CANVAS]) });
  /** The graph is that of the last text that could be read. */
  readonly view = new Store<(Parsed & { graph: Graph }) | undefined>(undefined);
  readonly status = new Store<{ isSaved: boolean; problem?: Schema["Problem"] }>({ isSaved: true });
  readonly people = new Store<{ id: number; name: string; step: string }[]>([]);
  #changes = 0;
  #isJoined = false;
  #worker?: Worker;
  #isParsing = false;
  #stop = () => {};

  constructor(
    readonly record: Schema["DraftBody"],
    readonly author: string,
  ) {
    const color = COLOURS[this.doc.clientID % COLOURS.length];
    this.awareness.setLocalState({ user: { name: author, color, colorLight: `${color}33` } });
    this.doc.on("update", (update, origin) => {
      if (origin !== REMOTE) {
        this.status.set({ ...this.status.value, isSaved: false });
        this.#send(update);
      }
      this.#parse();
    });
    this.awareness.on("update", ({ added }: { added: number[] }, origin: unknown) => {
      if (origin === "local") this.#announce();
      else if (added.length) this.#renew();
      const others = [...this.awareness.getStates()].filter(([id]) => id !== this.doc.clientID);
      const people = others.map(([id, state]) => ({ id, name: textOf(at(state, ["user", "name"])), step: textOf(state.step) }));
      if (JSON.stringify(people) !== JSON.stringify(this.people.value)) this.people.set(people);
    });
  }

  #renew = () => this.awareness.setLocalState(this.awareness.getLocalState());
  #announce = () =>
    this.#isJoined && send({ type: "presence", data: toBase64(encodeAwarenessUpdate(this.awareness, [this.doc.clientID])) });

  #send(update: Uint8Array) {
    this.#changes++;
    if (this.#isJoined) send({ type: "update", data: toBase64(update), number: this.#changes });
  }

  #received(message: Message) {
    if (!("draft" in message) || message.draft !== this.record.id) return;
    if (message.type === "update") {
      Y.applyUpdate(this.doc, fromBase64(message.data), REMOTE);
      if (this.#isJoined) return;
      // The first update is all that the server has.
      this.#isJoined = true;
      this.#send(Y.encodeStateAsUpdate(this.doc, Y.encodeStateVectorFromUpdate(fromBase64(message.data))));
      this.#renew();
      if (!this.view.value) this.#parse();
    } else if (message.type === "presence") {
      applyAwarenessUpdate(this.awareness, fromBase64(message.data), REMOTE);
    } else if (message.type === "saved") {
      this.status.set({ isSaved: message.number === this.#changes });
    } else if (message.type === "changed") {
      void cache.invalidateQueries();
    } else {
      this.status.set({ ...this.status.value, problem: message.problem });
    }
  }

  #parse() {
    const text = this.text.toString();
    const show = (parsed: Parsed) => {
      const last = parsed.document ? undefined : this.view.value;
      this.view.set({ ...parsed, lines: (last ?? parsed).lines, graph: last?.graph ?? graphOf(parsed.document) });
    };
    if (this.#isParsing) return;
    if (text.length < SHORT) return show(parse(text));
    this.#isParsing = true;
    this.#worker ??= new Worker(new URL("../workflow/parse.worker.ts", import.meta.url), { type: "module" });
    this.#worker.postMessage(text);
    this.#worker.onmessage = ({ data }) => {
      this.#isParsing = false;
      show(data);
      if (text !== this.text.toString()) this.#parse();
    };
  }

  join = () => {
    this.#isJoined = false;
    send({ type: "join", name: this.record.name, draft: this.record.id, author: this.author });
  };

  open() {
    this.#stop = listen({ opened: this.join, received: (message) => this.#received(message) });
  }

  /** It can be opened again, with what was not saved. */
  close() {
    this.#stop();
    const state = this.awareness.getLocalState();
    this.awareness.setLocalState(null);
    send({ type: "leave" });
    this.#isJoined = false;
    this.awareness.setLocalState(state);
  }

  /** Applies edits that were made for this graph. */
  edit(graph: Graph, edits: Edit[]) {
    const { text, document } = this.view.value ?? {};
    if (graph.document !== document || text !== this.text.toString())
      throw new Error(t("The graph is not that of the current text, so nothing was changed."));
    try {
      const splices = splicesOf(text, edits);
      this.history.stopCapturing();
      this.doc.transact(() => {
        for (const { from, to, insert } of splices) this.text.applyDelta([{ retain: from }, { delete: to - from }, { insert }]);
      }, CANVAS);
    } catch (cause) {
      throw new Error(t("This would change other parts of the document, for example through an alias. Make the change in the text."), {
        cause,
      });
    }
  }
}

/** Drafts stay while the tab is open, so that leaving their page loses nothing. */
export const drafts = new Map<string, Draft>();

addEventListener("beforeunload", (event) => {
  if ([...drafts.values()].some((draft) => !draft.status.value.isSaved)) event.preventDefault();
});
