/** Completion of table and column names in the query editor. */

import { el } from "../dom.js";
import { sql } from "../server.js";

const KEYWORDS = ["SELECT", "FROM", "WHERE", "GROUP BY", "ORDER BY", "LIMIT", "count(*)", "avg(", "min(", "max(", "date_bin(", "now()", "SHOW TABLES"];
const MAX_SUGGESTIONS = 8;
const ROLLUP = /(^|\.)rollup_\d+[a-z]+\./;

/** The suggestion list of an editor. */
export function autocomplete(editor: HTMLTextAreaElement, signal: AbortSignal): HTMLElement {
  const list = el("ul", { role: "listbox", id: "names", class: "names", hidden: true, "aria-label": "Names" });
  editor.setAttribute("aria-controls", "names");
  let tables: string[] = [];
  let columns: string[] = [];

  let chosen = 0;
  /** Screen readers announce the editor's active descendant. */
  const choose = (at: number): void => {
    chosen = at;
    [...list.children].forEach((item, place) => { item.setAttribute("aria-selected", String(place === at)); });
    editor.setAttribute("aria-activedescendant", `name-${String(at)}`);
  };
  const close = (): void => {
    list.hidden = true;
    editor.removeAttribute("aria-activedescendant");
  };
  /** The start of the name being typed, including its opening quote. */
  const wordStart = (): number => {
    const before = editor.value.slice(0, editor.selectionStart);
    const isOpen = before.split('"').length % 2 === 0;
    return isOpen ? before.lastIndexOf('"') : before.search(/[\p{L}\p{N}_./[\]-]*$/u);
  };
  const word = (): string => editor.value.slice(wordStart(), editor.selectionStart).replace(/^"/, "");
  const accept = (name: string): void => {
    // Names with other characters need quotes.
    const [begin, end] = [wordStart(), editor.selectionStart];
    const isQuoted = editor.value[begin] === '"';
    const isPlain = !isQuoted && (KEYWORDS.includes(name) || /^[a-z_][a-z0-9_]*$/.test(name));
    const isClosed = isQuoted && editor.value[end] === '"';
    editor.setRangeText(isPlain ? name : `"${name.replace(/"/g, '""')}"`, begin, end + Number(isClosed), "end");
    close();
    editor.focus();
  };
  const show = (always: boolean): void => {
    const prefix = word().toLowerCase();
    const isAfterFrom = /\b(from|join)\s+$/i.test(editor.value.slice(0, wordStart()));
    const names = isAfterFrom ? tables : [...new Set([...columns, ...KEYWORDS, ...tables])];
    const found = names.filter((name) => name.toLowerCase().startsWith(prefix) && name.toLowerCase() !== prefix).slice(0, MAX_SUGGESTIONS);
    if (found.length === 0 || (prefix.length < 2 && !always)) {
      close();
      return;
    }
    list.replaceChildren(
      ...found.map((name, at) =>
        el("li", { role: "option", id: `name-${String(at)}`, onmousedown: (event) => { event.preventDefault(); accept(name); } }, name),
      ),
    );
    list.hidden = false;
    choose(0);
  };
  void sql("SELECT DISTINCT table_name, column_name FROM information_schema.columns WHERE table_schema <> 'information_schema'", signal)
    .then((rows) => {
      const all = (column: string): string[] => [...new Set(rows.map((row) => String(row[column])))];
      const names = all("table_name");
      // Rollups repeat the names of their tables and are rarely wanted, so they come last.
      tables = [...names.filter((name) => !ROLLUP.test(name)), ...names.filter((name) => ROLLUP.test(name))];
      columns = all("column_name");
      if (document.activeElement === editor) {
        show(false);
      }
    })
    .catch(() => undefined);
  editor.addEventListener("input", () => { show(false); });
  editor.addEventListener("blur", close);
  editor.addEventListener("keydown", (event) => {
    if (event.key === " " && event.ctrlKey) {
      event.preventDefault();
      show(true);
    } else if (!list.hidden && (event.key === "ArrowDown" || event.key === "ArrowUp")) {
      event.preventDefault();
      const most = list.children.length;
      choose((chosen + (event.key === "ArrowDown" ? 1 : most - 1)) % most);
    } else if (!list.hidden && (event.key === "Tab" || (event.key === "Enter" && !event.ctrlKey && !event.metaKey))) {
      event.preventDefault();
      accept(list.children[chosen]?.textContent ?? "");
    } else if (event.key === "Escape") {
      close();
    }
  });
  return list;
}
