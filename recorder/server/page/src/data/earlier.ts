/** The lines of an earlier range, for comparison. */

import { formatDuration, plural } from "../base/format.js";
import { type Range, SECOND } from "../base/time.js";
import type { Column } from "./fields.js";
import { type Line, type LineQuery, type Lines, queryLines } from "./lines.js";

/** The lines keep their true times, which are `shift` before the board's. */
export interface EarlierLines extends Lines {
  shift: number;
}

/** Units of a shift in seconds, the longest first. */
export const SHIFT_UNITS: [string, number][] = [["week", 604_800], ["day", 86_400], ["hour", 3600], ["minute", 60], ["second", 1]];

export const earlierRange = ({ from, to }: Range, shift: number): Range => ({ from: from - shift, to: to - shift });

/** `2 days earlier` */
export function shiftLabel(shift: number): string {
  const seconds = shift / SECOND;
  const [unit, length = 1] = SHIFT_UNITS.find(([, it]) => seconds % it === 0) ?? [];
  return `${unit ? plural(seconds / length, unit) : formatDuration(seconds)} earlier`;
}

/** Queries the series of `current`, even if others ranked higher at that time. */
export async function queryEarlier(columns: Column[], query: LineQuery, current: Lines, shift: number, previous?: EarlierLines): Promise<EarlierLines> {
  const rankings = current.state?.rankings;
  const canContinue = previous?.shift === shift && previous.state?.rankings === rankings;
  const lines = await queryLines(columns, { ...query, range: earlierRange(query.range, shift), rankings }, canContinue ? previous : undefined);
  return { ...lines, shift };
}

export const seriesKey = ({ table, field, tags, others }: Line): string => JSON.stringify([table, field, tags, others]);

/** What a line was earlier, moved to the times of the board. */
export function earlierLine(line: Line, earlier: EarlierLines | undefined): Line | undefined {
  const found = earlier?.lines.find((it) => it.times.length > 0 && seriesKey(it) === seriesKey(line));
  return earlier && found && { ...found, times: found.times.map((time) => time + earlier.shift) };
}
