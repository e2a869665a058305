/** Counts values in bins of equal width, for histograms and heatmaps. */

import type { Range } from "../base/time.js";
import type { Column } from "./fields.js";
import { bucket, finite, micros, numberOf, queryRows, rowsOf } from "./sql.js";

/** `count` bins from `start` on. */
export interface Bins {
  start: number;
  width: number;
  count: number;
}

/** The number of values in a bin, and in the bucket that begins at `time` if there are buckets. */
export interface Cell {
  time: number;
  bin: number;
  count: number;
}

/** At most about `limit` bins of a round width for the values from `min` to `max`. */
export function binsFor(min: number, max: number, limit: number, areIntegers: boolean): Bins {
  const least = Math.max((max - min) / limit || Math.abs(max) / 100 || 1, areIntegers ? 1 : 0, Math.abs(max) * 1e-11);
  const unit = 10 ** Math.floor(Math.log10(least));
  const width = unit * ([1, 2, 5].find((it) => it * unit >= least) ?? 10);
  const start = Math.floor(min / width) * width;
  return { start, width, count: Math.floor((max - start) / width + 1e-9) + 1 };
}

const clamp = (bin: number, { count }: Bins): number => Math.max(0, Math.min(count - 1, bin));

/** Bins for all values of some columns; `undefined` if there are none. */
export async function queryBins(columns: Column[], range: Range, limit: number, signal: AbortSignal): Promise<Bins | undefined> {
  const extremes = await Promise.all(columns.map(async ({ table, ref, sql }) => {
    const read = async (value: string): Promise<(number | undefined)[]> => {
      const [row] = await queryRows(`SELECT min(${value}) AS _min, max(${value}) AS _max ${rowsOf(table, ref.tags, range)}`, signal);
      return [numberOf(row?.["_min"]), numberOf(row?.["_max"])];
    };
    const quick = await read(sql);
    return quick.includes(undefined) ? read(finite(sql)) : quick;
  }));
  const values = extremes.flat().filter((it) => it !== undefined);
  return values.length > 0 ? binsFor(Math.min(...values), Math.max(...values), limit, columns.every(({ type }) => type === "integer")) : undefined;
}

/** Counts a column's values, per bucket if there is a `step`. */
export async function queryCells({ table, ref, sql }: Column, range: Range, bins: Bins, step: number | undefined, signal: AbortSignal): Promise<Cell[]> {
  const number = (value: number): string => `(${value.toExponential()})`;
  const bin = `floor((CAST(${sql} AS DOUBLE) - ${number(bins.start)}) / ${number(bins.width)} + 1e-9)`;
  const time = step === undefined ? [] : [bucket(step)];
  const rows = await queryRows(
    `SELECT ${[...time.map((it) => `${micros(it)} AS _time`), `${bin} AS _bin`].join(", ")}, count(*) AS _count ${rowsOf(table, ref.tags, range)} GROUP BY ${[...time, bin].join(", ")}`,
    signal,
  );
  // A live table may have got values beyond the bins meanwhile.
  return rows.filter((row) => row["_bin"] !== null).map((row) => ({ time: Number(row["_time"] ?? 0), bin: clamp(Number(row["_bin"]), bins), count: Number(row["_count"]) }));
}

/** Counts values that the page has. */
export function countCells(times: number[], values: number[], bins: Bins, step: number | undefined): Cell[] {
  return sumCells(values.map((value, at) => ({
    time: step === undefined ? 0 : Math.floor((times[at] ?? 0) / step) * step,
    bin: clamp(Math.floor((value - bins.start) / bins.width + 1e-9), bins),
    count: 1,
  })));
}

/** Adds up the cells of the same time and bin. */
export function sumCells(cells: Cell[]): Cell[] {
  const groups = Map.groupBy(cells, ({ time, bin }) => `${String(time)} ${String(bin)}`);
  return [...groups.values()].map((same) => same.reduce((sum, { count }) => ({ ...sum, count: sum.count + count })));
}
