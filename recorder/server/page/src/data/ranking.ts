/** Chooses which of many series to show. */

import type { Range } from "../base/time.js";
import type { Column } from "./fields.js";
import { machineTags } from "./schema.js";
import { finite, groupBy, queryRows, rowsOf, tagColumns, type Tags, tagsOfRow } from "./sql.js";

export const RANKS = { unusual: "most unusual", highest: "highest", lowest: "lowest" };
export type Rank = keyof typeof RANKS;

export interface Ranking {
  /** The first series, in order. */
  series: Tags[];
  total: number;
}

const ORDER: Record<Rank, string> = {
  highest: "_high DESC, _mean DESC",
  lowest: "_low, _mean",
  // The distance from the typical series. A shifted mean counts more than one extreme value.
  unusual: "greatest(abs(_high - _usual_high), abs(_low - _usual_low), 3 * abs(_mean - _usual_mean)) DESC",
};

export interface RankQuery {
  range: Range;
  rank: Rank;
  limit: number;
  /** Rank by the last value alone. */
  byLast?: boolean | undefined;
  signal: AbortSignal;
}

/** Ranks the series that have values in a range. Ties are in the order of tags. */
export async function rankSeries(column: Column, query: RankQuery, skipsNonFinite = false): Promise<Ranking> {
  const { range, rank, limit, byLast, signal } = query;
  const { table, ref } = column;
  const { columns, aliases, keys } = tagColumns(table);
  if (machineTags(table).every((tag) => Object.hasOwn(ref.tags, tag))) {
    return { series: [Object.fromEntries(machineTags(table).map((tag) => [tag, ref.tags[tag] ?? ""]))], total: 1 };
  }
  const value = skipsNonFinite ? finite(column.sql) : column.sql;
  const statistics = [["min", "low"], ["max", "high"], ["avg", "mean"]] as const;
  const own = statistics.map(([aggregate, name]) => `CAST(${byLast ? "last" : aggregate}(${value}) AS DOUBLE) AS _${name}`);
  const usual = statistics.map(([, name]) => `median(_${name}) OVER () AS _usual_${name}`);
  const rows = await queryRows(
    `SELECT * FROM (SELECT *, count(*) OVER () AS _total, ${usual.join(", ")}
       FROM (SELECT ${[...columns, ...own].join(", ")} ${rowsOf(table, ref.tags, range)} ${groupBy(keys)}) WHERE _low IS NOT NULL)
     ORDER BY ${[ORDER[rank], ...aliases].join(", ")} LIMIT ${String(limit)}`,
    signal,
  );
  // JSON has null for NaN and infinities, which would decide the order.
  if (!skipsNonFinite && rows.some((row) => row["_mean"] === null)) {
    return rankSeries(column, query, true);
  }
  return { series: rows.map((row) => tagsOfRow(table, row)), total: Number(rows[0]?.["_total"] ?? 0) };
}

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** Orders series by their tags, with `host2` before `host10`. */
export function byTags(a: Tags, b: Tags): number {
  return COLLATOR.compare(Object.values(a).join(" "), Object.values(b).join(" "));
}
