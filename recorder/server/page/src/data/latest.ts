/** The latest row of a table at a time. */

import { sql } from "../base/server.js";
import type { Table } from "./schema.js";
import { type Row, rowsOf, type Tags } from "./sql.js";

/** The last row that is neither after `time` nor before `earliest`. */
export async function latestRow(table: Table, tags: Tags, columns: string[], time: number, signal: AbortSignal, earliest = -Infinity): Promise<Row | undefined> {
  const [row] = await sql(`SELECT ${["time", ...columns].join(", ")} ${rowsOf(table, tags, { from: earliest, to: time + 1 })} ORDER BY time DESC LIMIT 1`, signal);
  return row;
}
