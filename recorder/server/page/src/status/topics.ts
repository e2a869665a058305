/** The topics of the bus. */

import { el, formatDuration, formatSi, patch, table } from "../dom.js";
import type { Metrics } from "./metrics.js";

/** A topic with this many samples a second counts as regular, and is reported after `SILENCE_SECONDS` without any. */
const MIN_REGULAR_RATE = 1;
const SILENCE_SECONDS = 10;
/** How long a loss is reported as a problem. */
const RECENT_LOSS_SECONDS = 300;

/** Each metric's value and when it last changed, in seconds. Kept across views. */
const lastChanges = new Map<string, { value: number; since: number }>();

/** Seconds since a topic's metric changed or was first seen. */
function age(metrics: Metrics, name: string, topic: string): number {
  const value = metrics.get(name, { topic }) ?? 0;
  const key = `${name} ${topic}`;
  const last = lastChanges.get(key);
  if (last?.value === value) {
    return metrics.at - last.since;
  }
  lastChanges.set(key, { value, since: metrics.at });
  return 0;
}

/** Shows the topics and returns their problems. */
export function topics(section: HTMLElement, metrics: Metrics, before: Metrics | undefined): string[] {
  const uptime = metrics.get("uptime_seconds") ?? Infinity;
  const all = metrics.of("topic_samples_total").map(({ labels, value }) => {
    const topic = labels["topic"] ?? "";
    const lost = metrics.get("topic_lost_total", labels) ?? 0;
    const isRecent = age(metrics, "topic_lost_total", topic) < RECENT_LOSS_SECONDS;
    const isSilent = age(metrics, "topic_samples_total", topic) > SILENCE_SECONDS;
    const problems = [
      ...(lost > 0 && isRecent ? [`${topic}: ${formatSi(lost)} samples were lost`] : []),
      ...(value / uptime >= MIN_REGULAR_RATE && isSilent ? [`${topic} is silent`] : []),
    ];
    return { topic, labels, value, lost, problems };
  });
  all.sort((a, b) => Number(b.problems.length > 0) - Number(a.problems.length > 0) || a.topic.localeCompare(b.topic));
  const time = (seconds: number | undefined): string => (seconds === undefined ? "" : formatDuration(seconds));
  const rows = all.map(({ topic, labels, value, lost }) => [
    el("a", { href: `#/look?${new URLSearchParams({ table: topic }).toString()}` }, topic),
    `${formatSi(metrics.rate(before, "topic_samples_total", labels))}/s`,
    `${formatSi(metrics.rate(before, "topic_bytes_total", labels), "B")}/s`,
    formatSi(lost),
    time(metrics.get("topic_latency_seconds", { topic, quantile: "0.5" })),
    time(metrics.get("topic_latency_seconds", { topic, quantile: "0.99" })),
    time(metrics.get("topic_lag_seconds", labels)),
    formatSi(value),
  ]);
  const head = ["topic", "samples", "payload", "lost", "latency", "p99", "to disk", "total"];
  if (rows.length > 0) {
    patch(section, el("h2", {}, "Topics"), el("div", { class: "wide" }, table("Topics of the bus", head, rows)));
  }
  return all.flatMap(({ problems }) => problems);
}
