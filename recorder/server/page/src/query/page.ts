/** The Query page: runs SQL or InfluxQL, and shows the result as a table and chart, or downloads it. */

import { button, download, el, select } from "../base/dom.js";
import { childController } from "../base/poll.js";
import { errorMessage, request, RequestError, serverEvents } from "../base/server.js";
import { allTables, MAX_AGE_ON_MISS_MS, type Table } from "../data/schema.js";
import { asLanguage, LANGUAGES, quoteName } from "./dialect.js";
import { sqlEditor } from "./editor.js";
import { exampleList, examples, newestRows } from "./examples.js";
import { describeResult, resultView } from "./result.js";
import { type Query, runQuery } from "./rows.js";
import { StoredQueries } from "./stored.js";
import { sqlName, tableNames } from "./table-names.js";
import { tabs } from "./tabs.js";
import { schemaTree } from "./tree.js";

/** The status of a query from the URL that would modify data. */
const METHOD_NOT_ALLOWED = 405;
const DOWNLOAD_FORMATS = { csv: "CSV", parquet: "Parquet", arrow: "Arrow" };
const MAX_HISTORY = 100;

/** `canRunByHand` holds for InfluxQL from a link. SQL modifies nothing even then, and the server says what to do instead. */
function describeError(error: unknown, canRunByHand = false): string {
  if (canRunByHand && error instanceof RequestError && error.status === METHOD_NOT_ALLOWED) {
    return "This query modifies data. It runs only when you press Run.";
  }
  // The server aborts a response when a query fails after its first rows.
  return error instanceof RequestError ? error.message : `The result is incomplete: ${errorMessage(error)}`;
}

export function queryPage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  const language = select(LANGUAGES, asLanguage(parameters.get("in")), () => { showLanguage(); }, { "aria-label": "Language" });
  const editor = sqlEditor(parameters.get("q") ?? "SHOW TABLES", signal, { language: () => current().language, onRun: () => void run(true) });
  const current = (): Query => ({ language: asLanguage(language.value), text: editor.text() });
  const errorBox = el("p", { role: "alert", class: "problem" });
  const status = el("span", { role: "status", class: "quiet" });
  const panelLink = el("a", { hidden: true }, "Open as a panel");
  const output = el("div", { class: "output" });
  let running = childController(signal);

  const cancel = button("Cancel", () => {
    running.abort();
    cancel.hidden = true;
    status.textContent = "Cancelled";
    editor.focus();
  }, { hidden: true });
  const run = async (isUserAction: boolean): Promise<void> => {
    const query = current();
    if (query.text.trim() === "") {
      return;
    }
    running.abort();
    const { signal: own } = (running = childController(signal));
    // Keep the query in the URL, so that it can be shared.
    history.replaceState(null, "", `#/ask?${new URLSearchParams({ in: query.language, q: query.text }).toString()}`);
    if (isUserAction) {
      past.add(query);
    }
    [errorBox.textContent, status.textContent, cancel.hidden, panelLink.hidden] = ["", "Running …", false, true];
    editor.showError("");
    output.replaceChildren();
    const startedAt = performance.now();
    try {
      const result = await runQuery(query, isUserAction, own);
      own.throwIfAborted();
      status.textContent = describeResult(result, (performance.now() - startedAt) / 1000);
      const { content, panelUrl } = resultView(query, result, own);
      output.replaceChildren(...content);
      [panelLink.href, panelLink.hidden] = [panelUrl ?? "", panelUrl === undefined];
    } catch (error) {
      if (own.aborted) {
        return;
      }
      const problem = describeError(error, !isUserAction && query.language === "influxql");
      status.textContent = "";
      errorBox.textContent = problem;
      editor.showError(editor.text() === query.text ? problem : "");
    }
    cancel.hidden = true;
  };

  const saveAs = async (format: string): Promise<void> => {
    [downloads.open, errorBox.textContent] = [false, ""];
    try {
      const response = await request(`api/v1/sql?format=${format}`, { q: editor.text() }, signal);
      download(`result.${format}`, await response.blob(), response.headers.get("content-type") ?? "");
    } catch (error) {
      errorBox.textContent = describeError(error);
    }
  };
  const formats = Object.entries(DOWNLOAD_FORMATS).map(([format, title]) => button(title, () => void saveAs(format)));
  const downloads = el("details", { class: "menu" }, el("summary", {}, "Download"), el("div", {}, ...formats));
  const showLanguage = (): void => { downloads.hidden = language.value !== "sql"; };

  /** An earlier query may modify data, so it does not run when it is chosen. */
  const load = (query: Query): void => {
    language.value = query.language;
    showLanguage();
    editor.setText(query.text);
    editor.focus();
  };
  const loadAndRun = (query: Query): void => {
    load(query);
    void run(true);
  };
  const past = new StoredQueries("tidewire-history", MAX_HISTORY, "The queries that you run appear here.", load);
  const saved = new StoredQueries("tidewire-questions", Infinity, "Save keeps a query in this browser.", load);
  const [tree, exampleBox] = [el("div", { class: "schema" }), el("div", {})];
  const side = tabs("Tables and queries", { Tables: tree, Examples: exampleBox, History: past.element, Saved: saved.element });
  const save = (): void => {
    errorBox.textContent = saved.add(current()) ? "" : "The browser's storage is full: remove some queries from History or Saved.";
    side.select("Saved");
  };
  const showTables = async (tables: Table[]): Promise<void> => {
    const names = { sql: sqlName, influxql: await tableNames(tables, "influxql") };
    tree.replaceChildren(...schemaTree(tables, {
      insertTable: (table) => { editor.insert(names[current().language](table)); },
      insertColumn: (name) => { editor.insert(quoteName(name, current().language)); },
      showRows: (table) => { loadAndRun(newestRows(table)); },
    }));
    const all = examples(tables, names.influxql);
    exampleBox.replaceChildren(exampleList(all, loadAndRun));
    output.querySelector(".start")?.replaceChildren(el("h2", {}, "Examples"), exampleList(all, loadAndRun));
  };
  const loadTables = (): void => {
    allTables(MAX_AGE_ON_MISS_MS).then(showTables, (error: unknown) => { tree.replaceChildren(el("p", { class: "problem" }, errorMessage(error))); });
  };

  const runButton = button("Run", () => void run(true), { class: "primary", "aria-keyshortcuts": "Control+Enter" });
  const keys = el("small", { class: "keys" }, "Ctrl+Enter runs, Ctrl+Space completes");
  const controls = el("div", { class: "controls" }, runButton, cancel, language, keys, el("div", { class: "controls end" }, button("Save", save), downloads));
  const work = el("div", { class: "work" }, el("div", { class: "card" }, editor.element, controls), errorBox, el("div", { class: "outcome" }, status, panelLink), output);
  root.replaceChildren(el("div", { class: "query" }, work, el("section", { class: "card side", "aria-label": "Tables and queries" }, ...side.elements)));
  showLanguage();
  loadTables();
  serverEvents.addEventListener("there", loadTables, { signal });
  if (parameters.has("q")) {
    void run(false);
  } else {
    output.append(el("section", { class: "start" }));
  }
}
