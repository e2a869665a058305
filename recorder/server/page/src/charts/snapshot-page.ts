/** The page of a saved snapshot, which works without a server. */

import { el } from "../dom.js";
import { Chart } from "./chart.js";
import { formatRange } from "./controls.js";
import { belongs } from "./marks.js";
import type { Snapshot } from "./snapshot.js";
import { formatLocalTime } from "./times.js";
import { chartTitle, type Range } from "./view.js";

export function showSnapshot(root: HTMLElement, snapshot: Snapshot): void {
  let range = snapshot.view.time as Range;
  const whole = range;
  const charts = snapshot.view.charts.map((picks) => new Chart(chartTitle(picks), (time) => { draw(time); }));
  const draw = (time: Range): void => {
    range = time;
    charts.forEach((chart, at) => {
      const picks = snapshot.view.charts[at] ?? [];
      chart.show(snapshot.lines[at] ?? [], range, snapshot.marks.filter((mark) => belongs(mark, picks)));
    });
  };
  const back = el("button", { type: "button", onclick: () => { draw(whole); } }, "Reset zoom");
  root.replaceChildren(
    ...(snapshot.view.title ? [el("h1", { class: "title" }, snapshot.view.title)] : []),
    el("div", { class: "controls" }, el("strong", {}, `${formatRange(whole)}, taken ${formatLocalTime(Date.parse(snapshot.taken))}`), back),
    ...charts.map((chart, at) => el("section", {}, el("h2", {}, chartTitle(snapshot.view.charts[at] ?? [])), chart.element)),
  );
  draw(whole);
}
