// What the editor and the diff share.

import { yaml } from "@codemirror/lang-yaml";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { EditorView, highlightSpecialChars, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--busy)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: tags.comment, color: "var(--muted)", fontStyle: "italic" },
]);

const plain = { background: "var(--page)", color: "var(--muted)", borderColor: "var(--line)" };
const theme = EditorView.theme({
  "&": { height: "100%" },
  ".cm-scroller": { font: "12.5px / 1.55 var(--mono)" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters, .cm-tooltip, .cm-panels, .cm-button, .cm-textfield, .cm-collapsedLines": plain,
  ".cm-collapsedLines::before, .cm-collapsedLines::after": { display: "none" },
  ".cm-ySelectionInfo": { opacity: 1, fontFamily: "inherit" },
  ".cm-deletedLine::before": { content: '"−"', position: "absolute", marginLeft: "-6px" },
});

export const code = (label: string) => [
  yaml(),
  theme,
  lineNumbers(),
  highlightSpecialChars(),
  syntaxHighlighting(colours),
  EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
];
