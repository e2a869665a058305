/** The time range in which tables have data. */

import { MAX_TIME, type Range } from "../base/time.js";
import { extent, type Table } from "./schema.js";
import { micros, numberOf, queryRows, rowsOf } from "./sql.js";

const MAX_QUERIED_TABLES = 20;

/** Unlike the schema's ranges, it includes the time that only rollups still have. */
export async function queryExtent(tables: Table[], signal: AbortSignal): Promise<Range | undefined> {
  const queried = await Promise.all(tables.slice(0, MAX_QUERIED_TABLES).map(async (table) => {
    const [row] = await queryRows(`SELECT ${micros("min(time)")} AS _from, ${micros("max(time)")} AS _to ${rowsOf(table, {}, { from: -MAX_TIME, to: MAX_TIME })}`, signal);
    return { from: numberOf(row?.["_from"]), to: numberOf(row?.["_to"]) };
  }));
  return extent([...tables, ...queried]);
}
