/** Queries discrete values, such as strings and booleans, as the times at which they change. */

import { formatCell } from "../base/format.js";
import type { Range } from "../base/time.js";
import type { Column } from "./fields.js";
import { seriesId, type SeriesId } from "./lines.js";
import { byTags } from "./ranking.js";
import { aligned, bucket, groupBy, hasTags, micros, queryRows, rowsOf, stepFor, tagColumns, tagsOfRow } from "./sql.js";

/** Each state holds from its time until the next. */
export interface Lane extends SeriesId {
  times: number[];
  states: string[];
  /** The time of its last row. */
  lastTime?: number;
}

export interface Lanes {
  lanes: Lane[];
  /** The number of series. */
  total: number;
  /** Whether there are too many different values to draw them all. */
  isTruncated: boolean;
}

const MAX_STATE_ROWS = 30_000;

export const NO_LANES: Lanes = { lanes: [], total: 0, isTruncated: false };

export async function queryLanes(columns: Column[], range: Range, buckets: number, maxLanes: number, signal: AbortSignal): Promise<Lanes> {
  const limit = Math.max(1, Math.floor(maxLanes / columns.length));
  const all = await Promise.all(columns.map((column) => queryColumn(column, range, stepFor(range, buckets), limit, signal)));
  return { lanes: all.flatMap((it) => it.lanes), total: all.reduce((sum, it) => sum + it.total, 0), isTruncated: all.some((it) => it.isTruncated) };
}

async function queryColumn(column: Column, shown: Range, step: number, limit: number, signal: AbortSignal): Promise<Lanes> {
  const { table, ref, sql } = column;
  const range = aligned(shown, step);
  const { columns, aliases, keys } = tagColumns(table);
  const hasValue = `${sql} IS NOT NULL`;
  const series = (value: string, within: Range, rest: string, ...conditions: string[]): string =>
    `SELECT ${[...columns, value].join(", ")} ${rowsOf(table, ref.tags, within, hasValue, ...conditions)} ${rest}`;
  // Those in the rarest state come first, then those with the most states. A series that has not changed in the range still has a state.
  const first = (within: Range): string =>
    `SELECT *, count(*) OVER () AS _total, count(*) OVER (PARTITION BY _state) AS _alike
     FROM (${series(`count(DISTINCT ${sql}) AS _count, last(${sql}) AS _state`, within, groupBy(keys))})
     ORDER BY ${["_alike", "_count DESC", "_state DESC", ...aliases].join(", ")} LIMIT ${String(limit)}`;
  const earlier = { from: -Infinity, to: range.from };
  let ranked = await queryRows(first(range), signal);
  if (!ranked.some((row) => row["_count"])) {
    ranked = (await queryRows(first(earlier), signal)).filter((row) => row["_count"]);
  }
  if (ranked.length === 0) {
    return NO_LANES;
  }
  const total = Number(ranked[0]?.["_total"]);
  const chosen = ranked.map((row) => tagsOfRow(table, row)).sort((a, b) => (total > limit ? 0 : byTags(a, b)));
  const condition = `(${chosen.map((tags) => `(${hasTags(table, tags)})`).join(" OR ")})`;
  // The first and last time of each value in each bucket, so that a short state is kept.
  const times = `${sql} AS _state, ${micros("min(time)")} AS _first, ${micros("max(time)")} AS _last`;
  const [rows, before] = await Promise.all([
    queryRows(series(times, range, `${groupBy([bucket(step), ...keys, sql])} ORDER BY _last DESC LIMIT ${String(MAX_STATE_ROWS)}`, condition), signal),
    // Warnings about the time before the range are not the panel's.
    queryRows(series(`last(${sql}) AS _state, ${micros("max(time)")} AS _before`, earlier, groupBy(keys), condition), AbortSignal.any([signal])),
  ]);
  const isTruncated = rows.length >= MAX_STATE_ROWS;
  const bySeries = Map.groupBy([...(isTruncated ? [] : before.filter((row) => row["_state"] !== null)), ...rows], (row) => JSON.stringify(tagsOfRow(table, row)));
  const lanes = chosen.map((tags) => {
    const own = bySeries.get(JSON.stringify(tags)) ?? [];
    const events = own.flatMap((row) => ["_first", "_last"].map((key): [number, string] => [Number(row[key] ?? range.from), formatCell(row["_state"])]));
    const lastTime = own.reduce((latest, row) => Math.max(latest, Number(row["_last"] ?? row["_before"])), 0);
    return { ...toLane(seriesId(column, tags), events), lastTime };
  });
  return { lanes, total, isTruncated };
}

/** A lane from times with their states, in any order. */
export function toLane(id: SeriesId, events: [number, string][]): Lane {
  const changes = events.sort(([a], [b]) => a - b).filter(([, state], at) => state !== events[at - 1]?.[1]);
  return { ...id, times: changes.map(([time]) => time), states: changes.map(([, state]) => state) };
}
