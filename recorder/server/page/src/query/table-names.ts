/** What follows `FROM` for a table. InfluxQL names its database and retention policy apart: `telegraf..cpu`, `telegraf.week.cpu`. */

import { influxRows } from "../base/server.js";
import type { Table } from "../data/schema.js";
import { identifier } from "../data/sql.js";
import { type Language, quoteName } from "./dialect.js";

const MAX_DATABASES = 1000;

/** The start of tables' names in SQL, and the same in InfluxQL, longest first. They are kept as long as their list of tables. */
const prefixes = new WeakMap<Table[], Promise<[string, string][]>>();

const quote = (name: string): string => quoteName(name, "influxql");

async function queryPrefixes(tables: Table[]): Promise<[string, string][]> {
  const names = async (statement: string): Promise<string[]> => (await influxRows(statement, MAX_DATABASES, false)).flatMap(({ values }) => values.map(([name]) => String(name)));
  const databases = (await names("SHOW DATABASES")).filter((it) => tables.some(({ name }) => name.startsWith(`${it}.`)));
  const all = await Promise.all(databases.map(async (it): Promise<[string, string][]> => [
    [`${it}.`, `${quote(it)}..`],
    ...(await names(`SHOW RETENTION POLICIES ON ${quote(it)}`)).map((policy): [string, string] => [`${it}.${policy}.`, `${quote(it)}.${quote(policy)}.`]),
  ]));
  return all.flat().sort(([a], [b]) => b.length - a.length);
}

/** A ROS 2 topic goes by its alias. */
export function sqlName({ name, alias, sql }: Table): string {
  return sql === identifier(name) ? quoteName(alias ?? name) : sql;
}

/** Returns the function that names each of `tables` in a language. */
export async function tableNames(tables: Table[], language: Language): Promise<(table: Table) => string> {
  if (language === "sql") {
    return sqlName;
  }
  const isQualified = ({ kind, name }: Table): boolean => kind === "table" && name.includes(".");
  const pending = prefixes.get(tables) ?? (tables.some(isQualified) ? queryPrefixes(tables).catch(() => []) : Promise.resolve([]));
  prefixes.set(tables, pending);
  const known = await pending;
  return (table) => {
    const [inSql, inInfluxQl] = known.find(([start]) => isQualified(table) && table.name.startsWith(start)) ?? ["", ""];
    return inInfluxQl + quote(table.name.slice(inSql.length));
  };
}
