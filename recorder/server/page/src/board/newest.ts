/** Finds out when the data of a board's panels last arrived, and whether it has stopped. */

import { now, parseTime, SECOND } from "../base/time.js";
import { latestRow } from "../data/latest.js";
import { usesRange } from "../data/result.js";
import { allTables, findTable, tableTitle } from "../data/schema.js";
import type { Tags } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";

/** Clients send in batches, Telegraf every 10 seconds, so a shorter silence means nothing. */
const MIN_SILENCE = 15 * SECOND;
const MISSED_INTERVALS = 5;
/** The part of a live window that may run empty. */
const EMPTY_SHARE = { min: 0.1, max: 0.75 };
const PARALLEL_QUERIES = 4;

interface RowSource {
  table: string;
  tags: Tags;
}

/** How long data may be silent before it counts as stopped. `seriesTimes` are the times of each series that the board shows. */
export function allowedSilence(window: number, seriesTimes: number[][]): number {
  const intervals = seriesTimes.filter(({ length }) => length > 1).map((times) => ((times.at(-1) ?? 0) - (times[0] ?? 0)) / (times.length - 1));
  const slowest = intervals.length > 0 ? Math.max(...intervals) : Infinity;
  return Math.min(EMPTY_SHARE.max * window, Math.max(EMPTY_SHARE.min * window, MIN_SILENCE, MISSED_INTERVALS * slowest));
}

/** The time of the panels' newest row from `known` on, or else `known`. The search ends at a row that is newer than `recent`. */
export async function queryNewest(panels: PanelSpec[], known: number, recent: number, signal: AbortSignal): Promise<number> {
  const sources = await sourcesOf(panels);
  let newest = known;
  while (sources.length > 0 && newest < recent) {
    const times = await Promise.all(sources.splice(0, PARALLEL_QUERIES).map((source) => newestOf(source, newest, signal)));
    newest = Math.max(newest, ...times);
  }
  return newest;
}

async function newestOf(source: RowSource, earliest: number, signal: AbortSignal): Promise<number> {
  const table = await findTable(source.table);
  const row = table && (await latestRow(table, source.tags, [], now(), signal, earliest));
  return row ? parseTime(row["time"]) : -Infinity;
}

async function sourcesOf(panels: PanelSpec[]): Promise<RowSource[]> {
  const statements = panels.flatMap(({ sql }) => (sql !== undefined && usesRange(sql) ? [sql.toLowerCase()] : []));
  const tables = statements.length > 0 ? await allTables() : [];
  const named = statements.flatMap((sql) => {
    const found = tables.filter((table) => mentions(sql, table.name) || mentions(sql, tableTitle(table)));
    // A statement with a pattern in place of a name may read any table.
    return found.length > 0 ? found : tables;
  });
  const all = [...panels.flatMap(({ series }) => series), ...named.map(({ name }) => ({ table: name, tags: {} }))];
  return [...new Map(all.map((source) => [JSON.stringify([source.table, source.tags]), source])).values()];
}

function mentions(sql: string, name: string): boolean {
  return new RegExp(`(?<!\\w)${name.toLowerCase().replace(/\W/g, "\\$&")}(?!\\w)`).test(sql);
}
