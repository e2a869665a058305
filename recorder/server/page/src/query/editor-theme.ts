/** The editor's look. The page's style sheet does not reach into its shadow root, but the colours' variables do. */

import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { EditorView } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const colors = HighlightStyle.define([
  { tag: tags.keyword, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: tags.special(tags.string), color: "var(--text)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warning)" },
  { tag: [tags.standard(tags.name), tags.typeName], color: "color-mix(in srgb, var(--series-3) 75%, var(--text))" },
  { tag: tags.comment, color: "var(--quiet)", fontStyle: "italic" },
]);

const frame = EditorView.theme({
  "&": { height: "100%", fontSize: "0.82rem" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.55", scrollbarWidth: "thin" },
  ".cm-content": { padding: "0.5rem 0", caretColor: "var(--text)" },
  ".cm-gutters": { color: "var(--quiet)", background: "none", border: "0" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "2rem", paddingRight: "0.4rem" },
  "&.cm-focused .cm-matchingBracket": { background: "var(--line)" },
  ".cm-lintRange-error": { background: "var(--bad-back)", textDecoration: "underline wavy var(--bad)", textUnderlineOffset: "3px", textDecorationSkipInk: "none" },
  ".cm-diagnostic": { maxWidth: "36rem" },
  ".cm-tooltip": { color: "var(--text)", background: "var(--raised)", border: "1px solid var(--line)", borderRadius: "8px", boxShadow: "0 8px 24px #0004", overflow: "hidden" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul": { maxHeight: "15rem", minWidth: "16rem", padding: "0.25rem", fontFamily: "var(--mono)", scrollbarWidth: "thin" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li": { display: "flex", gap: "1.5rem", justifyContent: "space-between", padding: "0.25rem 0.5rem", borderRadius: "5px" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]": { color: "inherit", background: "var(--hover)" },
  ".cm-completionMatchedText": { color: "var(--accent)", fontWeight: "600", textDecoration: "none" },
  ".cm-completionDetail": { color: "var(--quiet)", fontSize: "0.75rem", fontStyle: "normal", overflow: "hidden", textOverflow: "ellipsis" },
});

export const editorTheme = [frame, syntaxHighlighting(colors)];
