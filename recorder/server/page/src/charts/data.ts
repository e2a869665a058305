/** Queries chart data, downsampled to the chart's width so that every minimum and maximum is kept. */

import { influx, quoteIdentifier, type Series } from "../server.js";
import { fieldType, source } from "./schema.js";
import { where } from "./tags.js";
import type { FieldRef, Range } from "./view.js";

/** A series of values. Times are seconds since 1970, ascending. */
export interface Line {
  pick: FieldRef;
  /** All tags of the series. */
  tags: Record<string, string>;
  times: number[];
  values: number[];
  /** The distinct values of a discrete field. `values` then holds indexes into this list. */
  words?: string[];
  /** Microseconds per pixel. */
  step?: number;
}

export interface ChartData {
  lines: Line[];
  /** Whether there are further series. */
  more: boolean;
}

/** The limit on lines in a chart and on distinct values in a line. More would be indistinguishable. */
export const MAX_SERIES = 12;

/** Queries the fields of a chart for a width in pixels. */
export async function queryLines(picks: FieldRef[], range: Range, width: number, signal: AbortSignal): Promise<ChartData> {
  const pixels = Math.max(width, 100);
  const step = Math.max(1, Math.ceil((range.to - range.from) / pixels));
  const kinds = await Promise.all(picks.map(({ table, field }) => fieldType(table, field, signal)));
  const missing = picks.find((_, at) => kinds[at] === undefined);
  if (missing) {
    throw new Error(`There is no field ${missing.field} in ${missing.table}`);
  }
  const sources = await Promise.all(picks.map(({ table }) => source(table, signal)));
  const isDiscrete = (at: number): boolean => kinds[at] === "string" || kinds[at] === "boolean";
  const statements = ({ field, tags }: FieldRef, at: number): string[] => {
    const statement = (what: string, limit = ""): string =>
      `SELECT ${what} FROM ${sources[at] ?? ""}${where(range, tags)} GROUP BY time(${String(step)}u), * fill(none)${limit} SLIMIT ${String(MAX_SERIES + 1)}`;
    const column = quoteIdentifier(field);
    // One row more than can be drawn.
    const limit = ` LIMIT ${String(MAX_SERIES * (pixels + 2) + 1)}`;
    return isDiscrete(at) ? [statement(`distinct(${column}) AS word`, limit), statement(`last(${column}) AS word`)] : [statement(`min(${column}) AS low, max(${column}) AS high`)];
  };
  const queries = picks.map(statements);
  const results = picks.length > 0 ? await influx(queries.flat().join("; "), signal) : [];
  const all = picks.flatMap((pick, at) => {
    const [found = [], last = []] = results.splice(0, queries[at]?.length);
    const key = ({ tags }: Series): string => JSON.stringify(tags);
    return found.map((series) => (isDiscrete(at) ? discreteLine(pick, series, last.find((it) => key(it) === key(series)), step) : numericLine(pick, series, step)));
  });
  return { lines: all.slice(0, MAX_SERIES), more: all.length > MAX_SERIES };
}

function numericLine(pick: FieldRef, series: Series, step: number): Line {
  const line: Line = { pick, tags: series.tags ?? {}, times: [], values: [], step };
  for (const [time, low, high] of series.values as [number, unknown, unknown][]) {
    addPoint(line, time / 1e6, low);
    if (high !== low) {
      addPoint(line, (time + step / 2) / 1e6, high);
    }
  }
  return line;
}

/** Each pixel's distinct values in order of appearance, followed by its last value. */
function discreteLine(pick: FieldRef, series: Series, last: Series | undefined, step: number): Line {
  const line: Line = { pick, tags: series.tags ?? {}, times: [], values: [], words: [], step };
  const lastValues = new Map(last?.values as [number, unknown][] | undefined);
  const rows = series.values as [number, unknown][];
  let position = 0;
  rows.forEach(([time, word], at) => {
    const put = (word: unknown): void => {
      addPoint(line, (time + (position * step) / (2 * MAX_SERIES)) / 1e6, word);
      position += 1;
    };
    put(word);
    if (rows[at + 1]?.[0] !== time) {
      const end = lastValues.get(time) ?? word;
      if (end !== word) {
        put(end);
      }
      position = 0;
    }
  });
  return line;
}

/** Appends a value; a numeric line ignores anything but numbers. */
export function addPoint(line: Line, time: number, value: unknown): void {
  let number = value;
  if (line.words) {
    const word = String(value);
    const known = line.words.indexOf(word);
    // A line with too many distinct values is not drawn, so only the newest value matters.
    number = known < 0 ? Math.min(line.words.length, MAX_SERIES) : known;
    line.words[number as number] = word;
  }
  if (typeof number === "number") {
    line.times.push(time);
    line.values.push(number);
  }
}

/** The time range that these fields have data for, if any. */
export async function extent(picks: FieldRef[], signal: AbortSignal): Promise<Range | undefined> {
  const statement = async ({ table, field, tags }: FieldRef): Promise<string> => {
    const rest = `(${quoteIdentifier(field)}) FROM ${await source(table, signal)}${where(undefined, tags)}`;
    return `SELECT first${rest}; SELECT last${rest}`;
  };
  const results = await influx((await Promise.all(picks.map(statement))).join("; "), signal);
  const times = results.flat().flatMap((series) => series.values.map((row) => Number(row[0])));
  // Pad the range, since a single data point has no width.
  return times.length > 0 ? { from: Math.min(...times) - 1000, to: Math.max(...times) + 1000 } : undefined;
}

/** The legend label of each line, without the parts that all lines share. */
export function legendLabels(lines: Line[]): string[] {
  const parts = lines.map(({ pick, tags }) => [
    ["", pick.table],
    ["field", pick.field],
    ...Object.entries(tags).filter(([, value]) => value !== ""),
  ]);
  const shared = (part: string[]): boolean =>
    parts.every((other) => other.some(([key, value]) => key === part[0] && value === part[1]));
  return parts.map((all, at) => {
    const own = all.filter((part) => !shared(part)).map(([, value]) => value ?? "");
    return own.length > 0 ? own.join(" ") : (lines[at]?.pick.field ?? "");
  });
}
