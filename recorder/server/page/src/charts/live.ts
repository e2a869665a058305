/** Live values, downsampled in the same way as query results. */

import type { RowBatch } from "../subscription.js";
import { addPoint, type Line } from "./data.js";

/** Appends new rows to their lines, and drops values older than `since`, in seconds. */
export function appendLive(lines: Line[], batch: RowBatch, since: number): void {
  for (const line of lines.filter((line) => line.pick.table === batch.table)) {
    for (const row of batch.rows) {
      const value = row[line.pick.field];
      const isSameSeries = Object.entries(line.tags).every(([key, tag]) => String(row[key] ?? "") === tag);
      if (isSameSeries && value !== null && value !== undefined) {
        addDownsampled(line, micros(String(row["time"])), value);
      }
    }
    // Keep one older value, so that the line reaches the left edge.
    const old = line.times.findIndex((time) => time >= since) - 1;
    if (old > 0) {
      line.times.splice(0, old);
      line.values.splice(0, old);
    }
  }
}

/** Copies the live values that arrived during a query into its result. */
export function carryOver(from: Line[], to: Line[]): void {
  const key = ({ pick, tags }: Line): string => JSON.stringify([pick.table, pick.field, tags]);
  const before = new Map(from.map((line) => [key(line), line]));
  for (const line of to) {
    const old = before.get(key(line));
    const last = (line.times.at(-1) ?? 0) - (line.step ?? 0) / 1e6;
    old?.times.forEach((time, at) => {
      const value = old.values[at] ?? 0;
      if (time > last) {
        addDownsampled(line, Math.round(time * 1e6), old.words ? old.words[value] : value);
      }
    });
  }
}

/** Parses microseconds since 1970; a `Date` has only milliseconds. */
function micros(time: string): number {
  const rest = /\.\d{3}(\d{1,3})/.exec(time)?.[1] ?? "";
  return Date.parse(time) * 1000 + Number(rest.padEnd(3, "0"));
}

/** Adds a value. Keeps each pixel's minimum and maximum, or each change of a discrete field. */
function addDownsampled(line: Line, time: number, value: unknown): void {
  const { times, values, words, step = 1 } = line;
  const pixel = (time: number): number => Math.floor(time / step) * step;
  const before = (back: number): number => pixel(Math.round((times.at(back) ?? -1) * 1e6));
  const [here, last] = [pixel(time), before(-1)];
  if (words) {
    const isNew = here > last || String(value) !== words[values.at(-1) ?? 0];
    if (isNew && time / 1e6 > (times.at(-1) ?? 0)) {
      addPoint(line, time / 1e6, value);
    }
  } else if (here > last) {
    addPoint(line, here / 1e6, value);
  } else if (here === last && typeof value === "number") {
    const low = before(-2) === here ? values.splice(-2, 1)[0] : undefined;
    const high = values.pop() ?? value;
    const all = [low ?? high, high, value];
    const [min, max] = [Math.min(...all), Math.max(...all)];
    values.push(min);
    if (values.length < times.length) {
      values.push(max);
    } else if (max > min) {
      times.push((here + step / 2) / 1e6);
      values.push(max);
    }
  }
}
