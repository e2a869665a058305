/** The last value of each series, or that at the cursor, over a sparkline. */

import { el, patch, scrolling } from "../base/dom.js";
import { formatValue } from "../base/format.js";
import { indexAt } from "../base/time.js";
import { reachedColor } from "../charts/colors.js";
import { cursor } from "../charts/cursor.js";
import { valueAt } from "../charts/legend.js";
import { styled } from "../charts/lines.js";
import { sparkline } from "../charts/sparkline.js";
import { earlierLine, type EarlierLines, shiftLabel } from "../data/earlier.js";
import { type Line, seriesLabels, valueRange } from "../data/lines.js";
import type { PanelKind } from "./kind.js";
import { loadSeries, type SeriesData, seriesRows, seriesTimes } from "./series.js";

const SPARKLINE_POINTS = 120;
/** A last value is that of a whole bucket, so short buckets keep the two compared times in step. */
const COMPARED_POINTS = 1000;

export const stat: PanelKind<SeriesData> = {
  height: 2,
  load: (spec, request, previous) => loadSeries(spec, { ...request, width: request.shift ? COMPARED_POINTS : SPARKLINE_POINTS }, previous),
  rows: seriesRows,
  seriesTimes,
  render(spec, _, signal) {
    const element = scrolling("Values");
    element.classList.add("stats");
    let shown: SeriesData | undefined;
    const show = (): void => {
      const { numbers, states, earlier } = shown ?? {};
      // The rows of a statement may have no times.
      const time = spec.sql === undefined ? cursor.time : undefined;
      const tile = (label: string, text: string, level = "", ...behind: Node[]): HTMLElement =>
        el("div", {}, ...behind, el("span", { title: label }, label), el("strong", { class: level, style: `--characters: ${String(text.length || 1)}` }, text || "–"));
      const lines = styled(numbers?.lines ?? []).filter(({ line }) => line.others === undefined).map(({ line, label, color }) => {
        const [value, [min, max]] = [valueAt(line, time), valueRange([line])];
        const level = reachedColor(value, spec.thresholds);
        return tile(label, formatValue(value, line.unit, max - min), level, ...change(line, earlier, time), sparkline(line.highs, { color: level ?? color }));
      });
      const labels = seriesLabels(states?.lanes ?? []);
      const lanes = (states?.lanes ?? []).map((lane, at) => tile(labels[at] ?? "", lane.states[indexAt(lane.times, time ?? Infinity)] ?? ""));
      patch(element, ...lines, ...lanes);
    };
    cursor.watch(show, signal);
    return {
      element,
      draw(data) {
        shown = data;
        show();
      },
    };
  },
};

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
