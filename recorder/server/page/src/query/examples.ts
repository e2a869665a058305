/** Example queries on this server's own tables. */

import { button, el } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { isoTime, now, SECOND } from "../base/time.js";
import { isNumeric, METADATA } from "../data/fields.js";
import { isEventTable, type Table, tableTitle } from "../data/schema.js";
import { stepFor } from "../data/sql.js";
import { quoteName } from "./dialect.js";
import type { Query } from "./rows.js";
import { sqlName } from "./table-names.js";

export interface Example extends Query {
  title: string;
}

/** Examples read at most this much of a table's time. */
const MAX_SPAN = 3600 * SECOND;
const BUCKETS = 200;

/** The field that best stands for a table. */
function measured({ fields }: Table): string | undefined {
  const numbers = fields.filter((it) => isNumeric(it) && !METADATA.test(it.name));
  return (numbers.find(({ type }) => type === "float") ?? numbers[0])?.name;
}

export const newestRows = (table: Table): Query => ({ language: "sql", text: `SELECT *\nFROM ${sqlName(table)}\nORDER BY time DESC\nLIMIT 100` });

/** The condition for a table's last hour in both languages, and a bucket's length in seconds. */
function lastHour({ from, to }: Table): { sql: string; influxql: string; seconds: number } {
  const seconds = Math.max(1, stepFor({ from: 0, to: Math.min(MAX_SPAN, (to ?? Infinity) - (from ?? 0)) }, BUCKETS) / SECOND);
  if (to === undefined || Math.abs(now() - to) < MAX_SPAN / 60) {
    return { sql: "time > now() - INTERVAL '1 hour'", influxql: "time > now() - 1h", seconds };
  }
  const second = (time: number): string => `'${isoTime(time).slice(0, 19)}Z'`;
  const start = second(Math.max(from ?? -Infinity, to - MAX_SPAN));
  return { sql: `time >= ${start}`, influxql: `time >= ${start} AND time < ${second(to + SECOND)}`, seconds };
}

export function examples(tables: Table[], influxName: (table: Table) => string): Example[] {
  const example = (title: string, ...lines: string[]): Example => ({ title, language: "sql", text: lines.filter(Boolean).join("\n") });
  const listing = example("All topics and tables", "SHOW TABLES");
  const [table, ...others] = tables.filter((it) => !isEventTable(it) && measured(it) !== undefined).sort((a, b) => (b.rows ?? 0) - (a.rows ?? 0));
  if (!table) {
    return [...tables.slice(0, 1).map((it) => ({ title: `The newest rows of ${tableTitle(it)}`, ...newestRows(it) })), listing];
  }
  const field = measured(table) ?? "";
  const [from, x, tags] = [`FROM ${sqlName(table)}`, quoteName(field), table.tags.map((it) => quoteName(it))];
  const { sql: recent, influxql, seconds } = lastHour(table);
  // A table may have thousands of series, and a topic seldom has many collection points.
  const groups = table.kind === "topic" ? table.tags.slice(0, 1) : [];
  const tag = groups.map((it) => quoteName(it));
  const list = (...parts: string[]): string => parts.join(", ");
  const bin = `date_bin(INTERVAL '${String(seconds)} second${seconds === 1 ? "" : "s"}', time) AS time`;
  const series = `OVER (${tags.length > 0 ? `PARTITION BY ${list(...tags)} ` : ""}ORDER BY time)`;
  const other = others.find((it) => it.tags.join() === table.tags.join());
  const join = (second: Table): Example => example(
    `${tableTitle(table)} beside ${tableTitle(second)}, joined by time`,
    `SELECT ${list("a.time", ...tags.map((it) => `a.${it}`), `a.${x}`, `b.${quoteName(measured(second) ?? "")}${measured(second) === field ? " AS other" : ""}`)}`,
    `${from} a`,
    `ASOF JOIN ${sqlName(second)} b MATCH_CONDITION (a.time >= b.time)${tags.length > 0 ? ` ON ${tags.map((it) => `a.${it} = b.${it}`).join(" AND ")}` : ""}`,
    `WHERE a.${recent}`,
    "LIMIT 1000",
  );
  const influxGroups = list(`time(${String(seconds)}s)`, ...groups.map((it) => quoteName(it, "influxql")));
  return [
    { title: `The newest rows of ${tableTitle(table)}`, ...newestRows(table) },
    example(`The mean of ${field} every ${formatDuration(seconds)}`, `SELECT ${list(bin, ...tag, `avg(${x}) AS mean`)}`, from, `WHERE ${recent}`, `GROUP BY ${list("1", ...tag)}`, "ORDER BY 1"),
    example(
      tags.length > 0 ? `The series with the highest ${field}` : `Statistics of ${field}`,
      `SELECT ${list(...tags, `max(${x}) AS highest`, `avg(${x}) AS mean`, `last(${x}) AS latest`, "count(*) AS samples")}`,
      from,
      `WHERE ${recent}`,
      tags.length > 0 ? `GROUP BY ${list(...tags)}\nORDER BY highest DESC\nLIMIT 10` : "",
    ),
    example(`How fast ${field} changes`, `SELECT ${list("time", ...tags, `derivative(${x}) ${series} AS per_second`)}`, from, `WHERE ${recent}`, "LIMIT 1000"),
    ...(other ? [join(other)] : []),
    {
      title: `The mean of ${field} in InfluxQL`,
      language: "influxql",
      text: `SELECT mean(${quoteName(field, "influxql")})\nFROM ${influxName(table)}\nWHERE ${influxql}\nGROUP BY ${influxGroups} fill(none)`,
    },
    example(`The columns of ${tableTitle(table)}`, `DESCRIBE ${sqlName(table)}`),
    listing,
  ];
}

export function exampleList(all: Example[], onChoose: (query: Query) => void): HTMLElement {
  const item = (it: Example): HTMLElement => el("li", {}, button(el("span", {}, el("strong", {}, it.title), el("code", {}, it.text)), () => { onChoose(it); }));
  return el("ul", { class: "queries examples" }, ...all.map(item));
}
