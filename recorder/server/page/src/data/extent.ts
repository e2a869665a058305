/** The time range in which tables have data. */

import type { Range } from "../base/time.js";
import { extent, type Table } from "./schema.js";
import { micros, numberOf, queryRows } from "./sql.js";

/** The schema lacks the range of some tables. At most so many of them are queried. */
const MAX_QUERIED_TABLES = 20;

export async function queryExtent(tables: Table[], signal: AbortSignal): Promise<Range | undefined> {
  const queried = await Promise.all(tables.filter(({ from, rows }) => from === undefined && rows !== 0).slice(0, MAX_QUERIED_TABLES).map(async ({ sql }) => {
    const [row] = await queryRows(`SELECT ${micros("min(time)")} AS _from, ${micros("max(time)")} AS _to FROM ${sql}`, signal);
    return { from: numberOf(row?.["_from"]), to: numberOf(row?.["_to"]) };
  }));
  return extent([...tables, ...queried]);
}
