/** The last value of each series, or that at the cursor, over a sparkline. */

import { el, patch, scrolling } from "../base/dom.js";
import { formatDuration, formatValue } from "../base/format.js";
import { formatTime, indexAt, now, type Range, SECOND } from "../base/time.js";
import { reachedColor } from "../charts/colors.js";
import { cursor } from "../charts/cursor.js";
import { valueAt } from "../charts/legend.js";
import { styled } from "../charts/lines.js";
import { sparkline } from "../charts/sparkline.js";
import { earlierLine, type EarlierLines, shiftLabel } from "../data/earlier.js";
import { type Line, seriesLabels, valueRange } from "../data/lines.js";
import { samplingInterval } from "../data/shape.js";
import type { PanelKind } from "./kind.js";
import { loadSeries, type SeriesData, seriesRows, seriesTimes } from "./series.js";

const SPARKLINE_POINTS = 120;
/** A last value is that of a whole bucket, so short buckets keep the two compared times in step. */
const COMPARED_POINTS = 1000;
/** A value is stale after this many of its series' intervals, but not within the time in which clients send their batches. */
const STALE_AFTER = { intervals: 5, min: 15 * SECOND, withoutRhythm: 60 * SECOND };

export const stat: PanelKind<SeriesData> = {
  height: 2,
  load: (spec, request, previous) => loadSeries(spec, { ...request, width: request.shift ? COMPARED_POINTS : SPARKLINE_POINTS }, previous),
  rows: seriesRows,
  seriesTimes,
  render(spec, actions, signal) {
    const element = scrolling("Values");
    element.classList.add("stats");
    let shown: SeriesData | undefined;
    let shownRange: Range | undefined;
    const show = (): void => {
      const { numbers, states, earlier } = shown ?? {};
      // The rows of a statement may have no times.
      const time = spec.sql === undefined ? cursor.time : undefined;
      const end = actions.isLive?.() ? now() : Math.min(now(), shownRange?.to ?? Infinity);
      const ageOf = (lastTime: number | undefined, interval?: number): Node[] => (time === undefined && lastTime ? age(lastTime, end, interval) : []);
      const tile = (label: string, text: string, after: Node[], level = "", ...behind: Node[]): HTMLElement =>
        el("div", {}, ...behind, el("span", { title: label }, label), el("strong", { class: level, style: `--characters: ${String(text.length || 1)}` }, text || "–"), ...after);
      const lines = styled(numbers?.lines ?? []).filter(({ line }) => line.others === undefined).map(({ line, label, color }) => {
        const [value, [min, max]] = [valueAt(line, time), valueRange([line])];
        const level = reachedColor(value, spec.thresholds);
        const lastTime = spec.sql === undefined ? Math.max(line.before?.time ?? 0, line.lastTime ?? 0, line.times.at(-1) ?? 0) : line.lastTime;
        return tile(label, formatValue(value, line.unit, max - min), ageOf(lastTime, samplingInterval(line.times, numbers?.step)), level, ...change(line, earlier, time), sparkline(line.highs, { color: level ?? color }));
      });
      const labels = seriesLabels(states?.lanes ?? []);
      const lanes = (states?.lanes ?? []).map((lane, at) => tile(labels[at] ?? "", lane.states[indexAt(lane.times, time ?? Infinity)] ?? "", ageOf(lane.lastTime)));
      patch(element, ...withSharedAge([...lines, ...lanes]));
    };
    cursor.watch(show, signal);
    return {
      element,
      draw(data, range) {
        [shown, shownRange] = [data, range];
        show();
      },
    };
  },
};

/** How old a value is at `end`, if it is stale by then. */
function age(lastTime: number, end: number, interval: number | undefined): HTMLElement[] {
  const limit = interval === undefined ? STALE_AFTER.withoutRhythm : Math.max(STALE_AFTER.min, STALE_AFTER.intervals * interval);
  const seconds = Math.round((end - lastTime) / SECOND);
  return end - lastTime > limit ? [el("span", { class: "age", title: `From ${formatTime(lastTime)}` }, `${formatDuration(seconds)} old`)] : [];
}

/** Values that have all stopped together say their age once. */
function withSharedAge(tiles: HTMLElement[]): Element[] {
  const ages = tiles.map((tile) => tile.querySelector(".age"));
  const [first] = ages;
  if (!first || tiles.length === 1 || ages.some((it) => it?.textContent !== first.textContent)) {
    return tiles;
  }
  ages.forEach((it) => it?.remove());
  return [...tiles, first];
}

/** The difference from the earlier range, if that has a value. */
function change(line: Line, earlier: EarlierLines | undefined, time: number | undefined): HTMLElement[] {
  const before = earlierLine(line, earlier);
  const value = valueAt(line, time);
  const old = before && valueAt(before, time);
  if (!earlier || value === undefined || old === undefined) {
    return [];
  }
  const text = `${value >= old ? "+" : ""}${formatValue(value - old, line.unit)} from ${formatValue(old, line.unit)}`;
  return [el("span", { class: "change", title: `${text}, ${shiftLabel(earlier.shift)}` }, text)];
}
