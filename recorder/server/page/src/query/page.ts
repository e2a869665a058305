/** The query page: runs SQL or InfluxQL, and shows the result as a table or chart, or downloads it. */

import { download } from "../charts/share.js";
import { el } from "../dom.js";
import { request, RequestError } from "../server.js";
import { autocomplete } from "./autocomplete.js";
import { MAX_TABLE_ROWS, ResultView } from "./result.js";
import { type Language, runQuery } from "./rows.js";
import { savedQueries } from "./saved.js";

/** Rows that are fetched and charted. */
const MAX_RESULT_ROWS = 20_000;
/** The status of a query from the URL that would modify data. */
const METHOD_NOT_ALLOWED = 405;
const DOWNLOAD_FORMATS = ["csv", "parquet", "arrow"];

export function queryPage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  const language = el("select", {}, el("option", { value: "sql" }, "SQL"), el("option", { value: "influxql" }, "InfluxQL"));
  language.value = parameters.get("in") === "influxql" ? "influxql" : "sql";
  const editor = el("textarea", { rows: "5", spellcheck: false, autocapitalize: "off", "aria-label": "Query", "aria-describedby": "keys" });
  editor.value = parameters.get("q") ?? "SHOW TABLES";
  const errorBox = el("p", { role: "alert", class: "problem" });
  const count = el("p", { role: "status", class: "quiet" });
  const resultView = new ResultView();
  const files = el("span", { class: "files" });
  let running = new AbortController();
  signal.addEventListener("abort", () => {
    running.abort();
    resultView.replace();
  });

  const run = async (isUserAction: boolean): Promise<void> => {
    running.abort();
    running = new AbortController();
    const controller = running;
    const query = editor.value.trim();
    const queryLanguage = language.value as Language;
    // Keep the query in the URL, so that it can be shared.
    history.replaceState(null, "", `#/ask?${new URLSearchParams({ in: queryLanguage, q: query }).toString()}`);
    errorBox.textContent = "";
    count.textContent = "";
    resultView.replace(el("p", { class: "quiet" }, "Running …"));
    const startedAt = performance.now();
    try {
      const result = await runQuery(queryLanguage, query, MAX_RESULT_ROWS, isUserAction, controller.signal);
      const rows = result.rows.length;
      const more = rows > MAX_TABLE_ROWS ? `, the first ${String(MAX_TABLE_ROWS)} are shown` : "";
      count.textContent = `${rows < MAX_RESULT_ROWS ? "" : "the first "}${String(rows)} rows in ${(performance.now() - startedAt).toFixed(0)} ms${more}`;
      resultView.show(result);
    } catch (error) {
      if (!controller.signal.aborted) {
        resultView.replace();
        errorBox.textContent = describeError(error);
        selectErrorPosition(editor, errorBox.textContent);
      }
    }
    files.hidden = queryLanguage !== "sql";
  };
  const save = async (format: string): Promise<void> => {
    try {
      const response = await request(`api/v1/sql?format=${format}`, { q: editor.value }, signal);
      download(`result.${format}`, await response.blob(), response.headers.get("content-type") ?? "");
    } catch (error) {
      errorBox.textContent = describeError(error);
    }
  };
  files.append(
    ...DOWNLOAD_FORMATS.map((format) => el("button", { type: "button", onclick: () => void save(format) }, format)),
  );
  const submit = (event: Event): void => {
    event.preventDefault();
    void run(true);
  };
  editor.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      submit(event);
    }
  });
  root.replaceChildren(
    el(
      "form",
      { class: "ask", onsubmit: submit },
      el("div", { class: "editor" }, editor, autocomplete(editor, signal)),
      el("div", { class: "controls" }, el("label", {}, "Language ", language), el("button", {}, "Run"), files, savedQueries(editor, language)),
      el("p", { id: "keys", class: "quiet" }, "Ctrl+Enter runs the query. Ctrl+Space completes names: arrow keys select one, Tab or Enter accepts it."),
    ),
    errorBox,
    count,
    resultView.element,
  );
  if (parameters.has("q")) {
    void run(false);
  }
}

function describeError(error: unknown): string {
  if (error instanceof RequestError && error.status === METHOD_NOT_ALLOWED) {
    return "This query modifies data. It runs only when you press Run.";
  }
  return error instanceof RequestError ? error.message : String(error);
}

/** Selects the position that an error names, such as `line 1, column 13`. */
function selectErrorPosition(editor: HTMLTextAreaElement, error: string): void {
  const result = /line (\d+), column (\d+)/i.exec(error);
  const named = /no (?:column|table|topic) "([^"]+)"/.exec(error)?.[1];
  let start = -1;
  let length = 1;
  if (result) {
    const before = editor.value.split("\n").slice(0, Number(result[1]) - 1);
    start = before.reduce((sum, line) => sum + line.length + 1, 0) + Number(result[2]) - 1;
    length = Math.max(1, /^\w*/.exec(editor.value.slice(start))?.[0].length ?? 1);
  } else if (named) {
    start = editor.value.indexOf(named);
    length = named.length;
  }
  if (start >= 0) {
    editor.focus();
    editor.setSelectionRange(start, start + length);
  }
}
