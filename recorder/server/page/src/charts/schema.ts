/** A cache of the topics and tables of all databases, with their fields and types. */

import { influx, quoteIdentifier, serverNow } from "../server.js";

/** Field names with their InfluxQL types: `float`, `integer`, `unsigned`, `boolean` or `string`. */
export type Fields = Map<string, string>;

/** The output of detectors and simulators, which is listed last. */
const EVENT_TOPICS = ["alert", "anomaly", "truth"];

/** The default database, which holds the topics. Its tables have unqualified names. */
const DATABASE = "tidewire";
/** The prefix of the retention policies that hold rollups. Their tables are not listed. */
const ROLLUP = "rollup_";

let schema = new Map<string, Fields>();
/** The InfluxQL name of each table, qualified if it is outside the default database. */
const sources = new Map<string, string>();
/** When they were listed, in seconds since 1970. */
let listedAt = 0;

/** A database with one of its retention policies. */
interface Namespace {
  /** InfluxQL name prefixes: `policy` is fully qualified, `source` omits the defaults. */
  policy: string;
  source: string;
  /** The name prefix in SQL and in the dashboard. */
  title: string;
}

async function namespaces(signal?: AbortSignal): Promise<Namespace[]> {
  const [[databases] = []] = await influx("SHOW DATABASES", signal);
  const names = (databases?.values ?? []).map((row) => String(row[0]));
  const policies = await influx(names.map((database) => `SHOW RETENTION POLICIES ON ${quoteIdentifier(database)}`).join("; "), signal);
  return names.flatMap((database, at) =>
    (policies[at]?.[0]?.values ?? []).flatMap((row): Namespace[] => {
      const [own, isDefault] = [String(row[0]), row.at(-1) === true];
      const policy = `${quoteIdentifier(database)}.${quoteIdentifier(own)}.`;
      if (own.startsWith(ROLLUP)) {
        return [];
      }
      if (!isDefault) {
        return [{ policy, source: policy, title: `${database}.${own}.` }];
      }
      return [database === DATABASE ? { policy, source: "", title: "" } : { policy, source: `${quoteIdentifier(database)}..`, title: `${database}.` }];
    }),
  );
}

/** All topics and tables with their fields, numeric fields first. */
export async function allFields(signal?: AbortSignal): Promise<Map<string, Fields>> {
  const startedAt = serverNow() / 1000;
  const all = await namespaces(signal);
  const results = await influx(all.map(({ policy }) => `SHOW FIELD KEYS FROM ${policy}/./`).join("; "), signal);
  const sortsLast = (table: string): number => Number(EVENT_TOPICS.includes(table));
  const isDiscrete = (type: string): number => Number(type === "string" || type === "boolean");
  const found = all.flatMap(({ source, title }, at) =>
    (results[at] ?? []).map((series) => ({ ...series, table: title + series.name, source: source + quoteIdentifier(series.name) })),
  );
  // A topic's name may collide with the qualified name of another database's table.
  found.sort((a, b) => sortsLast(a.table) - sortsLast(b.table) || Number(b.source === quoteIdentifier(b.table)) - Number(a.source === quoteIdentifier(a.table)));
  schema = new Map();
  for (const { table, source, values } of found.filter(({ table }) => !schema.has(table))) {
    const fields = values.map((row): [string, string] => [String(row[0]), String(row[1])]);
    schema.set(table, new Map(fields.sort((a, b) => isDiscrete(a[1]) - isDiscrete(b[1]))));
    sources.set(table, source);
  }
  listedAt = startedAt;
  return schema;
}

/** The quoted InfluxQL name of a topic or table. */
export async function source(table: string, signal?: AbortSignal): Promise<string> {
  // Its name may begin with that of a database.
  if (!sources.has(table) && table.includes(".")) {
    await allFields(signal);
    sources.set(table, sources.get(table) ?? quoteIdentifier(table));
  }
  return sources.get(table) ?? quoteIdentifier(table);
}

/** Whether a topic or table exists; `undefined` if it is unknown and the cache is older than `since`. */
export function exists(table: string, since: number): boolean | undefined {
  return (schema.get(table)?.size ?? 0) > 0 || (listedAt > since ? false : undefined);
}

/** The type of a field; `undefined` if there is no such field. */
export async function fieldType(table: string, field: string, signal?: AbortSignal): Promise<string | undefined> {
  const before = schema.get(table)?.get(field);
  if (before !== undefined) {
    return before;
  }
  // It may be new.
  const [all = []] = await influx(`SHOW FIELD KEYS FROM ${await source(table, signal)}`, signal);
  const fields = all.flatMap((it) => it.values).map((row): [string, string] => [String(row[0]), String(row[1])]);
  schema.set(table, new Map([...(schema.get(table) ?? []), ...fields]));
  return schema.get(table)?.get(field);
}
