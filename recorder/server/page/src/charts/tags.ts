/** The tags of topics and tables. */

import { influx, quoteIdentifier, quoteString } from "../server.js";
import { source } from "./schema.js";
import type { Range } from "./view.js";

const MAX_TAG_VALUES = 1000;

/** The WHERE clause for a time range and tag filters. */
export function where(range: Range | undefined, tags: Record<string, string>): string {
  const all = [
    ...(range ? [`time >= ${String(Math.floor(range.from))}u`, `time <= ${String(Math.ceil(range.to))}u`] : []),
    ...Object.entries(tags).map(([key, value]) => `${quoteIdentifier(key)} = ${quoteString(value)}`),
  ];
  return all.length > 0 ? ` WHERE ${all.join(" AND ")}` : "";
}

/** Each tag of a table with its values. */
export async function tagValues(table: string, range: Range | undefined, tags: Record<string, string>, signal: AbortSignal): Promise<Map<string, string[]>> {
  const from = await source(table, signal);
  const [found = []] = await influx(`SHOW TAG KEYS FROM ${from}`, signal);
  const keys = found.flatMap((series) => series.values).map(([key]) => String(key));
  const statement = (key: string): string =>
    `SHOW TAG VALUES FROM ${from} WITH KEY = ${quoteIdentifier(key)}${where(range, tags)} LIMIT ${String(MAX_TAG_VALUES)}`;
  const results = keys.length > 0 ? await influx(keys.map(statement).join("; "), signal) : [];
  return new Map(keys.map((key, at) => [key, (results[at] ?? []).flatMap((series) => series.values).map((row) => String(row[1]))]));
}
