/** The keywords and functions of SQL and InfluxQL, and how names are quoted. */

import { identifier } from "../data/sql.js";

export type Language = "sql" | "influxql";

export const LANGUAGES: [Language, string][] = [["sql", "SQL"], ["influxql", "InfluxQL"]];
export const asLanguage = (text: unknown): Language => (text === "influxql" ? "influxql" : "sql");

const list = (text: string): string[] => text.split(/,\s+/);
const COMMON_KEYWORDS = "SELECT, FROM, WHERE, GROUP BY, ORDER BY, LIMIT, OFFSET, AS, AND, OR, ASC, DESC, DISTINCT, EXPLAIN";

export const KEYWORDS: Record<Language, string[]> = {
  sql: list(`${COMMON_KEYWORDS}, HAVING, QUALIFY, WITH, JOIN, LEFT JOIN, RIGHT JOIN, FULL JOIN, INNER JOIN, CROSS JOIN, ASOF JOIN, MATCH_CONDITION, ON, USING,
    UNION ALL, EXCEPT, INTERSECT, NOT, IN, IS NULL, IS NOT NULL, BETWEEN, LIKE, ILIKE, EXISTS, ANY, CASE, WHEN, THEN, ELSE, END, CAST, INTERVAL, AT TIME ZONE,
    OVER, PARTITION BY, ROWS, RANGE, PRECEDING, FOLLOWING, FILTER, SETTINGS, SHOW TABLES, DESCRIBE`),
  influxql: list(`${COMMON_KEYWORDS}, SLIMIT, SOFFSET, SHOW MEASUREMENTS, SHOW DATABASES, SHOW SERIES, SHOW FIELD KEYS, SHOW TAG KEYS, SHOW TAG VALUES, WITH KEY,
    SHOW RETENTION POLICIES, CREATE DATABASE, DROP MEASUREMENT, DELETE, ON`),
};

/** Each with its arguments. */
export const FUNCTIONS: Record<Language, string[]> = {
  sql: [
    "count(*)", "sum(x)", "avg(x)", "min(x)", "max(x)", "median(x)", "stddev(x)", "corr(x, y)", "approx_percentile_cont(x, 0.99)", "approx_distinct(x)",
    "first(x)", "last(x)", "arg_min(x, key)", "arg_max(x, key)", "vwap(price, size)",
    "time_weighted_avg(x)", "time_in_state(condition)", "increase(total)", "integral(x, time)", "last_before(x)",
    "now()", "date_bin(interval, time)", "date_trunc('hour', time)", "time_bucket(interval, time)", "time_bucket_gapfill(interval, time)", "extract(epoch FROM time)",
    "derivative(x) OVER (…)", "rate(total) OVER (…)", "moving_average(x, rows) OVER (…)", "ewma(x, weight) OVER (…)", "locf(x)", "interpolate(x)",
    "anomaly_score(x) OVER (…)", "forecast(x, 60) OVER (…)", "session(time, gap) OVER (…)", "hop(time, step, length)", "lag(x) OVER (…)", "lead(x) OVER (…)", "row_number() OVER (…)",
    "unnest(list)", "lookup(names, values, 'name')", "to_list(list)", "array_length(list)", "array_min(list)", "array_max(list)",
    "roll(quaternion)", "pitch(quaternion)", "yaw(quaternion)",
    "abs(x)", "round(x, digits)", "floor(x)", "ceil(x)", "sqrt(x)", "power(x, y)", "ln(x)", "degrees(x)", "isnan(x)", "coalesce(x, y)", "nullif(x, y)",
    "lower(text)", "upper(text)", "length(text)", "regexp_like(text, pattern)",
  ],
  influxql: [
    "count(x)", "sum(x)", "mean(x)", "median(x)", "mode(x)", "min(x)", "max(x)", "spread(x)", "stddev(x)", "first(x)", "last(x)", "percentile(x, 99)", "top(x, n)", "bottom(x, n)",
    "derivative(x, 1s)", "non_negative_derivative(x, 1s)", "difference(x)", "cumulative_sum(x)", "moving_average(x, n)", "integral(x, 1s)", "elapsed(x, 1s)",
    "now()", "time(1m)", "fill(previous)", "tz('Europe/Berlin')",
  ],
};

/** Further words that one of the languages does not take as a name. */
const RESERVED = `all alter analyze array begin both cardinality collate connect continuous current_date current_time current_timestamp current_user default destinations
  diagnostics duration every false fetch for format global grant grants groups inf insert into keys kill lateral leading minus name natural only open outer password
  policy position privileges queries query read replication resample returning revoke sample set shard shards some sort start stats struct subscription subscriptions table
  to top trailing trim true unnest user users view window write`;
const RESERVED_WORDS = new Set([...KEYWORDS.sql, ...KEYWORDS.influxql, RESERVED].flatMap((it) => it.toLowerCase().split(/\s+/)).filter((it) => it !== "time"));

export const isReserved = (word: string): boolean => RESERVED_WORDS.has(word.toLowerCase());

/** A name, in quotes if it needs them. */
export function quoteName(name: string, language: Language = "sql"): string {
  if (/^[a-z_][a-z0-9_]*$/.test(name) && !isReserved(name)) {
    return name;
  }
  return language === "sql" ? identifier(name) : `"${name.replace(/["\\]/g, "\\$&")}"`;
}
