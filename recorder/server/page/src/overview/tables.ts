/** The lists of topics and tables. */

import { el, scrolling, table } from "../base/dom.js";
import { formatCount, formatDuration } from "../base/format.js";
import { formatRange, formatRecentTime, SECOND } from "../base/time.js";
import { sparkline } from "../charts/sparkline.js";
import { type Table, tableTitle } from "../data/schema.js";
import { tableUrl } from "../view/url.js";
import { type Counters, formatRate, HISTORY_BUCKETS, HISTORY_STEP } from "./counters.js";
import { topicTitle } from "./graph/graph.js";
import { type Metrics, seriesKey } from "./metrics.js";
import type { Status } from "./status.js";

const MAX_DETAILED_TOPICS = 300;

const link = (it: Table): HTMLElement => el("a", { href: tableUrl(it.name), title: tableTitle(it) }, tableTitle(it));

function card(title: string, { tables = [], listed }: Status, head: string[], rows: (Node | string)[][]): HTMLElement[] {
  const all = el("a", { href: "#/look" }, tables.length > listed.length ? `${formatCount(tables.length - listed.length)} more` : "Explore");
  return rows.length === 0 ? [] : [el("div", { class: "head" }, el("h2", {}, title), all), scrolling(title, table(title, head, rows))];
}

/** The rate of each listed table. One without recent rows shows the time of its last. */
export function rateList(status: Status): HTMLElement[] {
  const { counters, recentRows, listed, hasCounter } = status;
  const rows = listed.map((it) => {
    const key = seriesKey("topic_samples_total", { topic: it.name });
    const history = hasCounter(it) ? counters.history(key, recentRows.of(it)) : [...(recentRows.of(it)?.values() ?? [])];
    const rate = (hasCounter(it) ? counters.rate(key) : undefined) ?? recentRows.rate(it);
    const isActive = history.some((value) => value > 0) || Boolean(rate);
    const last = el("span", { class: "quiet" }, it.to === undefined ? "" : `last row ${formatRecentTime(it.to)}`);
    return [link(it), isActive ? sparkline(history, { fromZero: true }) : last, isActive ? formatRate(rate) : "", it.rows === undefined ? "" : formatCount(it.rows)];
  });
  return card("Topics and tables", status, ["name", `last ${formatDuration((HISTORY_BUCKETS * HISTORY_STEP) / SECOND)}`, "rate", "rows"], rows);
}

/** What a finished recording holds, and when. */
export function contentList(status: Status): HTMLElement[] {
  const rows = status.listed.map((it) => status.allRows.complete(it)).map((it) => [
    link(it),
    sparkline(status.allRows.of(it), { fromZero: true }),
    it.rows === undefined ? "" : formatCount(it.rows),
    formatCount(it.fields.length),
    it.type ?? "table",
    it.from === undefined || it.to === undefined ? "" : formatRange({ from: it.from, to: it.to }),
  ]);
  return card("Contents", status, ["name", "rows over time", "rows", "fields", "type", "time"], rows);
}

/** Payload, losses and latency of the topics that this process records, those with losses first. */
export function topicDetails(metrics: Metrics, counters: Counters): HTMLElement[] {
  const time = (seconds: number | undefined): string => (seconds === undefined ? "" : formatDuration(seconds));
  const all = metrics.of("topic_samples_total").map((it) => ({ ...it, topic: it.labels["topic"] ?? "", lost: metrics.get("topic_lost_total", it.labels) ?? 0 }));
  all.sort((a, b) => Number(b.lost > 0) - Number(a.lost > 0) || a.topic.localeCompare(b.topic));
  const rows = all.slice(0, MAX_DETAILED_TOPICS).map(({ topic, labels, value, lost }) => [
    el("a", { href: tableUrl(topic) }, topicTitle(topic)),
    formatRate(counters.rate(seriesKey("topic_samples_total", labels))),
    formatRate(counters.rate(seriesKey("topic_bytes_total", labels)), "B"),
    formatCount(lost),
    time(metrics.get("topic_latency_seconds", { topic, quantile: "0.5" })),
    time(metrics.get("topic_latency_seconds", { topic, quantile: "0.99" })),
    time(metrics.get("topic_lag_seconds", labels)),
    formatCount(value),
  ]);
  return [
    scrolling("Topics of the bus", table("Topics of the bus", ["topic", "samples", "payload", "lost", "latency", "p99", "to disk", "total"], rows)),
    ...(all.length > rows.length ? [el("p", { class: "quiet" }, `/metrics has ${formatCount(all.length - rows.length)} more.`)] : []),
  ];
}
