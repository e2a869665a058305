/** A panel's data as CSV. */

import { formatCell } from "../base/format.js";
import { isoTime } from "../base/time.js";
import type { Rows } from "../data/sql.js";

export interface TimedColumn {
  name: string;
  times: number[];
  values: unknown[];
}

/** Excel reads a file as UTF-8 only if it begins with this. */
const BYTE_ORDER_MARK = "\uFEFF";
/** A spreadsheet would run such a text as a formula. */
const FORMULA = /^[=+\-@\t\r]/;

export function csv({ columns, rows }: Rows): string {
  const text = [columns, ...rows].map((row) => `${row.map(cell).join(",")}\n`).join("");
  return /\P{ASCII}/u.test(text) ? BYTE_ORDER_MARK + text : text;
}

function cell(value: unknown): string {
  const plain = formatCell(value);
  const text = FORMULA.test(plain) && Number.isNaN(Number(plain)) ? `'${plain}` : plain;
  return /[",;\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** One row for each time at which any column has a value. */
export function joinByTime(columns: TimedColumn[]): Rows {
  const byTime = columns.map(({ times, values }) => new Map(times.map((time, at) => [time, values[at]])));
  const times = [...new Set(columns.flatMap((it) => it.times))].sort((a, b) => a - b);
  return {
    columns: ["time", ...columns.map(({ name }) => name)],
    rows: times.map((time) => [isoTime(time), ...byTime.map((values) => values.get(time))]),
  };
}
