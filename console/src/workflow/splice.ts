// Turns edits into small changes of the text. The document is never printed anew, so comments and layout stay.

import { isCollection, isMap, isNode, isPair, isScalar, type Pair, parseDocument, type YAMLMap, type YAMLSeq } from "yaml";
import type { Edit } from "./edits";
import { at, fieldsOf, isFields, listOf, type Path } from "./value";

export interface Splice {
  from: number;
  to: number;
  insert: string;
}

type Collection = YAMLMap | YAMLSeq;

const put = (from: number, insert: string): Splice => ({ from, to: from, insert });
const cut = (from: number, to: number): Splice => ({ from, to, insert: "" });

export const isJson = (text: string) => /^\s*\{\s*"/.test(text);

/** A value on one line. */
export function inline(value: unknown, json = false): string {
  if (Array.isArray(value)) return `[${value.map((item) => inline(item, json)).join(", ")}]`;
  const entries = Object.entries(fieldsOf(value)).map(([key, item]) => `${inline(key, json)}: ${inline(item, json)}`);
  if (entries.length) return `{ ${entries.join(", ")} }`;
  const isPlain = typeof value === "string" && /^[a-z_][\w.-]*$/i.test(value) && !/^(true|false|null)$/i.test(value);
  return (isPlain && !json) || typeof value === "bigint" ? String(value) : JSON.stringify(value);
}

/** What follows the colon of a key in a block. */
function afterKey(value: unknown, indent: string): string {
  return listOf(value).some(isFields)
    ? listOf(value)
        .map((it) => `\n${indent}  - ${afterDash(it, `${indent}  `)}`)
        .join("")
    : ` ${inline(value)}`;
}

function afterDash(value: unknown, indent: string): string {
  const lines = Object.entries(fieldsOf(value)).map(([key, item]) => `${inline(key)}:${afterKey(item, `${indent}  `)}`);
  return lines.join(`\n${indent}  `) || inline(value);
}

class Source {
  readonly document;

  constructor(readonly text: string) {
    this.document = parseDocument(text, { keepSourceTokens: true });
    if (this.document.errors.length) throw this.document.errors[0];
  }

  lineStart = (offset: number) => this.text.lastIndexOf("\n", offset - 1) + 1;
  lineEnd = (offset: number) => (this.text.includes("\n", offset) ? this.text.indexOf("\n", offset) : this.text.length);
  indent = (offset: number) => " ".repeat(offset - this.lineStart(offset));
  beginsLine = (offset: number) => !this.text.slice(this.lineStart(offset), offset).trim();
  endsLine = (offset: number) => /^\s*(#.*)?$/.test(this.text.slice(offset, this.lineEnd(offset)));
  afterColon = (pair: Pair) => this.text.indexOf(":", this.end(pair.key)) + 1;

  /** Where an item begins, with its dash. */
  start(parent: Collection, index: number): number {
    const [item, token] = [parent.items[index], parent.srcToken];
    if (token?.type === "block-seq") return token.items[index]?.start.find((it) => it.type === "seq-item-ind")?.offset ?? 0;
    const node = isPair(item) ? item.key : item;
    return (isNode(node) && node.range?.[0]) || 0;
  }

  /** Where the content ends, before comments and white space. */
  end(node: unknown): number {
    if (isPair(node)) return this.end(node.value ?? node.key);
    if (isCollection(node) && !node.flow) return this.end(node.items.at(-1));
    return this.text.slice(0, (isNode(node) && node.range?.[1]) || 0).trimEnd().length;
  }

  commaAfter(node: unknown): number | undefined {
    const gap = /^(?:\s|#.*\n)*,/.exec(this.text.slice(this.end(node)));
    return gap ? this.end(node) + gap[0].length - 1 : undefined;
  }

  find(path: Path): [Collection, number] {
    const [parent, key] = [this.document.getIn(path.slice(0, -1), true), path.at(-1)];
    if (!isCollection(parent)) throw new Error(`${path.join(".")} is not in a map or list`);
    return [parent, isMap(parent) ? parent.items.findIndex((it) => isScalar(it.key) && String(it.key.value) === key) : Number(key)];
  }

  /** Adds text as the item after this one. */
  append(parent: Collection, index: number, item: string): Splice[] {
    if (index < 0) return [put((parent.range?.[0] ?? 0) + 1, isMap(parent) ? ` ${item} ` : item)];
    const [start, end] = [this.start(parent, index), this.end(parent.items[index])];
    const line = `\n${this.indent(start)}${item}`;
    if (!parent.flow) return [put(this.lineEnd(end), line)];
    const hasComma = this.text[end] === ",";
    if (!this.beginsLine(start) || !this.endsLine(end + Number(hasComma))) return [put(end, `, ${item}`)];
    return hasComma ? [put(this.lineEnd(end), `${line},`)] : [put(this.lineEnd(end), line), put(end, ",")];
  }

  set(path: Path, value: unknown): Splice[] {
    const [parent, index] = this.find(path);
    const [item, json] = [parent.items[index], isJson(this.text)];
    const written = parent.flow ? ` ${inline(value, json)}` : afterKey(value, this.indent(this.start(parent, 0)));
    if (!item) return this.append(parent, parent.items.length - 1, `${inline(path.at(-1), json)}:${written}`);
    const from = isPair(item) ? this.afterColon(item) : (isNode(item) && item.range?.[0]) || 0;
    const to = this.end(item);
    if (!isPair(item)) return [{ from, to, insert: inline(value, json) }];
    return written.startsWith("\n") ? [put(this.lineEnd(to), written), cut(from, to)] : [{ from, to, insert: written }];
  }

  insert(path: Path, value: unknown): Splice[] {
    const [parent, index] = this.find(path);
    const before = parent.items[index - 1];
    if (parent.flow) return this.append(parent, index - 1, inline(value, isJson(this.text)));
    const isFlow = isCollection(before) && before.flow;
    return this.append(parent, index - 1, `- ${isFlow ? inline(value) : afterDash(value, this.indent(this.start(parent, 0)))}`);
  }

  remove(path: Path): Splice[] {
    const [parent, index] = this.find(path);
    const [start, end] = [this.start(parent, index), this.end(parent.items[index])];
    const lines = (to: number) => cut(this.lineStart(start) - 1, this.lineEnd(to));
    if (parent.flow) {
      const comma = this.commaAfter(parent.items[index]);
      const before = comma === undefined && index > 0 ? this.commaAfter(parent.items[index - 1]) : undefined;
      const to = comma === undefined ? end : comma + 1;
      const space = (offset: number) => Number(this.text[offset] === " " && !this.beginsLine(offset));
      const own =
        this.beginsLine(start) && this.endsLine(to)
          ? lines(to)
          : cut(start - space(start - 1), to + (space(start - 1) || this.endsLine(to) ? 0 : space(to)));
      return before === undefined ? [own] : [own, cut(before, before + 1)];
    }
    if (parent.items.length > 1) return [this.beginsLine(start) ? lines(end) : cut(start, this.start(parent, 1))];
    const [outer, place] = this.find(path.slice(0, -1));
    const [pair, empty] = [outer.items[place], isMap(parent) ? "{}" : "[]"];
    return isPair(pair) ? [lines(end), put(this.afterColon(pair), ` ${empty}`)] : [{ from: start, to: end, insert: empty }];
  }

  /** The text of an item. */
  copy(path: Path): string {
    const [parent, index] = this.find(path);
    const end = this.end(parent.items[index]);
    return this.text.slice(this.start(parent, index), parent.flow ? end : this.lineEnd(end));
  }
}

/**
 * The splices, each for the text after those before it.
 * Throws if the text would not mean exactly what the edits say, for example because of an alias.
 */
export function splicesOf(text: string, edits: Edit[]): Splice[] {
  let source = new Source(text);
  const wanted: unknown = JSON.parse(JSON.stringify(source.document));
  const all: Splice[] = [];
  const apply = (splices: Splice[]) => {
    all.push(...splices);
    source = new Source(spliced(source.text, splices));
  };
  for (let edit of edits) {
    while (edit.op === "set" && edit.path.length > 1 && at(wanted, edit.path.slice(0, -1)) == null) {
      edit = { op: "set", path: edit.path.slice(0, -1), value: { [String(edit.path.at(-1))]: edit.value } };
    }
    const [parent, key] = [at(wanted, edit.path.slice(0, -1)), edit.path.at(-1) ?? ""];
    const [list, index] = [listOf(parent), Number(key)];
    if (edit.op === "remove") {
      apply(source.remove(edit.path));
      isFields(parent) ? delete parent[key] : list.splice(index, 1);
    } else if (edit.op === "move") {
      const [item, after] = [source.copy(edit.path), edit.after - Number(index < edit.after)];
      apply(source.remove(edit.path));
      apply(source.append(source.find(edit.path)[0], after, item));
      list.splice(after + 1, 0, ...list.splice(index, 1));
    } else {
      apply(source[edit.op](edit.path, edit.value));
      const value: unknown = JSON.parse(inline(edit.value, true));
      isFields(parent) ? Object.assign(parent, { [key]: value }) : list.splice(index, Number(edit.op === "set"), value);
    }
  }
  if (JSON.stringify(source.document) !== JSON.stringify(wanted)) throw new Error("the text would mean something else");
  return all;
}

export const spliced = (text: string, splices: Splice[]) =>
  splices.reduce((now, it) => now.slice(0, it.from) + it.insert + now.slice(it.to), text);
