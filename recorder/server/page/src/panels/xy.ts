/** One field against another, such as the path of a robot. */

import { el, patch } from "../base/dom.js";
import { formatValue } from "../base/format.js";
import { formatExactTime, indexAt, isoTime } from "../base/time.js";
import { color, seriesColor } from "../charts/colors.js";
import { cursor } from "../charts/cursor.js";
import { Plot } from "../charts/plot.js";
import { shareOf, valueAxis } from "../charts/scale.js";
import { swatch, tooltipRow } from "../charts/tooltip.js";
import { resolveNumbers } from "../data/fields.js";
import { type Line, type Lines, MAX_LINES, queryLines, seriesLabels } from "../data/lines.js";
import { classify, resultLines } from "../data/result.js";
import type { PanelData, PanelKind } from "./kind.js";
import { rankedOf } from "./series.js";
import { runStatement } from "./statement.js";

interface Path {
  label: string;
  times: number[];
  xs: number[];
  ys: number[];
}

interface XyData extends PanelData {
  hasTimes: boolean;
  /** What a live update continues from. */
  numbers?: Lines;
  x: { name: string; unit: string };
  y: { name: string; unit: string };
  paths: Path[];
}

const MAX_POINTS = 3000;

/** Pairs each line of `ys` with the line of `xs` that has its tags, and each value with the last one of that. */
function pair(xs: Line[], ys: Line[]): Pick<XyData, "x" | "y" | "paths"> {
  const labels = seriesLabels(ys);
  const paths = ys.flatMap((y, at) => {
    const x = xs.length === 1 ? xs[0] : xs.find(({ tags }) => Object.entries(tags).every(([tag, value]) => (y.tags[tag] ?? value) === value));
    const isAligned = x?.times.length === y.times.length && x.times.every((time, index) => time === y.times[index]);
    const points = y.times.map((time, index) => ({ time, x: x?.lows[isAligned ? index : indexAt(x.times, time)] ?? NaN, y: y.lows[index] ?? NaN })).filter((it) => !Number.isNaN(it.x));
    return points.length > 0 ? [{ label: labels[at] ?? "", times: points.map((it) => it.time), xs: points.map((it) => it.x), ys: points.map((it) => it.y) }] : [];
  });
  const axis = (lines: Line[]): XyData["x"] => ({ name: [...new Set(lines.map(({ field }) => field))].join(", "), unit: lines[0]?.unit ?? "" });
  return { x: axis(xs), y: axis(ys), paths: paths.slice(0, MAX_LINES) };
}

export const xy: PanelKind<XyData> = {
  height: 5,
  async load(spec, request, previous) {
    if (spec.sql !== undefined) {
      const [result, data] = await runStatement(spec.sql, request, { numbers: 2 });
      const { time, numbers } = classify(result);
      const { lines } = resultLines(result, spec.sql, spec.unit, Infinity);
      const isX = ({ field }: Line): boolean => field === result.columns[numbers[0] ?? 0];
      const ys = lines.filter((it) => !isX(it));
      const note = data.note ?? (ys.length > MAX_LINES ? `${String(MAX_LINES)} of ${String(ys.length)} series` : undefined);
      return { ...data, note, hasTimes: time !== undefined, ...pair(lines.filter(isX), ys.slice(0, MAX_LINES)) };
    }
    const columns = await resolveNumbers(spec.series);
    const [first] = columns;
    if (!first || columns.length < 2) {
      throw new Error("An XY panel needs two fields: add the one for the vertical axis");
    }
    const numbers = await queryLines(columns, { ...request, buckets: MAX_POINTS, rank: spec.rank ?? "unusual", isSampled: true }, previous?.numbers);
    const isX = ({ table, field }: Line): boolean => table === first.table.name && field === first.ref.field;
    const paired = pair(numbers.lines.filter(isX), numbers.lines.filter((it) => !isX(it)));
    return { ...paired, numbers, hasTimes: true, isIncremental: true, isEmpty: paired.paths.length === 0, ranked: rankedOf(numbers) };
  },
  rows: ({ x, y, paths }) => ({
    columns: ["time", "series", x.name, y.name],
    rows: paths.flatMap(({ label, times, xs, ys }) => times.map((time, at) => [isoTime(time), label, xs[at], ys[at]])),
  }),
  seriesTimes: ({ paths }) => paths.map(({ times }) => times),
  render({ axes }, _, signal) {
    const plot = new Plot({}, signal);
    const key = el("p", { class: "key" });
    cursor.watch(() => { plot.redraw(); }, signal);
    return {
      element: el("div", { class: "stack" }, plot.element, key),
      draw({ x: across, y: up, paths, hasTimes }) {
        const horizontal = valueAxis(paths.flatMap(({ xs }) => xs), across.unit, axes?.bottom);
        const vertical = valueAxis(paths.flatMap(({ ys }) => ys), up.unit, axes?.left);
        const description = `${up.name} against ${across.name}`;
        patch(key, el("span", {}, description), ...(paths.length > 1 ? paths.map(({ label }, at) => el("span", {}, swatch(seriesColor(at)), label)) : []));
        plot.show({
          x: horizontal,
          left: vertical,
          description,
          paint({ ctx, x, y }) {
            paths.forEach(({ times, xs, ys }, index) => {
              const size = xs.length > 200 ? 2 : 5;
              [ctx.fillStyle, ctx.globalAlpha] = [color(seriesColor(index)), 0.75];
              xs.forEach((value, at) => { ctx.fillRect(x(value) - size / 2, y(ys[at] ?? 0) - size / 2, size, size); });
              const at = hasTimes ? indexAt(times, cursor.time ?? Infinity) : -1;
              if (at >= 0) {
                [ctx.globalAlpha, ctx.strokeStyle, ctx.lineWidth] = [1, color("text"), 2];
                ctx.beginPath();
                ctx.arc(x(xs[at] ?? 0), y(ys[at] ?? 0), 5, 0, 2 * Math.PI);
                ctx.fill();
                ctx.stroke();
              }
            });
          },
          tooltip(left, top) {
            const [width, height] = [horizontal.max - horizontal.min, vertical.max - vertical.min];
            const distanceTo = (x: number, y: number): number => Math.hypot(shareOf(horizontal, x) - shareOf(horizontal, left), shareOf(vertical, y) - shareOf(vertical, top));
            const points = paths.flatMap((path) => path.xs.map((x, at) => ({ path, at, distance: distanceTo(x, path.ys[at] ?? 0) })));
            const { path, at = 0 } = points.reduce<(typeof points)[number] | undefined>((best, it) => (it.distance < (best?.distance ?? 0.05) ? it : best), undefined) ?? {};
            const head = hasTimes && path ? formatExactTime(path.times[at] ?? 0) : (path?.label ?? "");
            return path ? [el("p", {}, head), tooltipRow(across.name, formatValue(path.xs[at], across.unit, width)), tooltipRow(path.label, formatValue(path.ys[at], up.unit, height))] : [];
          },
        });
      },
    };
  },
};
