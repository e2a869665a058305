/** The time range controls. */

import { el } from "../dom.js";
import { serverNow } from "../server.js";
import { dateInputs } from "./dates.js";
import { formatLocalTime } from "./times.js";
import { currentRange, type Range, type View } from "./view.js";

const SPANS: [number, string][] = [
  [60, "minute"],
  [300, "5 minutes"],
  [900, "15 minutes"],
  [3600, "hour"],
  [21_600, "6 hours"],
  [86_400, "day"],
  [604_800, "week"],
  [2_592_000, "30 days"],
];

/** `navigate` opens the changed view. */
export function timeControls(view: View, navigate: (change: Partial<View>) => void): HTMLElement {
  const isLive = typeof view.time === "number";
  const moved = (by: number, wider = 1): Range => {
    const range = currentRange(view.time);
    const width = range.to - range.from;
    const middle = (range.from + range.to) / 2 + by * width;
    const half = (wider * width) / 2;
    // Do not move into the future, unless the range already ends there.
    const present = serverNow() * 1000;
    const beyond = range.to > present ? 0 : Math.max(0, middle + half - present);
    return { from: Math.max(1, middle - half - beyond), to: middle + half - beyond };
  };
  const button = (text: string, time: () => View["time"]): HTMLElement =>
    el("button", { type: "button", onclick: () => { navigate({ time: time() }); } }, text);
  const spans = SPANS.map(([seconds, text]) =>
    el("option", { value: String(seconds), selected: view.time === seconds }, `last ${text}`),
  );
  if (isLive && !SPANS.some(([seconds]) => seconds === view.time)) {
    spans.unshift(el("option", { value: String(view.time), selected: true }, `last ${formatSpan(view.time as number)}`));
  }
  const fixedRange = el("option", { value: "", selected: !isLive, disabled: true }, formatRange(currentRange(view.time)));
  const choose = (event: Event): void => {
    navigate({ time: Number((event.target as HTMLSelectElement).value) });
  };
  return el(
    "div",
    { class: "controls", role: "group", "aria-label": "Time" },
    el("label", {}, "Time ", el("select", { onchange: choose }, ...(isLive ? spans : [fixedRange, ...spans]))),
    button("Earlier", () => moved(-0.5)),
    button("Later", () => (isLive ? view.time : moved(0.5))),
    button("Zoom in", () => (isLive ? (view.time as number) / 3 : moved(0, 1 / 3))),
    button("Zoom out", () => (isLive ? 3 * (view.time as number) : moved(0, 3))),
    dateInputs(view, navigate),
  );
}

function formatSpan(seconds: number): string {
  const units: [number, string][] = [[86_400, "days"], [3600, "hours"], [60, "minutes"]];
  const [size, unit] = units.find(([size]) => seconds >= 2 * size) ?? [1, "seconds"];
  return `${String(Number((seconds / size).toPrecision(3)))} ${unit}`;
}

export function formatRange(range: Range): string {
  return `${formatLocalTime(range.from / 1000)} to ${formatLocalTime(range.to / 1000)}`;
}
