/** A query result as a table, and as a chart if it has a time column. */

import { Chart } from "../charts/chart.js";
import { el, table } from "../dom.js";
import { resultLines } from "./lines.js";
import type { Rows } from "./rows.js";

/** Downloads are not limited. */
export const MAX_TABLE_ROWS = 1000;

export class ResultView {
  readonly element = el("div", { class: "wide" });
  private chart: Chart | undefined;

  /** Replaces the result with other content, or clears it. */
  replace(...content: Node[]): void {
    this.chart?.remove();
    this.chart = undefined;
    this.element.replaceChildren(...content);
  }

  show(result: Rows): void {
    this.replace(table("Query result", result.columns, result.rows.slice(0, MAX_TABLE_ROWS).map((row) => row.map(cell))));
    const drawn = resultLines(result);
    if (drawn.length > 0) {
      this.chart = new Chart("Query result", () => undefined);
      this.element.prepend(this.chart.element);
      const times = drawn.flatMap((line) => [line.times[0] ?? 0, line.times.at(-1) ?? 0]);
      this.chart.show(drawn, { from: Math.min(...times) * 1e6, to: Math.max(...times) * 1e6 }, []);
    }
  }
}

function cell(value: unknown): string | number {
  if (typeof value === "number" || typeof value === "string") {
    return value;
  }
  if (value === null || value === undefined) {
    return "";
  }
  const plain = (_: string, part: unknown): unknown => (typeof part === "bigint" ? String(part) : part);
  return typeof value === "bigint" ? String(value) : JSON.stringify(value, plain);
}
