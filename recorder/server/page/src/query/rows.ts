/** Runs a query in either language and returns its rows. */

import { influxRows, sql } from "../server.js";

export type Language = "sql" | "influxql";

export interface Rows {
  columns: string[];
  rows: unknown[][];
}

/** The first rows of a result. Only a query that the user submits may modify data. */
export async function runQuery(language: Language, q: string, maxRows: number, isUserAction: boolean, signal: AbortSignal): Promise<Rows> {
  return language === "sql" ? sqlRows(await sql(q, signal, maxRows, isUserAction)) : influxTable(q, maxRows, isUserAction, signal);
}

function sqlRows(rows: Record<string, unknown>[]): Rows {
  const columns = Object.keys(rows[0] ?? {});
  return { columns, rows: rows.map((row) => columns.map((column) => row[column])) };
}

/** All series as one table, with their tags as columns. */
async function influxTable(q: string, maxRows: number, isUserAction: boolean, signal: AbortSignal): Promise<Rows> {
  const all = await influxRows(q, maxRows, isUserAction, signal);
  const tags = [...new Set(all.flatMap((it) => Object.keys(it.tags ?? {})))];
  const columns = [...new Set(all.flatMap((it) => it.columns))];
  const rows = all.flatMap((it) =>
    it.values.map((row) => [...tags.map((tag) => it.tags?.[tag]), ...columns.map((column) => row[it.columns.indexOf(column)])]),
  );
  return { columns: [...tags, ...columns], rows };
}
