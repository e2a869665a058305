/** Lines over time, with marks behind them, as uPlot draws them. */

import uPlot from "uplot";
import { el } from "../dom.js";
import type { Line } from "./data.js";
import { areFew, isolatedPoints, withGaps } from "./gaps.js";
import type { Mark } from "./marks.js";
import { formatLocalTime } from "./times.js";
import type { Range } from "./view.js";

const COLORS = ["#0a7ea4", "#d1495b", "#3a7d44", "#8e5ea2", "#c77700", "#5b7083", "#b83b8f", "#6b8e00", "#2f5fd0", "#a0522d", "#00857c", "#7a6f00"];
const HEIGHT = 220;
const MIN_MARK_PIXELS = 2;
/** Longer labels of discrete values are truncated. */
const MAX_LABEL_CHARS = 12;
/** Up to this many values are also drawn as points. */
const MAX_DRAWN_POINTS = 40;

const DATE = "\n{YYYY}-{MM}-{DD}";
/** Each row: the minimum tick interval in seconds, the label, and what a new year, month, day, hour, minute or second adds. */
const TIME_AXIS_FORMATS: uPlot.Axis.Values = [
  [31_536_000, "{YYYY}", null, null, null, null, null, null, 1],
  [2_419_200, "{YYYY}-{MM}", null, null, null, null, null, null, 1],
  [86_400, "{MM}-{DD}", "\n{YYYY}", null, null, null, null, null, 1],
  [60, "{HH}:{mm}", DATE, null, DATE, null, null, null, 1],
  [1, "{HH}:{mm}:{ss}", DATE, null, DATE, null, null, null, 1],
  [0.001, "{HH}:{mm}:{ss}.{fff}", DATE, null, DATE, null, null, null, 1],
];

export class Plot {
  readonly element = el("div", { class: "plot" });
  private plot: uPlot | undefined;
  /** The series and labels that the plot was built for. A change rebuilds it. */
  private shape = "";
  private marks: Mark[] = [];

  /** `zoom` is called with the range that the user selects. */
  constructor(private readonly zoom: (range: Range) => void) {}

  /** `words` are the labels of a discrete field's values. */
  show(lines: Line[], names: string[], words: string[] | undefined, range: Range, marks: Mark[], width: number): void {
    this.marks = marks;
    const values = (line: Line): number[] => {
      const indexes = line.words?.map((word) => words?.indexOf(word) ?? 0);
      return indexes ? line.values.map((value) => indexes[value] ?? 0) : line.values;
    };
    // Extend each gap to its neighbouring values, whatever timestamps other lines have in between.
    const data = uPlot.join(
      lines.length > 0 ? lines.map((line): uPlot.AlignedData => withGaps(line.times, values(line))) : [[[], []]],
      lines.length > 0 ? lines.map(() => [2, 2]) : [[2, 2]],
    );
    const shape = JSON.stringify([names, words]);
    if (!this.plot || this.shape !== shape) {
      this.remove();
      this.shape = shape;
      this.plot = new uPlot(this.options(names, words, width), data, this.element);
    } else {
      this.plot.setData(data, false);
    }
    this.plot.setScale("x", { min: range.from / 1e6, max: range.to / 1e6 });
  }

  resize(width: number): void {
    if (this.plot && this.plot.width !== width) {
      this.plot.setSize({ width, height: HEIGHT });
    }
  }

  remove(): void {
    this.plot?.destroy();
    this.plot = undefined;
  }

  private options(names: string[], words: string[] | undefined, width: number): uPlot.Options {
    const color = (name: string) => (): string => getComputedStyle(this.element).getPropertyValue(name);
    const axis: uPlot.Axis = { stroke: color("--text"), grid: { stroke: color("--line"), width: 1 }, ticks: { stroke: color("--line"), width: 1 } };
    const values: uPlot.Axis = words
      ? { size: 96, splits: () => words.map((_, at) => at), values: () => words.map((word) => (word.length > MAX_LABEL_CHARS ? `${word.slice(0, MAX_LABEL_CHARS)}…` : word)) }
      : { size: 72, values: (_, values) => values.map((value) => String(Number(value.toPrecision(6)))) };
    const steps = uPlot.paths.stepped?.({ align: 1, alignGaps: 1 });
    const isFew = (plot: uPlot, series: number): boolean => {
      const [first, last] = plot.series[0]?.idxs ?? [0, 0];
      return areFew(plot.data[series] ?? [], MAX_DRAWN_POINTS, first, last);
    };
    const series: uPlot.Series = {
      width: 1.5,
      points: { size: 5, show: isFew, filter: (plot, series, show) => (show ? null : isolatedPoints(plot.data[series] ?? [])) },
      ...(steps && words ? { paths: steps, value: (_, value) => words[value] ?? "" } : {}),
    };
    return {
      width,
      height: HEIGHT,
      cursor: {
        drag: { x: true, y: false, setScale: false },
        // Synchronise the cursor across plots, but not the selection.
        sync: { key: "time", filters: { pub: (type) => type === "mousemove" || type === "mouseleave" } },
        bind: { dblclick: () => null },
      },
      scales: { x: { auto: false }, ...(words ? { y: { range: [-0.5, words.length - 0.5] } } : {}) },
      axes: [{ ...axis, space: 90, values: TIME_AXIS_FORMATS }, { ...axis, ...values }],
      series: [{ value: (_, time) => (time === null ? "" : formatLocalTime(time * 1000, 23)) }, ...names.map((label, at) => ({ ...series, label, stroke: COLORS[at % COLORS.length] ?? "" }))],
      hooks: {
        drawClear: [(plot): void => this.drawMarks(plot)],
        setSelect: [
          (plot): void => {
            const { left, width } = plot.select;
            if (width > 4) {
              this.zoom({ from: plot.posToVal(left, "x") * 1e6, to: plot.posToVal(left + width, "x") * 1e6 });
              plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
            }
          },
        ],
      },
    };
  }

  private drawMarks(plot: uPlot): void {
    const { left, top, width, height } = plot.bbox;
    const { ctx } = plot;
    ctx.save();
    for (const mark of this.marks) {
      const from = plot.valToPos(mark.from, "x", true);
      const to = mark.isFiring ? left + width : Math.max(from + MIN_MARK_PIXELS, plot.valToPos(mark.to, "x", true));
      if (to >= left && from <= left + width) {
        ctx.fillStyle = mark.kind === "anomaly" ? "#d1495b44" : mark.isFiring ? "#c7770077" : "#c7770033";
        ctx.fillRect(Math.max(left, from), top, Math.min(to, left + width) - Math.max(left, from), height);
      }
    }
    ctx.restore();
  }
}
