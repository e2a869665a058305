/** The editor for statements. */

import { acceptCompletion, autocompletion, closeCompletion } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { SQLDialect } from "@codemirror/lang-sql";
import { bracketMatching } from "@codemirror/language";
import { setDiagnostics } from "@codemirror/lint";
import { EditorState, Prec } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { el } from "../base/dom.js";
import { complete } from "./completion.js";
import { FUNCTIONS, KEYWORDS, type Language } from "./dialect.js";
import { editorTheme } from "./editor-theme.js";
import { errorPlace } from "./statement.js";

export interface Editor {
  element: HTMLElement;
  text: () => string;
  /** Replaces the text. Undo brings the old one back. */
  setText: (text: string) => void;
  /** Inserts a name at the cursor. */
  insert: (name: string) => void;
  /** Underlines the place that an error's message names, until the next edit. An empty message removes the line. */
  showError: (message: string) => void;
  focus: () => void;
}

/** One set of colours serves both languages. */
const dialect = SQLDialect.define({
  keywords: [...KEYWORDS.sql, ...KEYWORDS.influxql].join(" ").toLowerCase().replace(/\b(time|null)\b/g, ""),
  builtin: [...FUNCTIONS.sql, ...FUNCTIONS.influxql].map((it) => it.split("(")[0]).filter((it) => it !== "time").join(" "),
  types: "bigint boolean double integer timestamp varchar",
});

/** Left to itself, Chromium gives typed text the colour of the selection that it replaces, in a style that the policy forbids. */
const typingOverSelection = EditorView.domEventHandlers({
  beforeinput: ({ inputType, data }, view) => {
    if (inputType !== "insertText" || data === null || view.state.selection.main.empty) {
      return false;
    }
    view.dispatch(view.state.replaceSelection(data), { userEvent: "input.type", scrollIntoView: true });
    return true;
  },
});

/** It lasts until `signal` aborts. Ctrl+Enter calls `onRun`. Tab accepts a completion, and otherwise moves the focus on. */
export function sqlEditor(text: string, signal: AbortSignal, { language = () => "sql", onRun }: { language?: () => Language; onRun?: () => void } = {}): Editor {
  const element = el("div", { class: "sql-editor" });
  // Only in a shadow root does CodeMirror do without a <style> element, which the content security policy forbids.
  const root = element.attachShadow({ mode: "open" });
  const run = (): boolean => {
    closeCompletion(view);
    onRun?.();
    return true;
  };
  const view: EditorView = new EditorView({
    doc: text,
    selection: { anchor: text.replaceAll("\r\n", "\n").length },
    root,
    parent: root,
    extensions: [
      Prec.highest(keymap.of([{ key: "Mod-Enter", run }, { key: "Ctrl-Enter", run }, { key: "Tab", run: acceptCompletion }])),
      keymap.of([...defaultKeymap, ...historyKeymap]),
      history(),
      lineNumbers(),
      bracketMatching(),
      autocompletion({ override: [(context) => complete(context, language())], icons: false, interactionDelay: 0 }),
      dialect,
      editorTheme,
      typingOverSelection,
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": "Query", tabindex: "0" }),
      EditorState.transactionExtender.of(({ docChanged, startState }) => (docChanged ? setDiagnostics(startState, []) : null)),
    ],
  });
  signal.addEventListener("abort", () => { view.destroy(); });
  const currentText = (): string => view.state.doc.toString();
  return {
    element,
    text: currentText,
    setText: (next) => {
      const insert = view.state.toText(next);
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert }, selection: { anchor: insert.length } });
    },
    insert: (name) => {
      const { from } = view.state.selection.main;
      view.dispatch(view.state.replaceSelection(/[^\s(.]/.test(view.state.sliceDoc(Math.max(0, from - 1), from)) ? ` ${name}` : name), { scrollIntoView: true });
      view.focus();
    },
    showError: (message) => {
      const place = errorPlace(currentText(), message);
      const scroll = place ? { effects: EditorView.scrollIntoView(place.from) } : {};
      view.dispatch(setDiagnostics(view.state, place ? [{ from: place.from, to: place.to, severity: "error", message }] : []), scroll);
    },
    focus: () => { view.focus(); },
  };
}
