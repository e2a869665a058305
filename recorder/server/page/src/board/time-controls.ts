/** The controls of a board's time range. */

import { labelled, openDialog } from "../base/dialog.js";
import { el } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { iconButton } from "../base/icons.js";
import { formatRange, MAX_TIME, now, type Range, SECOND } from "../base/time.js";
import { TimeInput } from "../base/time-input.js";
import { MIN_SPAN } from "../charts/plot.js";
import { dataExtent, type ViewState } from "./state.js";

const SPANS = new Map([
  [60, "minute"], [300, "5 minutes"], [900, "15 minutes"], [3600, "hour"], [21_600, "6 hours"],
  [86_400, "day"], [604_800, "week"], [2_592_000, "30 days"], [31_536_000, "year"],
]);
const ZOOM_FACTOR = 3;

export function timeControls(state: ViewState, fail: (error: unknown) => void, signal: AbortSignal): HTMLElement {
  const list = el("select", { "aria-label": "Time range" });
  const fill = (): void => {
    const { time } = state.view;
    const isListed = typeof time === "number" && SPANS.has(time);
    const own = isListed ? [] : [el("option", { value: "" }, typeof time === "number" ? `Last ${formatDuration(time)}` : formatRange(time))];
    const spans = [...SPANS].map(([seconds, text]) => el("option", { value: String(seconds) }, `Last ${text}`));
    list.replaceChildren(...own, ...spans, el("option", { value: "all" }, "All data"), el("option", { value: "dates" }, "Dates …"));
    list.value = isListed ? String(time) : "";
  };
  list.addEventListener("change", () => {
    const choice = list.value;
    fill();
    if (choice === "dates") {
      askForDates(state, signal);
    } else if (choice === "all") {
      dataExtent(state.view.panels, signal).then((time) => { state.change(time ? { time } : {}); }, fail);
    } else if (choice !== "") {
      state.change({ time: Number(choice) });
    }
  });
  state.onChange(fill);
  fill();
  const move = (by: number, wider = 1): void => {
    const { time } = state.view;
    if (typeof time !== "number" || by < 0 || (by > 0 && state.held)) {
      state.change({ time: moved(state.range, by, wider) });
    } else if (by === 0) {
      state.change({ time: Math.max(1, Math.min(time * wider, MAX_TIME / SECOND)) });
    }
  };
  return el(
    "div",
    { class: "joined", role: "group", "aria-label": "Time" },
    iconButton("left", "Earlier", () => { move(-0.5); }),
    list,
    iconButton("right", "Later", () => { move(0.5); }),
    iconButton("minus", "Zoom out", () => { move(0, ZOOM_FACTOR); }),
    iconButton("plus", "Zoom in", () => { move(0, 1 / ZOOM_FACTOR); }),
  );
}

function moved({ from, to }: Range, by: number, wider: number): Range {
  const middle = (from + to) / 2 + by * (to - from);
  const half = Math.max(MIN_SPAN, wider * (to - from)) / 2;
  // Do not move into the future, unless the range already ends there.
  const beyond = to > now() ? 0 : Math.max(0, middle + half - now());
  return { from: Math.max(-MAX_TIME, middle - half - beyond), to: Math.min(MAX_TIME, middle + half - beyond) };
}

function askForDates(state: ViewState, signal: AbortSignal): void {
  const from = new TimeInput(state.range.from);
  const to = new TimeInput(state.range.to);
  openDialog("Time range", [el("div", { class: "fields" }, labelled("From", from.element), labelled("To", to.element))], "Show", () => {
    const time = { from: from.read(), to: to.read() };
    if (time.from >= time.to) {
      throw new Error("The end must be after the start");
    }
    state.change({ time });
  }, signal);
}
