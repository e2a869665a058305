/** A cache of the topics and tables of all databases, with their tags and fields. */

import { getJson } from "../base/server.js";
import type { Range } from "../base/time.js";

export interface Field {
  name: string;
  type: "float" | "decimal" | "integer" | "boolean" | "string" | "bytes" | "time" | "list" | "other";
  unit?: string;
}

export interface Table {
  name: string;
  /** The quoted name for SQL. */
  sql: string;
  kind: "table" | "topic";
  /** A topic's type. */
  type?: string;
  /** A topic's name in ROS 2. */
  alias?: string;
  rows?: number;
  from?: number;
  to?: number;
  /** The columns that identify a series. */
  tags: string[];
  /** The tags that identify a machine, unless those are all of them. */
  machine?: string[];
  /** What detectors call the writers whose collection points change with each start. */
  lasting_points?: string[];
  fields: Field[];
}

/** The tags by which charts and rules tell machines apart. A new version or process goes on in the same line. */
export const machineTags = (table: Table): string[] => table.machine ?? table.tags;

export interface TagValue {
  table: string;
  tag: string;
  value: string;
}

/** What detectors, simulators and ROS 2 report about themselves. It is listed last. */
const EVENT_TABLE = /^(alert|anomaly|truth|incident(_.*)?|health|steps?|rt\/parameter_events|ros_discovery_info)$/;
/** The name is qualified if a topic has the short one. */
const REVIEW_TABLE = /^(tidewire\.(.+\.)?)?incident_review$/;
const MAX_AGE_MS = 30_000;
/** How old the cache may be when it lacks what is asked for. */
export const MAX_AGE_ON_MISS_MS = 1000;

let cache: { at: number; tables: Promise<Table[]> } | undefined;

export const isEventTable = (table: Table): boolean => EVENT_TABLE.test(table.name);

/** The name that users know. */
export const tableTitle = (table: Table): string => table.alias ?? table.name;

/** All topics and tables by name, as they were at most `maxAgeMs` ago. */
export function allTables(maxAgeMs = MAX_AGE_MS): Promise<Table[]> {
  if (!cache || performance.now() - cache.at > maxAgeMs) {
    const order = (a: Table, b: Table): number => Number(isEventTable(a)) - Number(isEventTable(b)) || tableTitle(a).localeCompare(tableTitle(b));
    const entry = { at: Infinity, tables: getJson<{ tables: Table[] }>("api/v1/schema").then(({ tables }) => tables.sort(order)) };
    entry.tables.then(() => { entry.at = performance.now(); }, () => { entry.at = -Infinity; });
    cache = entry;
  }
  return cache.tables;
}

/** Forgets the cache, as after a change of the token. */
export function forgetTables(): void {
  cache = undefined;
}

/** Looks up a table by its name or alias, and asks the server again unless the cached one `isCurrent`. */
export async function findTable(name: string, isCurrent: (table: Table) => boolean = () => true): Promise<Table | undefined> {
  const among = (all: Table[]): Table | undefined => all.find((it) => it.name === name) ?? all.find((it) => it.alias === name);
  const cached = among(await allTables());
  return cached && isCurrent(cached) ? cached : among(await allTables(MAX_AGE_ON_MISS_MS));
}

export async function requireTable(name: string, isCurrent?: (table: Table) => boolean): Promise<Table> {
  const table = await findTable(name, isCurrent);
  if (!table) {
    throw new Error(`There is no topic or table ${name}`);
  }
  return table;
}

/** A review has the time at which a person wrote it, so reviews count towards a time range only if there is nothing else. */
export function withoutReviews(tables: Table[]): Table[] {
  const data = tables.filter(({ kind, name }) => kind !== "table" || !REVIEW_TABLE.test(name));
  return data.length > 0 ? data : tables;
}

/** The time range in which some tables have data, as far as the schema knows it. */
export function extent(tables: { from?: number | undefined; to?: number | undefined }[]): Range | undefined {
  const from = tables.reduce((min, it) => Math.min(min, it.from ?? Infinity), Infinity);
  const to = tables.reduce((max, it) => Math.max(max, it.to ?? -Infinity), -Infinity);
  // A single data point has no width.
  const margin = to - from <= 1 ? 1e6 : 0;
  return from <= to ? { from: from - margin, to: to + margin + 1 } : undefined;
}

/** The tag values that contain `search`. */
export async function tagValues(filter: { search?: string; table?: string; tag?: string; limit: number }, signal: AbortSignal): Promise<TagValue[]> {
  return (await getJson<{ values: TagValue[] }>("api/v1/schema/tags", filter, signal)).values;
}
