/** A query's result: its size, its warnings, a chart if it has times, and its rows. */

import { el, scrolling, table } from "../base/dom.js";
import { formatCell, formatCount, formatDuration, plural } from "../base/format.js";
import { resultChart } from "../panels/result.js";
import { viewUrl } from "../view/url.js";
import { EMPTY_VIEW, GRID_COLUMNS } from "../view/view.js";
import { MAX_RESULT_ROWS, type Query, type Result } from "./rows.js";

const MAX_TABLE_ROWS = 1000;
/** A wide result shows fewer rows. */
const MAX_TABLE_CELLS = 30_000;
/** A cell may hold a whole image. */
const MAX_CELL_LENGTH = 10_000;
const PANEL_HEIGHT = 8;

const shownRows = ({ columns }: Result): number => Math.min(MAX_TABLE_ROWS, Math.ceil(MAX_TABLE_CELLS / columns.length));

export function describeResult(result: Result, seconds: number): string {
  const count = result.rows.length;
  const more = count > shownRows(result) ? `; the table shows the first ${formatCount(shownRows(result))}` : "";
  return `${count < MAX_RESULT_ROWS ? "" : "The first "}${plural(count, "row")} in ${formatDuration(seconds)}${more}`;
}

function cell(value: unknown): string {
  const text = formatCell(value);
  return text.length > MAX_CELL_LENGTH ? `${text.slice(0, MAX_CELL_LENGTH)} …` : text;
}

/** The chart lasts until `signal` aborts. `panelUrl` opens an SQL result in Explore. */
export function resultView(query: Query, result: Result, signal: AbortSignal): { content: HTMLElement[]; panelUrl: string | undefined } {
  const chart = resultChart(result, query.text, signal);
  const rows = result.rows.slice(0, shownRows(result)).map((row) => row.map(cell));
  const content = [
    ...result.notes.map((text) => el("p", { class: "note" }, text)),
    ...(chart ? [chart] : []),
    ...(rows.length > 0 ? [el("div", { class: "card rows" }, scrolling("Query result", table("Query result", result.columns, rows)))] : []),
  ];
  const panel = { type: chart ? "line" as const : "table" as const, series: [], sql: query.text, grid: { w: GRID_COLUMNS, h: PANEL_HEIGHT } };
  return { content, panelUrl: query.language === "sql" ? viewUrl({ ...EMPTY_VIEW, panels: [panel] }) : undefined };
}
