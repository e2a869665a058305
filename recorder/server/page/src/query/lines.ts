/** Converts a query result to chart lines. */

import { type Line, MAX_SERIES } from "../charts/data.js";
import type { Rows } from "./rows.js";

const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)?)?$/;

/** Seconds since 1970. A time without a zone is UTC. */
function seconds(text: string): number {
  const [, date = "", clock = "00:00:00", fraction = "0", zone = "Z"] = TIME.exec(text) ?? [];
  return Date.parse(`${date}T${clock}${zone}`) / 1000 + Number(fraction);
}

/** Plots each numeric column over `time`, with one line for each combination of values in the string columns. Needs at least
 * two distinct times. */
export function resultLines({ columns, rows }: Rows): Line[] {
  const time = columns.indexOf("time");
  const at = rows.map((row) => seconds(String(row[time])));
  if (time < 0 || new Set(at).size < 2 || at.some(Number.isNaN)) {
    return [];
  }
  const order = at.map((_, row) => row).sort((a, b) => (at[a] ?? 0) - (at[b] ?? 0));
  const labelColumns = columns.flatMap((_, column) => (column !== time && rows.some((row) => typeof row[column] === "string") ? [column] : []));
  const groups = new Map<string, number[]>();
  for (const row of order) {
    const key = JSON.stringify(labelColumns.map((column) => String(rows[row]?.[column] ?? "")));
    const group = groups.get(key) ?? [];
    group.push(row);
    groups.set(key, group);
  }
  return [...groups].flatMap(([key, group]) =>
    columns.flatMap((field, column) => {
      const own = group.filter((row) => typeof rows[row]?.[column] === "number");
      const tags = Object.fromEntries((JSON.parse(key) as string[]).map((word, at) => [String(at), word]));
      const line = { pick: { table: "", field, tags: {} }, tags, times: own.map((row) => at[row] ?? 0), values: own.map((row) => rows[row]?.[column] as number) };
      return own.length < 2 ? [] : [line];
    }),
  ).slice(0, MAX_SERIES);
}
