/** Line and state panels. Numbers and states share no scale, so each kind has its own chart. */

import { el } from "../base/dom.js";
import { LaneChart } from "../charts/lanes.js";
import { LineChart } from "../charts/lines.js";
import type { PanelKind } from "./kind.js";
import { loadSeries, type SeriesData, seriesRows, seriesTimes } from "./series.js";

export const line: PanelKind<SeriesData> = {
  height: 5,
  hasTimeAxis: true,
  load: loadSeries,
  rows: seriesRows,
  seriesTimes,
  render(spec, actions, signal) {
    const [lines, lanes] = [new LineChart(actions, signal), new LaneChart(actions, signal)];
    return {
      element: el("div", { class: "stack" }, lines.element, lanes.element),
      draw({ numbers, states, earlier }, range, marks) {
        lanes.element.hidden = states.lanes.length === 0;
        lines.element.hidden = !lanes.element.hidden && numbers.lines.length === 0;
        lines.show(numbers.lines, range, marks, { thresholds: spec.thresholds, axes: spec.axes, shape: spec.draw, earlier });
        lanes.show(states.lanes, range, marks);
      },
    };
  },
};

export const state: PanelKind<SeriesData> = { ...line, height: 4 };
