/** The data of line, state and stat panels: numeric and discrete series. */

import { formatCount } from "../base/format.js";
import { isDiscrete, isNumeric, resolve } from "../data/fields.js";
import { type Lines, MAX_LINES, NO_LINES, queryLines } from "../data/lines.js";
import { classify, resultLanes, resultLines } from "../data/result.js";
import { type Lanes, NO_LANES, queryLanes } from "../data/states.js";
import type { PanelSpec } from "../view/view.js";
import type { LoadRequest, PanelData } from "./kind.js";
import { runStatement } from "./statement.js";

export interface SeriesData extends PanelData {
  numbers: Lines;
  states: Lanes;
}

/** What a panel needs around its lanes, and for the label of each. */
const LANE_PIXELS = { frame: 84, each: 14 };

const lanesFor = (height: number): number => Math.floor((height - LANE_PIXELS.frame) / LANE_PIXELS.each);

/** Numeric fields become lines, unless the panel shows states. */
export async function loadSeries(spec: PanelSpec, request: LoadRequest, previous?: SeriesData): Promise<SeriesData> {
  if (spec.sql !== undefined) {
    const [result, data] = await runStatement(spec.sql, request, { time: spec.type !== "stat" });
    const areStates = spec.type === "state" || classify(result).numbers.length === 0;
    const [numbers, states] = areStates ? [NO_LINES, resultLanes(result)] : [resultLines(result, spec.unit), NO_LANES];
    const note = numbers.shown < numbers.total ? `the highest ${String(numbers.shown)} of ${formatCount(numbers.total)} series` : statesNote(states);
    return { ...data, numbers, states, note: data.note ?? note };
  }
  const { range, width, height, signal } = request;
  const columns = await Promise.all(spec.series.map(resolve));
  const other = columns.find((it) => !isNumeric(it) && !isDiscrete(it));
  if (other) {
    throw new Error(`${other.ref.field} is neither a number nor a state: show it as a raw sample`);
  }
  const numeric = spec.type === "state" ? [] : columns.filter(isNumeric);
  const [numbers, states] = await Promise.all([
    queryLines(numeric, { range, buckets: width, rank: spec.rank ?? "unusual", byLast: spec.type === "stat", signal }, previous?.numbers),
    queryLanes(columns.filter((it) => !numeric.includes(it)), range, width / 2, spec.type === "stat" ? MAX_LINES : lanesFor(height), signal),
  ]);
  const isEmpty = [...numbers.lines, ...states.lanes].every(({ times }) => times.length === 0);
  return { numbers, states, isEmpty, isIncremental: numeric.length === columns.length, ranked: rankedOf(numbers), note: statesNote(states) };
}

export function rankedOf({ shown, total }: { shown: number; total: number }): PanelData["ranked"] {
  return shown < total ? { shown, total } : undefined;
}

function statesNote({ lanes, total, isTruncated }: Lanes): string | undefined {
  return isTruncated ? "too many states: only the newest" : lanes.length < total ? `${String(lanes.length)} of ${formatCount(total)} series` : undefined;
}
