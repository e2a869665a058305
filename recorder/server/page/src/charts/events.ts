/** Lists of anomalies and alerts, each linked to a chart of its context. */

import { el } from "../dom.js";
import { serverNow } from "../server.js";
import { describeMark, mergeMarks } from "./describe.js";
import type { Mark } from "./marks.js";
import { exists } from "./schema.js";
import { formatLocalTime } from "./times.js";
import type { Range } from "./view.js";

/** The length of the list below the charts. */
const MAX_LISTED_EVENTS = 20;

/** An anomaly that scores this multiple of its threshold is highlighted. */
const STRONG_SCORE_RATIO = 2;

/** List items for the marks, newest first. */
export function eventList(marks: Mark[], limit: number): HTMLElement[] {
  const today = formatLocalTime(serverNow(), 10);
  return mergeMarks(marks).slice(0, limit).map((mark) => {
    const begin = formatLocalTime(mark.from * 1000);
    const when = el("time", { datetime: new Date(mark.from * 1000).toISOString() }, begin.startsWith(today) ? begin.slice(11) : begin);
    const label = describeMark(mark);
    const shown = mark.topic && exists(mark.topic, mark.from) !== false ? el("a", { href: contextUrl(mark) }, label) : label;
    const isStrong = mark.kind === "alert" ? mark.isFiring : mark.strength >= STRONG_SCORE_RATIO;
    return el("li", { class: isStrong ? "strong" : "weak" }, when, " ", shown);
  });
}

/** The URL of a chart of the time around a mark. */
function contextUrl({ topic, from, to, fields, tags }: Mark): string {
  const margin = Math.max(15, 2 * (to - from));
  const parameters = new URLSearchParams({
    table: topic,
    from: String(Math.floor((from - margin) * 1e6)),
    to: String(Math.ceil((to + margin) * 1e6)),
  });
  fields.forEach((field) => { parameters.append("field", field); });
  Object.entries(tags).forEach(([key, value]) => { parameters.append(`tag.${key}`, value); });
  return `#/look?${parameters.toString()}`;
}

/** The events of a range, with links to queries for their details. */
export function eventSection(marks: Mark[], range: Range): HTMLElement[] {
  if (marks.length === 0) {
    return [];
  }
  const anomalies = marks.filter((mark) => mark.kind === "anomaly");
  const alerts = marks.filter((mark) => mark.kind === "alert");
  const among = (column: string, of: (mark: Mark) => string): string =>
    `${column} IN (${[...new Set(anomalies.map(of))].map((word) => `'${word.replaceAll("'", "''")}'`).join(", ")})`;
  // An event is published after it starts, so its time is at least its start.
  const when = (marks: Mark[]): string => {
    const first = Math.min(range.from / 1000, ...marks.map((mark) => mark.from * 1000));
    return `time >= '${new Date(Math.floor(first)).toISOString()}' AND start_ns <= ${String(Math.ceil(range.to))}000`;
  };
  const queryLink = (label: string, q: string): HTMLElement => el("a", { href: `#/ask?${new URLSearchParams({ in: "sql", q }).toString()}` }, label);
  const anomalyQuery =
    `SELECT point, topic, fields, round(score / threshold, 1) AS "times the threshold",\n` +
    `  to_timestamp_nanos(start_ns) AS "from", to_timestamp_nanos(end_ns) AS "to", model\nFROM anomaly\n` +
    `WHERE ${when(anomalies)}\n  AND ${among("topic", (mark) => mark.topic)} AND ${among("point", (mark) => mark.point)}\nORDER BY time`;
  const alertQuery = `SELECT * FROM alert\nWHERE ${when(alerts)}\nORDER BY time`;
  return [
    el("h2", {}, "Events in this range"),
    el("ol", { class: "events" }, ...eventList(marks, MAX_LISTED_EVENTS)),
    el(
      "p",
      {},
      ...(anomalies.length > 0 ? [queryLink("Show details", anomalyQuery), " "] : []),
      ...(alerts.length > 0 ? [queryLink(anomalies.length > 0 ? "Show alert details" : "Show details", alertQuery)] : []),
    ),
  ];
}
