/** Draws series as lines, steps or bars. */

import { now, type Range } from "../base/time.js";
import { type Line, shapeOf } from "../data/lines.js";
import { color } from "./colors.js";
import { runs } from "./gaps.js";
import type { LegendEntry } from "./legend.js";
import type { Canvas } from "./plot.js";

/** Up to this many values are also drawn as points. */
const MAX_DRAWN_POINTS = 40;
const MIN_STEP_PIXELS = 3;
const OPACITIES = { own: { area: 0.3, outline: 1 }, band: { area: 0.45, outline: 0.6 }, earlier: { area: 0.15, outline: 0.7 } };
/** The part of its period that the bars of all series fill together. */
const BAR_SHARE = 0.85;
/** A single total does not tell its period, and gets this part of the range. */
const LONE_BAR_SHARE = 0.1;

const isBars = ({ shape, others }: Line): boolean => shape === "bars" && others === undefined;

function barPeriod(lines: Line[], { from, to }: Range): number {
  const intervals = lines.filter(isBars).flatMap(({ times }) => times.slice(1).map((time, at) => time - (times[at] ?? time)));
  const shortest = intervals.reduce((least, it) => (it > 0 ? Math.min(least, it) : least), Infinity);
  return Number.isFinite(shortest) ? shortest : LONE_BAR_SHARE * (to - from);
}

/** A bar stands on the period that begins at its time, so a range that ends with that time needs one period more. */
export function barRange(range: Range, lines: Line[]): Range {
  const endsWithBar = lines.some((line) => isBars(line) && line.times.at(-1) === range.to);
  return endsWithBar ? { from: range.from, to: range.to + barPeriod(lines, range) } : range;
}

/** Later entries are drawn over earlier ones. */
export function paintSeries(canvas: Canvas, entries: LegendEntry[], range: Range): void {
  const bars = entries.filter(({ line }) => isBars(line)).toReversed();
  const period = barPeriod(bars.map(({ line }) => line), range);
  const width = (BAR_SHARE * period) / bars.length;
  bars.forEach((entry, at) => { paintBars(canvas, entry, ((1 - BAR_SHARE) * period) / 2 + at * width, width); });
  entries.filter(({ line }) => !isBars(line)).forEach((entry) => { paintLine(canvas, entry, range); });
  canvas.ctx.globalAlpha = 1;
}

function paintBars({ ctx, x, y, height }: Canvas, { line, color: name, isRight, isLog, earlierOf }: LegendEntry, offset: number, width: number): void {
  const side = isRight ? "right" : "left";
  const base = isLog ? height : y(0, side);
  [ctx.fillStyle, ctx.globalAlpha] = [color(name), earlierOf === undefined ? 1 : OPACITIES.own.area];
  line.times.forEach((time, at) => {
    const [top, bottom] = [Math.min(base, y(line.highs[at] ?? 0, side)), Math.max(base, y(line.lows[at] ?? 0, side))];
    const left = x(time + offset);
    ctx.fillRect(left, top, Math.max(1, x(time + offset + width) - left), Math.max(1, bottom - top));
  });
}

/** A line whose values hold begins with the one from before the range, and its last one lasts until the end. */
function throughRange(line: Line, { from, to }: Range): Pick<Line, "times" | "lows" | "highs"> {
  const { times, lows, highs, before } = line;
  const [end, last] = [Math.min(to, now()), line.last ?? before?.value];
  const first = before ? [{ time: Math.min(from, times[0] ?? from), value: before.value }] : [];
  const final = last !== undefined && end > (times.at(-1) ?? from) ? [{ time: end, value: last }] : [];
  const values = (own: number[]): number[] => first.map((it) => it.value).concat(own, final.map((it) => it.value));
  return { times: first.map((it) => it.time).concat(times, final.map((it) => it.time)), lows: values(lows), highs: values(highs) };
}

/** The area between the minimum and maximum of each bucket, which is a plain line where they are equal. */
function paintLine({ ctx, x, y }: Canvas, { line, color: name, isRight, earlierOf }: LegendEntry, range: Range): void {
  const isSteps = shapeOf(line) === "steps";
  const holds = isSteps && line.holds === true;
  const { times, lows, highs } = holds ? throughRange(line, range) : line;
  const left = (at: number): number => x(times[at] ?? 0);
  const top = (value: number | undefined): number => y(value ?? 0, isRight ? "right" : "left");
  // A bucket in which the value has changed ends with the one of its extremes that is further from where it came.
  const ends: number[] = [];
  highs.forEach((high, at) => {
    const [low, came] = [lows[at] ?? high, ends[at - 1] ?? high];
    ends.push(came - low > high - came ? low : high);
  });

  const [outline, dots] = [new Path2D(), new Path2D()];
  // The way back along a plain line would fill the gaps between its dashes.
  const dashes = earlierOf === undefined ? undefined : new Path2D();
  let hasArea = false;
  for (const [start, end] of holds ? [[0, times.length] as const] : runs(times)) {
    const isArea = lows.slice(start, end).some((low, at) => low !== highs[start + at]);
    // Values that are close together are a band, and only those that are apart are steps.
    const stepTo = (at: number): boolean => isSteps && at > start && (lows[at - 1] === highs[at - 1] || left(at) - left(at - 1) > MIN_STEP_PIXELS);
    for (const path of dashes ? [outline, dashes] : [outline]) {
      path.moveTo(left(start), top(highs[start]));
      for (let at = start; at < end; at += 1) {
        if (stepTo(at)) {
          path.lineTo(left(at - 1), top(ends[at - 1]));
          path.lineTo(left(at), top(ends[at - 1]));
        }
        path.lineTo(left(at), top(highs[at]));
      }
    }
    for (let at = end - 1; at >= start && (isArea || end - start < times.length); at -= 1) {
      outline.lineTo(left(at), top(lows[at]));
      if (stepTo(at)) {
        outline.lineTo(left(at), top(ends[at - 1]));
        outline.lineTo(left(at - 1), top(ends[at - 1]));
      }
    }
    if (end - start === 1) {
      addDot(dots, left(start), top(highs[start]), top(lows[start]));
    }
    hasArea ||= isArea;
  }
  if (line.times.length <= MAX_DRAWN_POINTS && line.others === undefined && !dashes) {
    line.times.forEach((time, at) => { addDot(dots, x(time), top(line.highs[at]), top(line.lows[at])); });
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
}

function addDot(dots: Path2D, left: number, top: number, bottom: number): void {
  dots.roundRect(left - 2, top - 2, 4, 4 + bottom - top, 2);
}
