/** The nodes of the launch file, by site. */

import { el, scrolling, table } from "../base/dom.js";
import { formatDuration, formatSi } from "../base/format.js";
import { formatRecentTime, SECOND } from "../base/time.js";
import { type Counters, formatRate } from "./counters.js";
import { type Metric, type Metrics, seriesKey } from "./metrics.js";

export const nodeTitle = ({ labels }: Metric): string => [labels["site"], labels["node"]].filter(Boolean).join("/");

/** Host names that refer to the local machine. */
const LOCAL_HOST = /^(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])$/;

/** The URL of a node's dashboard as this browser can reach it, unless it is this dashboard. */
function dashboardUrl(metrics: Metrics, node: Metric): string | undefined {
  const found = metrics.of("node_page").find((it) => nodeTitle(it) === nodeTitle(node))?.labels["page"];
  if (found === undefined || !/^https?:/.test(found) || !URL.canParse(found)) {
    return undefined;
  }
  const url = new URL(found);
  if (LOCAL_HOST.test(url.hostname) && !LOCAL_HOST.test(location.hostname)) {
    url.hostname = location.hostname;
  }
  const isSameHost = url.hostname === location.hostname || LOCAL_HOST.test(url.hostname);
  return isSameHost && url.port === location.port ? undefined : url.href;
}

/** Links to the other recorders' dashboards. */
export function dashboardLinks(metrics: Metrics): HTMLElement[] {
  return metrics.of("node_up").flatMap((node) => {
    const href = dashboardUrl(metrics, node);
    return href === undefined ? [] : [el("a", { href }, `${node.labels["node"] ?? ""}: dashboard`)];
  });
}

/** In the order in which they are shown. */
const STATES = ["down", "running", "exited"];

function state(metrics: Metrics, node: Metric): string {
  return metrics.get("node_ended", node.labels) === 1 ? "exited" : node.value === 0 ? "down" : "running";
}

export function runningNodes(metrics: Metrics): Metric[] {
  return metrics.of("node_up").filter((node) => state(metrics, node) === "running");
}

/** The table of nodes; empty if no launcher reports any. */
export function nodeTable(metrics: Metrics, counters: Counters): HTMLElement[] {
  const all = metrics.of("node_up").map((node) => ({ node, is: state(metrics, node) }));
  if (all.length === 0) {
    return [];
  }
  all.sort((a, b) => STATES.indexOf(a.is) - STATES.indexOf(b.is) || nodeTitle(a.node).localeCompare(nodeTitle(b.node)));
  const rows = all.map(({ node, is }) => {
    const { labels } = node;
    const href = dashboardUrl(metrics, node);
    const name = labels["node"] ?? "";
    const share = metrics.of("node_share").find((it) => nodeTitle(it) === nodeTitle(node))?.labels ?? {};
    const memory = metrics.get("node_memory_held_bytes", labels);
    const { kind, ...ofDetector } = labels;
    const [lag, lost] = [metrics.get("detector_lag_seconds", ofDetector), metrics.get("detector_lost_total", ofDetector)];
    return [
      labels["site"] ?? "",
      href === undefined ? name : el("a", { href }, name),
      kind ?? "program",
      is === "down" ? el("strong", { class: "bad" }, is) : is,
      formatRate(counters.rate(seriesKey("node_samples_total", labels))),
      lag === undefined ? "" : formatDuration(lag),
      lost === undefined ? "" : formatSi(lost),
      formatSi(metrics.get("node_restarts_total", labels) ?? 0),
      share["host"] ?? "",
      share["class"] ?? "",
      share["priority"] ?? "",
      (metrics.get("node_processors", labels) ?? 0).toFixed(2),
      memory ? formatSi(memory, "B") : "",
    ];
  });
  const head = ["site", "node", "kind", "state", "samples", "lag", "lost", "restarts", "host", "class", "priority", "CPUs", "memory"];
  return [scrolling("Nodes of the launch file", table("Nodes of the launch file", head, rows))];
}

/** What the resource manager has changed, the newest first. */
export function resourceSteps(metrics: Metrics): HTMLElement[] {
  const head = ["node", "setting", "before", "after", "reason"];
  const rows = metrics.of("node_step_seconds")
    .sort((a, b) => b.value - a.value)
    .map(({ labels, value }) => [formatRecentTime(value * SECOND), ...head.map((name) => labels[name] ?? "")]);
  return rows.length === 0 ? [] : [scrolling("Resource steps", table("Recent changes by the resource manager", ["time", ...head], rows))];
}
