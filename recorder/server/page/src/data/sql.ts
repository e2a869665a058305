/** Parts of the SQL statements that the page writes. */

import { Decimal } from "../base/format.js";
import { notesOf, request } from "../base/server.js";
import { isoTime, type Range, SECOND } from "../base/time.js";
import { machineTags, type Table } from "./schema.js";

export type Tags = Record<string, string>;
export type Row = Record<string, unknown>;

/** A result with its columns in order. */
export interface Rows {
  columns: string[];
  rows: unknown[][];
}

export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`;
export const timeLiteral = (time: number): string => `TIMESTAMP '${isoTime(time)}'`;
/** A time as a number of microseconds. */
export const micros = (time: string): string => `CAST(${time} AS BIGINT) / 1000`;

export function interval(step: number): string {
  return step % SECOND === 0 ? `INTERVAL '${String(step / SECOND)} seconds'` : `INTERVAL '${String(step)} microseconds'`;
}

export const bucket = (step: number): string => `date_bin(${interval(step)}, time)`;

const warnings = new WeakMap<AbortSignal, Set<string>>();

/** The server's warnings about the queries that were run with a signal, such as that expired rows are missing. */
export function warningsOf(signal: AbortSignal): Set<string> {
  const all = warnings.get(signal) ?? new Set();
  warnings.set(signal, all);
  return all;
}

/** Runs one of the page's own statements, whose results are bounded and need no more precision than `number` has. */
export async function queryRows(q: string, signal: AbortSignal): Promise<Row[]> {
  const response = await request("api/v1/sql", { q, format: "json" }, signal);
  const warning = notesOf(response);
  if (warning) {
    warningsOf(signal).add(warning);
  }
  return (await response.json()) as Row[];
}

export function asColumns(rows: Row[]): Rows {
  const columns = Object.keys(rows[0] ?? {});
  return { columns, rows: rows.map((row) => columns.map((column) => row[column])) };
}

/** The condition for a series, or for all series with some tags. A tag that a series lacks counts as empty. */
export function hasTags(table: Table, tags: Tags): string {
  const conditions = Object.entries(tags).map(([tag, value]) => {
    if (!table.tags.includes(tag) && !table.fields.some(({ name }) => name === tag)) {
      return value === "" ? "true" : "false";
    }
    if (tag === "point" && value !== "" && table.lasting_points?.includes(value)) {
      return `starts_with("point", ${literal(value)})`;
    }
    return value === "" ? `coalesce(CAST(${identifier(tag)} AS VARCHAR), '') = ''` : `${identifier(tag)} = ${literal(value)}`;
  });
  return conditions.length > 0 ? conditions.join(" AND ") : "true";
}

/** `FROM` and `WHERE` for the rows with some tags in a range, whose start may be infinite. */
export function rowsOf(table: Table, tags: Tags, { from, to }: Range, ...conditions: string[]): string {
  const all = [...(Number.isFinite(from) ? [`time >= ${timeLiteral(from)}`] : []), `time < ${timeLiteral(Math.ceil(to))}`, hasTags(table, tags), ...conditions];
  return `FROM ${table.sql} WHERE ${all.filter((it) => it !== "true").join(" AND ")}`;
}

/** The tags of a table's machines as text in the columns `_t0`, `_t1` and so on, and the expressions to group them by. */
export function tagColumns(table: Table): { columns: string[]; aliases: string[]; keys: string[] } {
  const keys = machineTags(table).map(identifier);
  const aliases = keys.map((_, at) => `_t${String(at)}`);
  return { keys, aliases, columns: keys.map((key, at) => `CAST(${key} AS VARCHAR) AS ${aliases[at] ?? ""}`) };
}

export const groupBy = (keys: string[]): string => (keys.length > 0 ? `GROUP BY ${keys.join(", ")}` : "");

/** The tags in a row that was selected with `tagColumns`. */
export function tagsOfRow(table: Table, row: Row): Tags {
  return Object.fromEntries(machineTags(table).map((tag, at) => [tag, String(row[`_t${String(at)}`] ?? "")]));
}

/** NULL in place of NaN and infinities. */
export const finite = (value: string): string => `CASE WHEN abs(CAST(${value} AS DOUBLE)) < CAST('inf' AS DOUBLE) THEN ${value} END`;

export const numberOf = (value: unknown): number | undefined => (typeof value === "number" || typeof value === "bigint" || value instanceof Decimal ? Number(value) : undefined);

const MINUTE = 60 * SECOND;
const DAY = 1440 * MINUTE;
/** Round lengths: rollups can serve them, and the buckets of a live chart stay in place. */
const STEPS = [
  ...[1, 10, 100, 1000, 1e4, 1e5].flatMap((unit) => [unit, 2 * unit, 5 * unit]),
  ...[SECOND, MINUTE].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((count) => count * unit)),
  ...[1, 2, 3, 6, 12].map((hours) => hours * 60 * MINUTE),
  ...[1, 2, 4, 7, 14, 28].map((days) => days * DAY),
];

/** The length of buckets that divides a range into at most `count`. */
export function stepFor({ from, to }: Range, count: number): number {
  const least = (to - from) / count;
  return STEPS.find((step) => step >= least) ?? Math.ceil(least / DAY) * DAY;
}

/** A range widened to whole buckets. */
export function aligned({ from, to }: Range, step: number): Range {
  return { from: Math.floor(from / step) * step, to: Math.ceil(to / step) * step };
}
