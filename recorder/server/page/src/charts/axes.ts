/** The ticks and labels of axes. */

import uPlot from "uplot";
import { formatter, formatValue } from "../base/format.js";
import { formatTime, SECOND, zoneOffset } from "../base/time.js";
import { color } from "./colors.js";
import { type Axis, type AxisSide, logTicks } from "./scale.js";

export const FONT_SIZE = 11;
export const FONT_FAMILY = "Inter, system-ui, sans-serif";
const FONT = `${String(FONT_SIZE)}px ${FONT_FAMILY}`;
const LABEL_GAP = 8;
/** Most labels fit into this, so that the time axes of a column of panels line up. */
const MIN_AXIS_WIDTH = 58;
const MAX_LANE_CHARS = 22;
const DAY = 86_400;

/** An axis in words, for screen readers. */
export function describeAxis({ min, max, unit, isLog }: Axis): string {
  return `${isLog ? "log scale " : ""}from ${formatValue(min, unit)} to ${formatValue(max, unit)}`;
}

export function laneAxis(lanes: string[]): Axis {
  return { min: 0, max: Math.max(1, lanes.length), lanes };
}

const style = (): uPlot.Axis => ({ font: FONT, gap: 4, stroke: () => color("quiet"), grid: { stroke: () => color("grid"), width: 1 }, ticks: { show: false } });

/** A `Date` whose local time is that of the chosen zone. */
export function zoneDate(seconds: number): Date {
  const clock = seconds * 1000 + zoneOffset(seconds * 1000);
  return new Date(clock + new Date(clock).getTimezoneOffset() * 60_000);
}

export function timeAxisOptions(): uPlot.Axis {
  const values = (_: uPlot, ticks: number[], __: number, ___: number, step: number): string[] =>
    ticks.map((tick) => {
      const text = formatTime(Math.round(tick * SECOND) + 500, 23);
      const isMidnight = text.endsWith("00:00:00.000");
      const [from, to] = step >= 365 * DAY ? [0, 4] : step >= 28 * DAY ? [0, 7] : step >= DAY || isMidnight ? [0, 10] : [11, step >= 60 ? 16 : step >= 1 ? 19 : 23];
      return text.slice(from, to);
    });
  return { ...style(), size: 22, space: 88, values };
}

/** `axis` gives the axis as it is now, if there is one. */
export function valueAxisOptions(axis: () => Axis | undefined, side: AxisSide): uPlot.Axis {
  const values = (_: uPlot, ticks: number[], __: number, ___: number, step: number): string[] => {
    const { min = 0, max = 0, unit = "", isLog, lanes } = axis() ?? {};
    if (lanes) {
      return lanes.map((lane) => (lane.length > MAX_LANE_CHARS ? `${lane.slice(0, MAX_LANE_CHARS - 1)}…` : lane));
    }
    if (isLog) {
      return ticks.map((power) => formatter(unit, 10 ** power, Math.min(10 ** power, max - min) / 100)(10 ** power));
    }
    const format = formatter(unit, Math.max(Math.abs(min), Math.abs(max)), step / 10);
    return ticks.map((tick) => (axis() ? format(tick) : ""));
  };
  // uPlot's scale is linear in the logarithms.
  const logSplits = (_: uPlot, __: number, from: number, to: number, step: number): number[] => {
    const shown = axis();
    return shown && step > 0 ? logTicks(shown, Math.max(2, (to - from) / step)).map(Math.log10) : [];
  };
  const log = axis()?.isLog ? { splits: logSplits } : {};
  if (side === "bottom") {
    return { ...style(), size: 22, space: 80, values, ...log };
  }
  const size = ({ ctx }: uPlot, labels: string[] | null): number => {
    ctx.save();
    ctx.font = FONT;
    const width = Math.max(0, ...(labels ?? []).map((label) => ctx.measureText(label).width));
    ctx.restore();
    return axis() ? Math.max(side === "left" ? MIN_AXIS_WIDTH : 0, Math.ceil(width) + LABEL_GAP) : 0;
  };
  // A low plot still gets a label.
  const space = (_: uPlot, __: number, ___: number, ____: number, height: number): number => Math.max(FONT_SIZE, Math.min(32, height / 4));
  const lanes = axis()?.lanes ? { splits: () => (axis()?.lanes ?? []).map((_, at, all) => all.length - at - 0.5), grid: { show: false } } : {};
  return { ...style(), scale: side, space, values, size, ...lanes, ...log, ...(side === "right" ? { side: 1, grid: { show: false } } : {}) };
}
