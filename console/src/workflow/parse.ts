// Reads the text of a document.

import { isNode, LineCounter, parseDocument } from "yaml";
import { graphOf } from "./graph";
import { at, isFields } from "./value";

export interface Parsed {
  text: string;
  /** Missing if the text is not YAML or JSON, or has no `spec`. */
  document?: unknown;
  /** The first and last line of each step, outer ones first. */
  lines: Map<string, [number, number]>;
}

export function parse(text: string): Parsed {
  const [lineCounter, lines] = [new LineCounter(), new Map<string, [number, number]>()];
  try {
    const tree = parseDocument(text, { lineCounter, logLevel: "silent" });
    // This also refuses aliases that contain themselves.
    const document: unknown = JSON.parse(JSON.stringify(tree));
    if (tree.errors.length || !isFields(at(document, ["spec"]))) return { text, lines };
    for (const step of graphOf(document).steps.values()) {
      const node = tree.getIn(step.path, true);
      if (isNode(node) && node.range)
        lines.set(step.key, [lineCounter.linePos(node.range[0]).line, lineCounter.linePos(node.range[1] - 1).line]);
    }
    return { text, document, lines };
  } catch {
    return { text, lines };
  }
}
