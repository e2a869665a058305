/** States over time, in one lane per series. */

import { el } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { formatExactTime, indexAt, now, type Range, SECOND } from "../base/time.js";
import { seriesLabels } from "../data/lines.js";
import type { Mark } from "../data/marks.js";
import type { Lane } from "../data/states.js";
import { FONT_FAMILY, FONT_SIZE, laneAxis } from "./axes.js";
import { color, seriesColor } from "./colors.js";
import { marksOf } from "./marks.js";
import { type Canvas, Plot, type TimeActions } from "./plot.js";
import { tooltipRow } from "./tooltip.js";

/** States whose meaning is known get its colour. */
const KNOWN_STATES: [RegExp, string][] = [
  [/^(true|on|ok|up|run(ning)?|good|healthy|normal|resolved)$/i, "good"],
  [/^(false|off|idle|stopped|none|unknown|)$/i, "band"],
  [/^(warn(ing)?|degraded|stale)$/i, "warning"],
  [/^(error|fault|fail(ed|ure)?|alarm|fatal|down|bad|critical|firing)$/i, "mark"],
];
/** The series colours that differ from those. */
const OTHER_COLORS = [0, 3, 4, 5, 8, 9].map(seriesColor);
const MAX_REMEMBERED_STATES = 1000;
const MAX_LANE_PIXELS = 40;
const MIN_STATE_PIXELS = 1.5;

export class LaneChart {
  private readonly plot: Plot;
  readonly element: HTMLElement;
  /** A state keeps its colour while the chart scrolls. */
  private readonly colors = new Map<string, string>();

  constructor(actions: TimeActions, signal: AbortSignal) {
    this.plot = new Plot(actions, signal);
    this.element = el("div", { class: "lanes" }, this.plot.element);
  }

  private colorOf(state: string): string {
    const name = this.colors.get(state) ?? KNOWN_STATES.find(([pattern]) => pattern.test(state))?.[1] ?? OTHER_COLORS[this.colors.size % OTHER_COLORS.length] ?? "";
    if (this.colors.size >= MAX_REMEMBERED_STATES) {
      this.colors.clear();
    }
    this.colors.set(state, name);
    return name;
  }

  show(lanes: Lane[], range: Range, marks: Mark[]): void {
    const labels = seriesLabels(lanes);
    // The last state holds, but not beyond the present.
    const endOf = ({ times }: Lane, at: number): number => times[at + 1] ?? Math.min(range.to, (times[at] ?? 0) > now() ? Infinity : now());
    this.element.style.setProperty("--lanes", String(lanes.length));
    this.plot.show({
      x: range,
      left: laneAxis(labels),
      marks: marksOf(marks, lanes, lanes.map(() => "mark")),
      description: `States over time. Last: ${lanes.map(({ states }, at) => `${labels[at] ?? ""} ${states.at(-1) ?? "none"}`).join("; ")}`,
      paint: (canvas) => { lanes.forEach((lane, at) => { this.paintLane(canvas, lane, (at + 0.5) / lanes.length, canvas.height / lanes.length, endOf); }); },
      tooltip: (time, y) => {
        const index = Math.floor(lanes.length - y);
        const lane = lanes[index];
        const at = indexAt(lane?.times ?? [], time);
        const [since, state] = [lane?.times[at], lane?.states[at]];
        return !lane || since === undefined || state === undefined
          ? []
          : [el("p", {}, `${formatExactTime(since)}, for ${formatDuration((endOf(lane, at) - since) / SECOND)}`), tooltipRow(labels[index] ?? "", state, this.colorOf(state))];
      },
    });
  }

  private paintLane({ ctx, x, height }: Canvas, lane: Lane, middle: number, pitch: number, endOf: (lane: Lane, at: number) => number): void {
    const depth = Math.min(MAX_LANE_PIXELS, 0.8 * pitch);
    const top = middle * height - depth / 2;
    const bars = lane.states.map((state, at) => {
      const left = Math.max(0, x(lane.times[at] ?? 0));
      return { state, left, width: x(endOf(lane, at)) - left };
    });
    [ctx.font, ctx.textAlign, ctx.textBaseline] = [`600 ${String(FONT_SIZE)}px ${FONT_FAMILY}`, "left", "middle"];
    // Short states last, so that none is covered.
    for (const { state, left, width } of bars.filter((it) => it.width >= 0).sort((a, b) => b.width - a.width)) {
      ctx.fillStyle = color(this.colorOf(state));
      ctx.fillRect(left, top, Math.max(MIN_STATE_PIXELS, width), depth);
      if (depth > FONT_SIZE && width > 20 && width > ctx.measureText(state).width + 10) {
        ctx.fillStyle = color(this.colorOf(state) === "band" ? "text" : "raised");
        ctx.fillText(state, left + 5, top + depth / 2 + 1);
      }
    }
  }
}
