/** How many rows the listed topics and tables have over time, counted in SQL. */

import { type Range, SECOND } from "../base/time.js";
import { extent, type Table, withoutReviews } from "../data/schema.js";
import { aligned, bucket, micros, numberOf, queryRows, type Row, rowsOf, stepFor } from "../data/sql.js";
import { type Buckets, bucketStarts, HISTORY_BUCKETS, HISTORY_STEP, historyRange } from "./counters.js";

/** Only so many topics and tables are listed, since each costs a scan. */
const MAX_LISTED_TABLES = 24;
/** Clients send rows in batches, Telegraf every 10 s. This much is counted again each time, and a table's rate is its mean over it. */
const LATE_ROWS = 20 * SECOND;
/** Larger tables are not counted over their whole time. */
const MAX_COUNTED_ROWS = 50e6;

/** The tables to list. If they are too many, those with recent rows go first. */
export function listedTables(tables: Table[]): Table[] {
  const { from } = historyRange();
  const age = ({ to }: Table): number => (to === undefined ? 1 : to >= from ? 0 : 2);
  const chosen = new Set(tables.toSorted((a, b) => age(a) - age(b)).slice(0, MAX_LISTED_TABLES));
  return tables.filter((it) => chosen.has(it));
}

function queryUnion(parts: string[], signal: AbortSignal): Promise<Row[]> {
  return parts.length > 0 ? queryRows(parts.join(" UNION ALL "), signal) : Promise.resolve([]);
}

/** The rows per second of each table in each bucket of its range, in one query. */
async function countRows(wanted: [Table, Range][], step: number, signal: AbortSignal): Promise<Map<string, Buckets>> {
  const parts = wanted.map(([table, range], at) => `SELECT ${String(at)} AS _at, ${micros("_b")} AS _start, _n FROM (SELECT ${bucket(step)} AS _b, count(*) AS _n ${rowsOf(table, {}, range)} GROUP BY 1)`);
  const rows = await queryUnion(parts, signal);
  const all = wanted.map(([{ name }, range]) => [name, new Map(bucketStarts(range, step).map((start) => [start, 0]))] as const);
  rows.forEach((row) => all[Number(row["_at"])]?.[1].set(Number(row["_start"]), (Number(row["_n"]) * SECOND) / step));
  return new Map(all);
}

/** The rates of the last minutes. */
export class RecentRows {
  private all = new Map<string, Buckets>();

  /** Counts what is new. A table that `hasCounter` is counted only once, for the time before its counter was first read. */
  async update(tables: Table[], hasCounter: (table: Table) => boolean, signal: AbortSignal): Promise<void> {
    const { from, to } = historyRange();
    const wanted = tables.flatMap((table): [Table, Range][] => {
      const known = this.all.get(table.name);
      const isDone = known ? hasCounter(table) : (table.to ?? Infinity) < from;
      return isDone ? [] : [[table, { from: Math.max(from, Math.max(...(known?.keys() ?? [])) - LATE_ROWS), to }]];
    });
    const found = await countRows(wanted, HISTORY_STEP, signal);
    this.all = new Map(tables.flatMap(({ name }) => {
      const buckets = [...(this.all.get(name) ?? []), ...(found.get(name) ?? [])].filter(([start]) => start >= from);
      return buckets.length > 0 ? [[name, new Map(buckets)]] : [];
    }));
  }

  of(table: Table): Buckets | undefined {
    return this.all.get(table.name);
  }

  rate(table: Table): number | undefined {
    const last = [...(this.of(table)?.values() ?? [])].slice(-LATE_ROWS / HISTORY_STEP);
    return last.length > 0 ? last.reduce((a, b) => a + b) / last.length : undefined;
  }

  hasAny(table: Table): boolean {
    return [...(this.of(table)?.values() ?? [])].some((rate) => rate > 0);
  }

  /** The rates of some tables together. */
  sum(tables: Table[]): Buckets {
    const sums: Buckets = new Map();
    for (const [start, rate] of tables.flatMap((it) => [...(this.of(it) ?? [])])) {
      sums.set(start, (sums.get(start) ?? 0) + rate);
    }
    return sums;
  }
}

/** The tables with their size and range, which the schema lacks for some. */
async function withExtents(tables: Table[], signal: AbortSignal): Promise<Table[]> {
  const columns = `count(*) AS _rows, ${micros("min(time)")} AS _from, ${micros("max(time)")} AS _to`;
  const parts = tables.flatMap(({ sql, rows, from }, at) => (rows === undefined || (rows > 0 && from === undefined) ? [`SELECT ${String(at)} AS _at, ${columns} FROM ${sql}`] : []));
  const found = await queryUnion(parts, signal);
  return tables.map((table, at) => {
    const row = found.find((it) => it["_at"] === at);
    return row ? { ...table, rows: numberOf(row["_rows"]), from: numberOf(row["_from"]), to: numberOf(row["_to"]) } : table;
  });
}

/** The size of the tables of a recording, and their rates over its whole time. */
export class AllRows {
  private all = new Map<string, Buckets>();
  private completed = new Map<string, Table>();
  private counted = "";

  /** Counts again only if the schema has changed. */
  async update(listed: Table[], signal: AbortSignal): Promise<void> {
    const key = JSON.stringify(listed.map(({ name, rows, from, to }) => [name, rows, from, to]));
    if (key === this.counted) {
      return;
    }
    const tables = await withExtents(listed, signal);
    this.completed = new Map(tables.map((it) => [it.name, it]));
    const range = extent(withoutReviews(tables));
    const step = range ? stepFor(range, HISTORY_BUCKETS) : SECOND;
    const small = tables.filter(({ rows = 0 }) => rows <= MAX_COUNTED_ROWS);
    this.all = await countRows(range ? small.map((it) => [it, aligned(range, step)]) : [], step, signal);
    this.counted = key;
  }

  /** A table with what has been counted of it. */
  complete(table: Table): Table {
    return this.completed.get(table.name) ?? table;
  }

  of(table: Table): number[] {
    return [...(this.all.get(table.name)?.values() ?? [])];
  }
}
