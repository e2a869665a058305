/** The result of a user's query as series. */

import { formatCell } from "../base/format.js";
import { sql } from "../base/server.js";
import { parseTime, type Range } from "../base/time.js";
import { type Line, type Lines, MAX_LINES, valueRange } from "./lines.js";
import { byTags } from "./ranking.js";
import { givesTotals, samplingInterval } from "./shape.js";
import { asColumns, interval, numberOf, type Rows, stepFor, timeLiteral, warningsOf } from "./sql.js";
import { type Lanes, toLane } from "./states.js";

export const MAX_PANEL_ROWS = 20_000;

/** Strings, identifiers and comments, and what they do not hide: `$name`, or `'$name'` as a whole. */
const PLACEHOLDER = /'\$([\p{L}\p{N}_]+)'|'(?:[^']|'')*'|"(?:[^"]|"")*"|--.*|\/\*[^]*?\*\/|\$([\p{L}\p{N}_]+)/gu;

/** Replaces the placeholders that `values` has with their SQL. */
export function substitute(statement: string, values: Map<string, string>): string {
  return statement.replace(PLACEHOLDER, (all, quoted?: string, bare?: string) => values.get(quoted ?? bare ?? "") ?? all);
}

/** Whether a statement follows the time range of its board. */
export const usesRange = (statement: string): boolean => substitute(statement, new Map([["from", ""], ["to", ""]])) !== statement;

/** Runs a panel's statement, with `$from`, `$to` and `$step`. */
export async function queryPanel(statement: string, range: Range, buckets: number, signal: AbortSignal): Promise<Rows> {
  const values = new Map([["from", timeLiteral(range.from)], ["to", timeLiteral(range.to)], ["step", interval(stepFor(range, buckets))]]);
  return asColumns(await sql(substitute(statement, values), signal, MAX_PANEL_ROWS, true, (text) => warningsOf(signal).add(text)));
}

/** The indexes of a result's columns by what they hold. The time is the column `time`, or else the first with times. */
export function classify({ columns, rows }: Rows): { time: number | undefined; numbers: number[]; labels: number[] } {
  const first = columns.map((_, at) => rows.find((row) => row[at] !== null && row[at] !== undefined)?.[at]);
  const those = (matches: (value: unknown) => boolean): number[] => first.flatMap((value, at) => (matches(value) ? [at] : []));
  const times = those((value) => !Number.isNaN(parseTime(value)));
  return {
    time: times.find((at) => columns[at] === "time") ?? times[0],
    numbers: those((value) => numberOf(value) !== undefined),
    labels: those((value) => typeof value === "string" || typeof value === "boolean").filter((at) => !times.includes(at)),
  };
}

/** The rows of each combination of labels with their times, in order of time. Without a time column, a row's number is its time. */
function split({ columns, rows }: Rows, time: number | undefined, labels: number[]): { tags: Record<string, string>; rows: [number, unknown[]][] }[] {
  const timed = rows.map((row, at): [number, unknown[]] => [time === undefined ? at : parseTime(row[time]), row]).filter(([at]) => !Number.isNaN(at));
  const groups = Map.groupBy(timed.sort(([a], [b]) => a - b), ([, row]) => JSON.stringify(labels.map((at) => [columns[at], formatCell(row[at])])));
  return [...groups].map(([key, rows]) => ({ tags: Object.fromEntries(JSON.parse(key) as [string, string][]), rows })).sort((a, b) => byTags(a.tags, b.tags));
}

/** A line for each numeric column and combination of labels. If they are too many, those with the highest values. */
export function resultLines(result: Rows, statement: string, unit = "", limit = MAX_LINES): Lines {
  const areTotals = givesTotals(statement);
  const { time, numbers, labels } = classify(result);
  const all = split(result, time, labels).flatMap(({ tags, rows }) =>
    numbers.map((column): Line => {
      const own = rows.filter(([, row]) => numberOf(row[column]) !== undefined);
      const values = own.map(([, row]) => Number(row[column]));
      const times = own.map(([at]) => at);
      // The time of a total is that at which its period began.
      const lastTime = time === undefined || areTotals ? undefined : times.at(-1);
      const shape = areTotals ? "bars" : samplingInterval(times) === undefined && times.length > 2 ? "steps" : undefined;
      return { table: "", title: "", field: result.columns[column] ?? "", tags, unit, shape, times, lastTime, lows: values, highs: values, last: values.at(-1) };
    }),
  ).filter(({ times }) => times.length > 0);
  const lines = all.length > limit ? all.map((line) => ({ line, high: valueRange([line])[1] })).sort((a, b) => b.high - a.high).slice(0, limit).map((it) => it.line) : all;
  return { lines, total: all.length, shown: lines.length, step: 0 };
}

/** The last column is the state, and the other labels name its series. */
export function resultLanes(result: Rows): Lanes {
  const { time, labels } = classify(result);
  const state = result.columns.findLastIndex((_, at) => at !== time);
  const groups = split(result, time, labels.filter((at) => at !== state));
  const lanes = groups.slice(0, MAX_LINES).map(({ tags, rows }) =>
    toLane({ table: "", title: "", field: result.columns[state] ?? "", tags }, rows.map(([at, row]) => [at, formatCell(row[state])])),
  );
  return { lanes, total: groups.length, isTruncated: false };
}

/** The range of a result's times, if it has any. */
export function resultRange(result: Rows): Range | undefined {
  const { time } = classify(result);
  const times = time === undefined ? [] : result.rows.map((row) => parseTime(row[time])).filter((at) => !Number.isNaN(at));
  const [from, to] = [times.reduce((a, b) => Math.min(a, b), Infinity), times.reduce((a, b) => Math.max(a, b), -Infinity)];
  return times.length === 0 ? undefined : from < to ? { from, to } : { from: from - 1e6, to: to + 1e6 };
}
