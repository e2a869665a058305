/** Lines over time, with their legend. */

import { el } from "../base/dom.js";
import { formatValue, unitSymbol } from "../base/format.js";
import { formatExactTime, indexAt, type Range } from "../base/time.js";
import { earlierLine, type EarlierLines, shiftLabel } from "../data/earlier.js";
import { type Line, seriesLabels, valueRange } from "../data/lines.js";
import type { Mark } from "../data/marks.js";
import type { Tags } from "../data/sql.js";
import { describeAxis, FONT_FAMILY, FONT_SIZE } from "./axes.js";
import { color, seriesColor, thresholdColor } from "./colors.js";
import { runs } from "./gaps.js";
import { Legend, type LegendEntry, spreadOf } from "./legend.js";
import { marksOf } from "./marks.js";
import { type Canvas, Plot, type TimeActions } from "./plot.js";
import { type Axes, type Axis, type AxisSettings, valueAxis } from "./scale.js";
import { tooltipRow } from "./tooltip.js";

export interface ChartActions extends TimeActions {
  /** Narrows the board to the series with these tags. */
  filter?: (table: string, tags: Tags) => void;
}

export interface LineOptions {
  thresholds?: number[];
  axes?: Axes;
  earlier?: EarlierLines;
}

/** Up to this many values are also drawn as points. */
const MAX_DRAWN_POINTS = 40;
/** So many entries of a legend stay below the chart in any panel. */
const MAX_INLINE_ENTRIES = 3;
const OPACITIES = { own: { area: 0.3, outline: 1 }, band: { area: 0.45, outline: 0.6 }, earlier: { area: 0.15, outline: 0.7 } };

/** The lines that have values, each with its label and colour. */
export function styled(all: Line[]): { line: Line; label: string; color: string }[] {
  const labels = seriesLabels(all);
  const own = all.filter(({ others }) => others === undefined);
  return all.map((line, at) => ({ line, label: labels[at] ?? "", color: line.others === undefined ? seriesColor(own.indexOf(line)) : "band" })).filter(({ line }) => line.times.length > 0);
}

export class LineChart {
  readonly element = el("div", { class: "lines" });
  private readonly plot: Plot;
  private readonly legend: Legend;
  private isolated: string | undefined;
  private redraw = (): void => undefined;

  constructor(
    private readonly actions: ChartActions,
    signal: AbortSignal,
  ) {
    const isolate = (label: string): void => {
      this.isolated = this.isolated === label ? undefined : label;
      this.redraw();
    };
    this.plot = new Plot(actions, signal);
    this.legend = new Legend({ isolate, filter: ({ table, tags }) => actions.filter?.(table, tags) }, signal);
    this.element.append(this.plot.element, this.legend.element);
  }

  show(lines: Line[], range: Range, marks: Mark[], options: LineOptions = {}): void {
    const { thresholds = [], axes = {}, earlier } = options;
    this.redraw = (): void => { this.show(lines, range, marks, options); };
    const all = styled(lines);
    const isolated = all.some(({ label }) => label === this.isolated) ? this.isolated : undefined;
    // A second unit gets the second axis.
    const firstUnit = unitSymbol(lines.find(({ axis, unit }) => axis !== "right" && unit !== "")?.unit ?? "");
    const sideOf = ({ axis, unit }: Line): "left" | "right" => axis ?? (unit !== "" && unitSymbol(unit) !== firstUnit ? "right" : "left");
    const hasSeries = new Set(lines.map(({ table, tags }) => JSON.stringify([table, tags]))).size > new Set(lines.map(({ table }) => table)).size;
    const entries = all.map(({ line, label, color }): LegendEntry => ({
      line, label, color,
      isHidden: isolated !== undefined && label !== isolated,
      isRight: sideOf(line) === "right",
      isLog: axes[sideOf(line)]?.scale === "log",
      canFilter: hasSeries && this.actions.filter !== undefined && line.table !== "" && line.others === undefined,
    })).flatMap((entry) => withEarlier(entry, earlier));
    const shown = entries.filter(({ isHidden }) => !isHidden);
    const [left, right] = [false, true].map((side) => shown.filter(({ isRight }) => isRight === side).map(({ line }) => line)) as [Line[], Line[]];
    const own = shown.filter(({ line, earlierOf }) => line.others === undefined && earlierOf === undefined);
    const rightAxis = right.length > 0 ? axisOf(right, [], axes.right) : undefined;
    const leftAxis = left.length === 0 && rightAxis ? rightAxis : axisOf(left, thresholds, axes.left);
    this.element.classList.toggle("few", entries.length <= MAX_INLINE_ENTRIES);
    this.legend.show(entries, thresholds);
    this.plot.show({
      x: range,
      left: leftAxis,
      right: rightAxis,
      marks: marksOf(marks, own.map(({ line }) => line), own.map((it) => it.color)),
      description: `A chart over time, ${describeAxis(leftAxis)}. The table after it has the values.`,
      paint: (canvas) => {
        // Bands and earlier lines first, and the first line on top.
        [...shown.filter((it) => !own.includes(it)), ...own.toReversed()].forEach((entry) => { paintLine(canvas, entry); });
        paintThresholds(canvas, thresholds, left[0]?.unit ?? "");
      },
      tooltip: (time) => tooltip(shown, time),
    });
  }
}

function withEarlier(entry: LegendEntry, earlier: EarlierLines | undefined): LegendEntry[] {
  const line = earlierLine(entry.line, earlier);
  if (!line || !earlier) {
    return [entry];
  }
  return [entry, { ...entry, line, label: `${entry.label}, ${shiftLabel(earlier.shift)}`, earlierOf: entry.label, canFilter: false }];
}

/** It includes the nearest threshold on either side. */
function axisOf(lines: Line[], thresholds: number[], settings: AxisSettings = {}): Axis {
  const [min, max] = valueRange(lines);
  const [above, below] = [Math.min(...thresholds.filter((it) => it > max)), Math.max(...thresholds.filter((it) => it < min))];
  const units = new Set(lines.map(({ unit }) => unit));
  // A log scale begins at the least positive value, which the extremes do not tell.
  const values = settings.scale === "log" ? lines.flatMap(({ lows, highs }) => lows.concat(highs)) : [min, max];
  return valueAxis([...values, below, above].filter(Number.isFinite), units.size === 1 ? lines[0]?.unit : "", settings);
}

/** The area between the minimum and maximum of each bucket, which is a plain line where they are equal. */
function paintLine({ ctx, x, y }: Canvas, { line, color: name, isRight, earlierOf }: LegendEntry): void {
  const { times, lows, highs } = line;
  const side = isRight ? "right" : "left";
  const [outline, dots] = [new Path2D(), new Path2D()];
  // The way back along a plain line would fill the gaps between its dashes.
  const dashes = earlierOf === undefined ? undefined : new Path2D();
  let hasArea = false;
  for (const [start, end] of runs(times)) {
    const to = (at: number, values: number[]): void => { outline.lineTo(x(times[at] ?? 0), y(values[at] ?? 0, side)); };
    const isArea = lows.slice(start, end).some((low, at) => low !== highs[start + at]);
    outline.moveTo(x(times[start] ?? 0), y(highs[start] ?? 0, side));
    for (let at = start; at < end; at += 1) {
      to(at, highs);
      dashes?.[at === start ? "moveTo" : "lineTo"](x(times[at] ?? 0), y(highs[at] ?? 0, side));
      if (end - start === 1 || (times.length <= MAX_DRAWN_POINTS && line.others === undefined && !dashes)) {
        const [left, top] = [x(times[at] ?? 0), y(highs[at] ?? 0, side)];
        dots.roundRect(left - 2, top - 2, 4, 4 + y(lows[at] ?? 0, side) - top, 2);
      }
    }
    for (let at = end - 1; at >= start && (isArea || end - start < times.length); at -= 1) {
      to(at, lows);
    }
    hasArea ||= isArea;
  }
  const opacity = OPACITIES[dashes ? "earlier" : line.others === undefined ? "own" : "band"];
  [ctx.fillStyle, ctx.strokeStyle, ctx.lineJoin, ctx.lineWidth] = [color(name), color(name), "bevel", hasArea ? 1 : 1.5];
  if (hasArea) {
    ctx.globalAlpha = opacity.area;
    ctx.fill(outline);
  }
  ctx.globalAlpha = opacity.outline;
  ctx.setLineDash(dashes ? [4, 4] : []);
  ctx.stroke(dashes ?? outline);
  ctx.fill(dots);
  ctx.globalAlpha = 1;
}

function paintThresholds({ ctx, y, width }: Canvas, thresholds: number[], unit: string): void {
  ctx.setLineDash([5, 4]);
  [ctx.font, ctx.textAlign, ctx.textBaseline, ctx.lineWidth] = [`${String(FONT_SIZE)}px ${FONT_FAMILY}`, "left", "top", 1];
  thresholds.forEach((value, at) => {
    const top = Math.round(y(value)) + 0.5;
    ctx.fillStyle = ctx.strokeStyle = color(thresholdColor(at, thresholds.length));
    ctx.beginPath();
    ctx.moveTo(0, top);
    ctx.lineTo(width, top);
    ctx.stroke();
    ctx.fillText(formatValue(value, unit, Math.abs(value) / 1e6), 4, top + 3);
  });
}

function tooltip(entries: LegendEntry[], time: number): Node[] {
  const rows = entries.flatMap(({ line, label, color, isLog, earlierOf }) => {
    const at = indexAt(line.times, time);
    const [low, high] = [line.lows[at], line.highs[at]];
    const spread = spreadOf(...valueRange([line]), isLog);
    const [from, to] = [formatValue(low, line.unit, spread), formatValue(high, line.unit, spread)];
    return at < 0 ? [] : [tooltipRow(label, from === to ? to : `${from} to ${to}`, color, earlierOf !== undefined)];
  });
  const newest = Math.max(...entries.map(({ line }) => line.times[indexAt(line.times, time)] ?? -Infinity));
  return rows.length > 0 ? [el("p", {}, formatExactTime(newest)), ...rows] : [];
}
