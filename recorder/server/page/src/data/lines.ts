/** Queries numeric series, downsampled to a chart's width so that every minimum and maximum is kept. */

import { indexAt, type Range, SECOND } from "../base/time.js";
import { type Reading, ValuesBefore } from "./before.js";
import { type Column, type ColumnGroup, groupColumns } from "./fields.js";
import { byTags, type Rank, type Ranking, rankSeries } from "./ranking.js";
import { tableTitle } from "./schema.js";
import { MIN_RHYTHM_TIMES, mostlyRepeats, samplingInterval, type Shape } from "./shape.js";
import { aligned, bucket, finite, groupBy, hasTags, micros, numberOf, queryRows, type Row, rowsOf, stepFor, tagColumns, type Tags, tagsOfRow } from "./sql.js";

/** What a line or a lane of states shows. */
export interface SeriesId {
  table: string;
  /** The table's name for users. */
  title: string;
  field: string;
  /** All tags of the series. */
  tags: Tags;
}

/** The minimum and maximum of each bucket that has values. */
export interface Line extends SeriesId {
  unit: string;
  axis?: "left" | "right" | undefined;
  times: number[];
  lows: number[];
  highs: number[];
  last?: number | undefined;
  /** The time of `last`, if it is known more exactly than its bucket. */
  lastTime?: number | undefined;
  /** The last value from before the range. */
  before?: Reading | undefined;
  shape?: Shape | undefined;
  /** It is written when it changes, so each value holds until the next, and the last one until now. */
  holds?: boolean;
  /** If set, this is the band of so many series that have no line of their own. */
  others?: number;
}

export interface Lines {
  lines: Line[];
  /** The number of series, and of those that have a line. */
  total: number;
  shown: number;
  step: number;
  /** What a live update continues from. */
  state?: { rankings: Ranking[]; to: number; reloadAt: number };
}

export interface LineQuery {
  range: Range;
  /** The most buckets. */
  buckets: number;
  rank: Rank;
  /** Take each bucket's last value in place of its minimum and maximum. */
  isSampled?: boolean;
  /** Rank series by their last value, and leave out the band. */
  byLast?: boolean;
  /** Also read the values from before the range that still hold; with `byLast` also those that are stale. */
  looksBack?: boolean;
  /** Read these series in place of ranking them, and leave out the band. */
  rankings?: Ranking[];
  signal: AbortSignal;
}

/** More lines would be indistinguishable. */
export const MAX_LINES = 12;
/** The lines over a band. */
const RANKED_LINES = 6;
/** A live update reads this much again, for rows that arrive late. */
const LIVE_OVERLAP = 3 * SECOND;
/** A live chart ranks its series and reads its whole range again after this time, or after a multiple of the time that this took. */
const RELOAD_INTERVAL_MS = 15_000;
const RELOAD_PAUSE_FACTOR = 20;

export const NO_LINES: Lines = { lines: [], total: 0, shown: 0, step: 1 };

/** Queries some numeric columns. Given the `previous` result of a live chart, it reads only the newest rows. */
export async function queryLines(columns: Column[], query: LineQuery, previous?: Lines): Promise<Lines> {
  const step = stepFor(query.range, query.buckets);
  const range = aligned(query.range, step);
  const groups = groupColumns(columns);
  const state = previous?.state;
  if (state && previous.step === step && previous.lines.length > 0 && Date.now() < state.reloadAt && state.to > range.from) {
    const from = Math.max(range.from, Math.floor((state.to - LIVE_OVERLAP) / step) * step);
    const tail = await readGroups(groups, state.rankings, { ...query, range: { from, to: range.to } }, step, true);
    const lines = previous.lines.map((line, at) => spliced(line, tail[at], range.from, from, step));
    return { ...previous, lines, state: { ...state, to: query.range.to } };
  }
  const startedAt = Date.now();
  const before = query.looksBack && !query.rankings ? new ValuesBefore(range.from, query.byLast === true, query.signal) : undefined;
  const rankings = query.rankings ?? await Promise.all(groups.map((group) => choose(group, columns.length, { ...query, range }, before)));
  const lines = await readGroups(groups, rankings, { ...query, range }, step, false, before);
  const sum = (of: (ranking: Ranking) => number): number => rankings.reduce((all, it) => all + of(it), 0);
  const reloadAt = Date.now() + Math.max(RELOAD_INTERVAL_MS, RELOAD_PAUSE_FACTOR * (Date.now() - startedAt));
  return { lines, step, total: sum((it) => it.total), shown: sum((it) => it.series.length), state: { rankings, to: query.range.to, reloadAt } };
}

/** All series of a group if they fit, else the first by rank. Each field nominates series in turn. */
async function choose(group: ColumnGroup, allColumns: number, query: LineQuery, before: ValuesBefore | undefined): Promise<Ranking> {
  const { columns } = group;
  const [fit, ranked] = [MAX_LINES, RANKED_LINES].map((lines) => Math.max(1, Math.floor(lines / allColumns))) as [number, number];
  const rankings = await Promise.all(columns.map((column) => rankSeries(column, { ...query, limit: fit })));
  const inTurn = Array.from({ length: fit }, (_, at) => rankings.flatMap(({ series }) => series.slice(at, at + 1))).flat();
  const series = [...new Map(inTurn.map((tags) => [JSON.stringify(tags), tags])).values()];
  const total = Math.max(series.length, ...rankings.map((it) => it.total));
  if (total > fit) {
    return { total, series: series.slice(0, ranked) };
  }
  const absent = (await before?.absentSeries(group, series, fit - total)) ?? [];
  return { total: total + absent.length, series: [...series, ...absent].sort(byTags) };
}

/** The lines of all groups, in an order that depends on the rankings alone. */
async function readGroups(groups: ColumnGroup[], rankings: Ranking[], query: LineQuery, step: number, isTail: boolean, before?: ValuesBefore): Promise<Line[]> {
  const read = async (group: ColumnGroup, { series, total }: Ranking): Promise<Line[]> => {
    if (series.length === 0) {
      return [];
    }
    const chosen = `(${series.map((tags) => `(${hasTags(group.table, tags)})`).join(" OR ")})`;
    const others = total - series.length;
    const condition = others > 0 ? chosen : "true";
    const hasLast = isTail || query.isSampled === true;
    const [rows, lastRows, band] = await Promise.all([
      readBuckets(group, query, step, condition, { bySeries: true, hasLast }),
      // `last` would keep rollups and block statistics from serving the buckets.
      hasLast ? [] : readLast(group, query, condition),
      others > 0 && !query.isSampled && !query.byLast && !query.rankings ? readBuckets(group, query, step, `${chosen} IS NOT TRUE`, { bySeries: false, hasLast: false }) : undefined,
    ]);
    const bySeries = Map.groupBy([...rows, ...lastRows], (row) => JSON.stringify(tagsOfRow(group.table, row)));
    const own = async (column: Column, at: number, tags: Tags): Promise<Line> => {
      const line = shaped(toLine(column, at, tags, bySeries.get(JSON.stringify(tags)) ?? [], query.isSampled === true), step);
      return line.holds ? continuing(line, await before?.of(column, tags), step) : line;
    };
    return Promise.all(group.columns.flatMap((column, at) => [
      ...series.map((tags) => own(column, at, tags)),
      ...(band ? [Promise.resolve({ ...toLine(column, at, {}, band, false), others })] : []),
    ]));
  };
  return (await Promise.all(groups.map((group, at) => read(group, rankings[at] ?? { series: [], total: 0 })))).flat();
}

async function readBuckets(group: ColumnGroup, query: LineQuery, step: number, condition: string, { bySeries, hasLast }: { bySeries: boolean; hasLast: boolean }): Promise<Row[]> {
  const { table, tags, columns } = group;
  const series = bySeries ? tagColumns(table) : { columns: [], keys: [] };
  const read = (wrap: (sql: string) => string): Promise<Row[]> => {
    const values = columns.flatMap(({ sql }, at) => ["min", "max", ...(hasLast ? ["last"] : [])].map((name) => `${name}(${wrap(sql)}) AS _${name}${String(at)}`));
    const selected = [`${micros(bucket(step))} AS _time`, ...series.columns, ...values];
    return queryRows(`SELECT ${selected.join(", ")} ${rowsOf(table, tags, query.range, condition)} ${groupBy([bucket(step), ...series.keys])} ORDER BY _time`, query.signal);
  };
  const rows = await read((sql) => sql);
  // NaN or an infinity, null in JSON, hides a bucket's real minimum or maximum. Skipping them is slower.
  const hidesValues = rows.some((row) => columns.some((_, at) => (row[`_min${String(at)}`] === null) !== (row[`_max${String(at)}`] === null)));
  return hidesValues ? read(finite) : rows;
}

function readLast({ table, tags, columns }: ColumnGroup, { range, byLast, signal }: LineQuery, condition: string): Promise<Row[]> {
  const series = tagColumns(table);
  const lastTime = (sql: string): string => micros(`max(time) FILTER (WHERE ${sql} IS NOT NULL)`);
  const values = columns.flatMap(({ sql }, at) => [`last(${sql}) AS _last${String(at)}`, ...(byLast ? [`${lastTime(sql)} AS _lastTime${String(at)}`] : [])]);
  return queryRows(`SELECT ${[...series.columns, ...values].join(", ")} ${rowsOf(table, tags, range, condition)} ${groupBy(series.keys)}`, signal);
}

export function seriesId({ table, ref }: Column, tags: Tags): SeriesId {
  return { table: table.name, title: tableTitle(table), field: ref.field, tags };
}

function toLine(column: Column, at: number, tags: Tags, rows: Row[], isSampled: boolean): Line {
  const line: Line = { ...seriesId(column, tags), unit: column.unit, axis: column.ref.axis, times: [], lows: [], highs: [] };
  line.shape = column.type === "integer" || column.type === "boolean" ? "steps" : undefined;
  const [min, max, last] = ["min", "max", "last"].map((name) => `_${name}${String(at)}`) as [string, string, string];
  for (const row of rows) {
    const [low, high] = [numberOf(row[isSampled ? last : min]), numberOf(row[isSampled ? last : max])];
    if (low !== undefined && high !== undefined) {
      line.times.push(Number(row["_time"]));
      line.lows.push(low);
      line.highs.push(high);
    }
    line.last = numberOf(row[last]) ?? line.last;
    line.lastTime = numberOf(row[`_lastTime${String(at)}`]) ?? line.lastTime;
  }
  return line;
}

function shaped(line: Line, step: number): Line {
  return { ...line, holds: samplingInterval(line.times, step) === undefined };
}

/** A range may be too short to show that a series is sampled. Its values from before then tell. */
function continuing(line: Line, before: Reading | undefined, step: number): Line {
  const isSampled = samplingInterval([...(before?.history ?? []), ...line.times], step) !== undefined;
  const isZoomedIn = isSampled && line.times.length > 0 && line.times.length < MIN_RHYTHM_TIMES;
  return isZoomedIn ? { ...line, holds: false } : { ...line, before };
}

export function shapeOf({ shape, holds, highs }: Line): Shape {
  return shape ?? (holds === true || mostlyRepeats(highs) ? "steps" : "line");
}

export const hasValues = ({ times, before }: Line): boolean => times.length > 0 || before !== undefined;

/** The buckets of `line` from `from` to `cut`, followed by those of `tail`. */
function spliced(line: Line, tail: Line | undefined, from: number, cut: number, step: number): Line {
  const [first, end] = [indexAt(line.times, from - 1) + 1, indexAt(line.times, cut - 1) + 1];
  const join = (key: "times" | "lows" | "highs"): number[] => line[key].slice(first, end).concat(tail?.[key] ?? []);
  const times = join("times");
  // The value that leaves the range goes on to hold.
  const [time, value] = [line.times[first - 1], first === line.times.length ? line.last : line.highs[first - 1]];
  const before = line.holds && time !== undefined && value !== undefined ? { time, value } : line.before;
  const moved = { ...line, times, lows: join("lows"), highs: join("highs"), before, last: times.length > 0 ? (tail?.last ?? line.last) : undefined };
  // A sampled series does not begin to hold because its last values leave the range.
  return line.holds ? shaped(moved, step) : moved;
}

/** The least and greatest value of some lines; infinite if they have none. */
export function valueRange(lines: Line[]): [number, number] {
  let [min, max] = [Infinity, -Infinity];
  for (const { lows, highs, before } of lines) {
    min = lows.reduce((a, b) => Math.min(a, b), Math.min(min, before?.value ?? min));
    max = highs.reduce((a, b) => Math.max(a, b), Math.max(max, before?.value ?? max));
  }
  return [min, max];
}

/** The label of each series, without the parts that all share. */
export function seriesLabels(all: (SeriesId & { others?: number })[]): string[] {
  const own = all.filter(({ others }) => others === undefined);
  const differs = (of: (it: SeriesId) => string | undefined): boolean => own.some((it) => of(it) !== of(own[0] ?? it));
  const [tables, fields] = [differs((it) => it.table), differs((it) => it.field)];
  const tags = [...new Set(own.flatMap((it) => Object.keys(it.tags)))].filter((tag) => new Set(own.map((it) => it.tags[tag]).filter((it) => it !== undefined)).size > 1);
  const hasBand = own.length < all.length;
  return all.map((it) => {
    const series = it.others === undefined ? (hasBand && tags.length === 0 ? Object.values(it.tags) : tags.map((tag) => it.tags[tag] ?? "")) : [`${it.others.toLocaleString("en-US")} others`];
    return [tables ? it.title : "", fields ? it.field : "", ...series].filter(Boolean).join(" ") || it.field;
  });
}
