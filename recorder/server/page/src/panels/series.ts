/** The data of line, state and stat panels: numeric and discrete series. */

import { formatCount } from "../base/format.js";
import { earlierLine, type EarlierLines, earlierRange, queryEarlier, seriesKey, shiftLabel } from "../data/earlier.js";
import { isDiscrete, isNumeric, resolve } from "../data/fields.js";
import { hasValues, type Line, type LineQuery, type Lines, MAX_LINES, NO_LINES, queryLines, seriesLabels } from "../data/lines.js";
import { classify, resultLanes, resultLines, usesRange } from "../data/result.js";
import type { Rows } from "../data/sql.js";
import { type Lanes, NO_LANES, queryLanes } from "../data/states.js";
import type { PanelSpec } from "../view/view.js";
import { joinByTime, type TimedColumn } from "./csv.js";
import type { LoadRequest, PanelData } from "./kind.js";
import { runStatement } from "./statement.js";

export interface SeriesData extends PanelData {
  numbers: Lines;
  states: Lanes;
  earlier?: EarlierLines;
}

/** What a panel needs around its lanes, and for the label of each. */
const LANE_PIXELS = { frame: 84, each: 14 };

const lanesFor = (height: number): number => Math.floor((height - LANE_PIXELS.frame) / LANE_PIXELS.each);

/** Numeric fields become lines, unless the panel shows states. */
export async function loadSeries(spec: PanelSpec, request: LoadRequest, previous?: SeriesData): Promise<SeriesData> {
  if (spec.sql !== undefined) {
    const [result, data] = await runStatement(spec.sql, request, { time: spec.type !== "stat" });
    const areStates = spec.type === "state" || classify(result).numbers.length === 0;
    const [numbers, states] = areStates ? [NO_LINES, resultLanes(result)] : [resultLines(result, spec.sql, spec.unit), NO_LANES];
    const note = numbers.shown < numbers.total ? `the highest ${String(numbers.shown)} of ${formatCount(numbers.total)} series` : statesNote(states);
    const earlier = await earlierResult(spec, request, numbers);
    return { ...data, numbers, states, earlier, note: data.note ?? note ?? linesNote(spec, numbers, earlier) };
  }
  const { range, shift, width, height, signal } = request;
  const columns = await Promise.all(spec.series.map(resolve));
  const other = columns.find((it) => !isNumeric(it) && !isDiscrete(it));
  if (other) {
    throw new Error(`${other.ref.field} is neither a number nor a state: show it as a raw sample`);
  }
  const numeric = spec.type === "state" ? [] : columns.filter(isNumeric);
  const query: LineQuery = { range, buckets: width, rank: spec.rank ?? "unusual", byLast: spec.type === "stat", looksBack: true, signal };
  const [numbers, states] = await Promise.all([
    queryLines(numeric, query, previous?.numbers),
    queryLanes(columns.filter((it) => !numeric.includes(it)), range, width / 2, spec.type === "stat" ? MAX_LINES : lanesFor(height), signal),
  ]);
  const earlier = shift && numbers.lines.length > 0 ? await queryEarlier(numeric, query, numbers, shift, previous?.earlier) : undefined;
  const note = statesNote(states) ?? linesNote(spec, numbers, earlier);
  const isEmpty = [...numbers.lines, ...states.lanes].every(({ times }) => times.length === 0);
  return { numbers, states, earlier, isEmpty, showsEarlierValue: numbers.lines.some(hasValues), isIncremental: numeric.length === columns.length, ranked: rankedOf(numbers), note };
}

/** Runs a panel's statement again for the earlier range, and keeps the series of `current`. */
async function earlierResult({ sql = "", unit }: PanelSpec, request: LoadRequest, current: Lines): Promise<EarlierLines | undefined> {
  const { range, shift } = request;
  if (!shift || !usesRange(sql) || current.lines.length === 0) {
    return undefined;
  }
  const [result] = await runStatement(sql, { ...request, range: earlierRange(range, shift) });
  const shown = new Set(current.lines.map(seriesKey));
  return { ...NO_LINES, shift, lines: resultLines(result, sql, unit, Infinity).lines.filter((line) => shown.has(seriesKey(line))) };
}

function linesNote({ axes = {} }: PanelSpec, { lines }: Lines, earlier: EarlierLines | undefined): string | undefined {
  if (earlier?.lines.every(({ times }) => times.length === 0)) {
    return `no data ${shiftLabel(earlier.shift)}`;
  }
  const isClipped = lines.some(({ axis = "left", lows }) => axes[axis]?.scale === "log" && lows.some((value) => value <= 0));
  return isClipped ? "a log scale draws values ≤ 0 at its lower edge" : undefined;
}

export const seriesTimes = ({ numbers }: SeriesData): number[][] => numbers.lines.map(({ times }) => times);

export function seriesRows({ numbers, states, earlier }: SeriesData): Rows {
  const labels = seriesLabels([...numbers.lines, ...states.lanes]);
  const lines = numbers.lines.flatMap((line, at) => {
    const label = labels[at] ?? "";
    const before = earlierLine(line, earlier);
    return [...lineColumns(label, line), ...(earlier && before ? lineColumns(`${label} ${shiftLabel(earlier.shift)}`, before) : [])];
  });
  const lanes = states.lanes.map((lane, at) => ({ name: labels[numbers.lines.length + at] ?? "", times: lane.times, values: lane.states }));
  return joinByTime([...lines, ...lanes]);
}

/** A downsampled line has two columns, so that no peak is lost. */
function lineColumns(label: string, { times, lows, highs, unit }: Line): TimedColumn[] {
  const suffix = unit === "" ? "" : ` [${unit}]`;
  if (lows.every((low, at) => low === highs[at])) {
    return [{ name: label + suffix, times, values: lows }];
  }
  return [{ name: `${label} min${suffix}`, times, values: lows }, { name: `${label} max${suffix}`, times, values: highs }];
}

export function rankedOf({ shown, total }: { shown: number; total: number }): PanelData["ranked"] {
  return shown < total ? { shown, total } : undefined;
}

function statesNote({ lanes, total, isTruncated }: Lanes): string | undefined {
  return isTruncated ? "too many states: only the newest" : lanes.length < total ? `${String(lanes.length)} of ${formatCount(total)} series` : undefined;
}
