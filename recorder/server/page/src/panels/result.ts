/** A chart of rows that the page already has. */

import { el } from "../base/dom.js";
import { LineChart } from "../charts/lines.js";
import { classify, resultLines, resultRange } from "../data/result.js";
import type { Rows } from "../data/sql.js";

/** A line for each numeric column and combination of strings; nothing unless one of them has two times. It lasts until `signal` aborts. */
export function resultChart(result: Rows, statement: string, signal: AbortSignal): HTMLElement | undefined {
  const range = resultRange(result);
  const { lines, shown, total } = resultLines(result, statement);
  if (!range || classify(result).time === undefined || lines.every(({ times }) => times[0] === times.at(-1))) {
    return undefined;
  }
  const chart = new LineChart({}, signal);
  chart.show(lines, range, []);
  const note = shown < total ? [el("div", { class: "head" }, el("span", { class: "notes" }, `the highest ${String(shown)} of ${String(total)} series`))] : [];
  return el("article", { class: "panel result-chart", "aria-label": "Chart of the result" }, ...note, el("div", { class: "body" }, el("div", { class: "stack" }, chart.element)));
}
