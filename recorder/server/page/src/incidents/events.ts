/** Lists of incidents, anomalies and alerts, each linked to its details. */

import { el } from "../base/dom.js";
import { formatRecentTime, isoTime } from "../base/time.js";
import { markLabel } from "../charts/marks.js";
import type { Signal } from "../data/incidents.js";
import type { Mark } from "../data/marks.js";

const MAX_LISTED_EVENTS = 20;
const MAX_LISTED_SIGNALS = 4;

/** `vibration x, z; current amperes` */
export function describeSignals(signals: Signal[]): string {
  const shown = Map.groupBy(signals.slice(0, MAX_LISTED_SIGNALS), ({ topic }) => topic);
  const text = [...shown].map(([topic, own]) => `${topic} ${own.map(({ name }) => name).join(", ")}`.trim()).join("; ");
  return signals.length > MAX_LISTED_SIGNALS ? `${text} and ${String(signals.length - MAX_LISTED_SIGNALS)} more` : text;
}

/** The newest marks, with a note of how many are left out. */
export function eventList(marks: Mark[], limit = MAX_LISTED_EVENTS): HTMLElement {
  const items = marks.slice(0, limit).map((mark) => {
    const { from, url, source, text, signals, strength, isActive } = mark;
    const details = source === "alert" ? text : `${describeSignals(signals)}${strength > 0 ? `, ${strength.toFixed(1)} times the threshold` : ""}`;
    return el(
      "li",
      {},
      el("time", { datetime: isoTime(from) }, formatRecentTime(from)),
      url ? el("a", { href: url }, markLabel(mark)) : el("strong", {}, markLabel(mark)),
      el("span", { class: "quiet" }, details),
      ...(isActive ? [el("span", { class: "badge bad" }, source === "alert" ? "firing" : "ongoing")] : []),
    );
  });
  return el("ol", { class: "events" }, ...items, ...(marks.length > limit ? [el("li", { class: "quiet" }, `and ${String(marks.length - limit)} earlier`)] : []));
}

/** The events that concern some tables, if there are any. */
export function eventSection(marks: Mark[], tables: string[]): HTMLElement[] {
  const own = marks.filter(({ signals }) => signals.length === 0 || signals.some(({ topic }) => tables.includes(topic)));
  return own.length > 0 ? [el("div", { class: "card" }, el("h2", {}, "Events in this range"), eventList(own))] : [];
}
