/** Runs a query in either language. */

import { influxRows, type Series, sql } from "../base/server.js";
import { asColumns, type Rows } from "../data/sql.js";
import type { Language } from "./dialect.js";

export interface Query {
  language: Language;
  text: string;
}

export interface Result extends Rows {
  /** The server's warnings. */
  notes: string[];
}

/** Rows that are fetched and charted. Downloads are not limited. */
export const MAX_RESULT_ROWS = 20_000;

/** The first rows of a result. Only a query that the user submits may modify data. */
export async function runQuery({ language, text }: Query, isUserAction: boolean, signal: AbortSignal): Promise<Result> {
  const notes = new Set<string>();
  const onNote = (note: string): void => { notes.add(note); };
  const rows = language === "sql"
    ? asColumns(await sql(text, signal, MAX_RESULT_ROWS, isUserAction, onNote))
    : joined(await influxRows(text, MAX_RESULT_ROWS, isUserAction, signal, onNote));
  return { ...rows, notes: [...notes] };
}

/** All series as one table, with their tags as columns. */
function joined(all: Series[]): Rows {
  const tags = [...new Set(all.flatMap((it) => Object.keys(it.tags ?? {})))];
  const columns = [...new Set(all.flatMap((it) => it.columns))];
  const rows = all.flatMap((it) =>
    it.values.map((row) => [...tags.map((tag) => it.tags?.[tag]), ...columns.map((column) => row[it.columns.indexOf(column)])]),
  );
  return { columns: [...tags, ...columns], rows: rows.slice(0, MAX_RESULT_ROWS) };
}
