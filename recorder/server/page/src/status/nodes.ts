/** The nodes of the launch file, by site. */

import { formatLocalTime } from "../charts/times.js";
import { el, formatSi, table } from "../dom.js";
import type { Metric, Metrics } from "./metrics.js";

const title = ({ labels }: Metric): string => [labels["site"], labels["node"]].filter(Boolean).join("/");

/** Host names that refer to the local machine. */
const LOCAL_HOST = /^(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])$/;

/** The URL of a node's dashboard as this browser can reach it, unless it is this dashboard. */
function dashboardUrl(metrics: Metrics, node: Metric): string | undefined {
  const found = metrics.of("node_page").find((it) => title(it) === title(node))?.labels["page"];
  if (found === undefined) {
    return undefined;
  }
  const url = new URL(found);
  if (LOCAL_HOST.test(url.hostname) && !LOCAL_HOST.test(location.hostname)) {
    url.hostname = location.hostname;
  }
  const isSameHost = url.hostname === location.hostname || LOCAL_HOST.test(url.hostname);
  return isSameHost && url.port === location.port ? undefined : url.href;
}

/** In the order in which they are shown. */
const STATES = ["down", "running", "exited"];

function state(metrics: Metrics, node: Metric): string {
  return metrics.get("node_ended", node.labels) === 1 ? "exited" : node.value === 0 ? "down" : "running";
}

/** A message for each node that is down. */
export function nodeProblems(metrics: Metrics): string[] {
  return metrics.of("node_up").filter((node) => state(metrics, node) === "down").map((node) => `${title(node)} is down`);
}

/** The table of nodes; empty if no launcher reports any. */
export function nodes(metrics: Metrics, before: Metrics | undefined): HTMLElement[] {
  const all = metrics.of("node_up").map((node) => ({ node, is: state(metrics, node) }));
  if (all.length === 0) {
    return [];
  }
  all.sort((a, b) => STATES.indexOf(a.is) - STATES.indexOf(b.is) || title(a.node).localeCompare(title(b.node)));
  const rows = all.map(({ node, is }) => {
    const { labels } = node;
    const href = dashboardUrl(metrics, node);
    const name = labels["node"] ?? "";
    const share = metrics.of("node_share").find((it) => title(it) === title(node))?.labels ?? {};
    return [
      labels["site"] ?? "",
      href === undefined ? name : el("a", { href }, `${name}: dashboard`),
      labels["kind"] ?? "program",
      is === "down" ? el("strong", { class: "bad" }, is) : is,
      `${formatSi(metrics.rate(before, "node_samples_total", labels))}/s`,
      formatSi(metrics.get("node_restarts_total", labels) ?? 0),
      share["host"] ?? "",
      share["class"] ?? "",
      share["priority"] ?? "",
      (metrics.get("node_processors", labels) ?? 0).toFixed(2),
      formatSi(metrics.get("node_memory_held_bytes", labels) ?? 0, "B"),
    ];
  });
  const head = ["site", "node", "kind", "state", "samples", "restarts", "host", "class", "priority", "CPUs", "memory"];
  return [
    el("h2", {}, "Sites and nodes"),
    el("div", { class: "wide" }, table("Nodes of the launch file", head, rows)),
    ...resourceChanges(metrics),
  ];
}

/** What the resource manager has changed, the newest first. */
function resourceChanges(metrics: Metrics): HTMLElement[] {
  const head = ["node", "setting", "before", "after", "reason"];
  const rows = metrics.of("node_step_seconds")
    .sort((a, b) => b.value - a.value)
    .map(({ labels, value }) => [formatLocalTime(value * 1000).slice(11), ...head.map((name) => labels[name] ?? "")]);
  return rows.length === 0 ? [] : [
    el("h2", {}, "Resources"),
    el("div", { class: "wide" }, table("Recent changes by the resource manager", ["time", ...head], rows)),
  ];
}
