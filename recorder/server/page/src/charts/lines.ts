/** Lines over time, with their legend. */

import { el } from "../base/dom.js";
import { formatValue, unitSymbol } from "../base/format.js";
import { formatExactTime, indexAt, type Range } from "../base/time.js";
import { earlierLine, type EarlierLines, shiftLabel } from "../data/earlier.js";
import { hasValues, type Line, seriesLabels, valueRange } from "../data/lines.js";
import type { Mark } from "../data/marks.js";
import type { Shape } from "../data/shape.js";
import type { Tags } from "../data/sql.js";
import { describeAxis, FONT_FAMILY, FONT_SIZE } from "./axes.js";
import { color, seriesColor, thresholdColor } from "./colors.js";
import { Legend, type LegendEntry, spreadOf } from "./legend.js";
import { marksOf } from "./marks.js";
import { barRange, paintSeries } from "./paint.js";
import { type Canvas, Plot, type TimeActions } from "./plot.js";
import { type Axes, type Axis, type AxisSettings, valueAxis } from "./scale.js";
import { tooltipRow } from "./tooltip.js";

export interface ChartActions extends TimeActions {
  /** Narrows the board to the series with these tags. */
  filter?: (table: string, tags: Tags) => void;
  /** Whether the board shows the present, even if it stands still on data that has stopped. */
  isLive?: () => boolean;
}

export interface LineOptions {
  thresholds?: number[];
  axes?: Axes;
  /** How all lines are drawn, whatever they look like. */
  shape?: Shape | undefined;
  earlier?: EarlierLines;
}

/** So many entries of a legend stay below the chart in any panel. */
const MAX_INLINE_ENTRIES = 3;

/** The lines that have values, each with its label and colour. */
export function styled(all: Line[]): { line: Line; label: string; color: string }[] {
  const labels = seriesLabels(all);
  const own = all.filter(({ others }) => others === undefined);
  return all.map((line, at) => ({ line, label: labels[at] ?? "", color: line.others === undefined ? seriesColor(own.indexOf(line)) : "band" })).filter(({ line }) => hasValues(line));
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
    const { thresholds = [], axes = {}, shape, earlier } = options;
    this.redraw = (): void => { this.show(lines, range, marks, options); };
    const all = styled(shape ? lines.map((line) => ({ ...line, shape })) : lines);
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
      x: barRange(range, shown.map(({ line }) => line)),
      left: leftAxis,
      right: rightAxis,
      marks: marksOf(marks, own.map(({ line }) => line), own.map((it) => it.color)),
      description: `A chart over time, ${describeAxis(leftAxis)}. The table after it has the values.`,
      paint: (canvas) => {
        // Bands and earlier lines first, and the first line on top.
        paintSeries(canvas, [...shown.filter((it) => !own.includes(it)), ...own.toReversed()], range);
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
  const base = lines.some(({ shape }) => shape === "bars") ? [0] : [];
  const values = settings.scale === "log" ? lines.flatMap(({ lows, highs, before }) => lows.concat(highs, before?.value ?? [])) : [min, max, ...base];
  return valueAxis([...values, below, above].filter(Number.isFinite), units.size === 1 ? lines[0]?.unit : "", settings);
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
    const [low, high] = [line.lows[at] ?? line.before?.value, line.highs[at] ?? line.before?.value];
    const spread = spreadOf(...valueRange([line]), isLog);
    const [from, to] = [formatValue(low, line.unit, spread), formatValue(high, line.unit, spread)];
    return high === undefined ? [] : [tooltipRow(label, from === to ? to : `${from} to ${to}`, color, earlierOf !== undefined)];
  });
  const newest = Math.max(...entries.map(({ line }) => line.times[indexAt(line.times, time)] ?? line.before?.time ?? -Infinity));
  return rows.length > 0 ? [el("p", {}, formatExactTime(newest)), ...rows] : [];
}
