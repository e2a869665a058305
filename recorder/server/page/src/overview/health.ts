/** The problems of the server, its nodes and its bus; or one line that says that there are none. */

import { el } from "../base/dom.js";
import { formatDuration, plural } from "../base/format.js";
import { membersOf } from "./cluster.js";
import { describeMismatch, type Graph, topicTitle } from "./graph/graph.js";
import { type Metric, type Metrics, seriesKey } from "./metrics.js";
import { runningNodes } from "./nodes.js";
import type { Problem, Status } from "./status.js";

/** A topic with this many samples a second counts as regular, and is reported after `SILENCE_SECONDS` without any. */
const MIN_REGULAR_RATE = 1;
const SILENCE_SECONDS = 10;
const MAX_PROBLEMS_OF_A_KIND = 4;

/** The first of many similar problems, so that they do not hide the others. */
function few(problems: string[], what: string): string[] {
  const more = problems.length - MAX_PROBLEMS_OF_A_KIND;
  return more > 1 ? [...problems.slice(0, MAX_PROBLEMS_OF_A_KIND), `${String(more)} more ${what}`] : problems;
}

/** Whether a topic's writers have all ended as they should. */
function hasEnded(topic: string, { nodes, topics, edges }: Graph): boolean {
  const ids = new Set(topics.filter(({ name }) => name === topic).map(({ id }) => id));
  const writers = new Set(edges.filter(({ to }) => ids.has(to)).map(({ from }) => from));
  return writers.size > 0 && nodes.every(({ id, state }) => !writers.has(id) || state === "exited");
}

/** What only a page that watches the graph can tell. */
function graphProblems({ counters, graph }: Status, metrics: Metrics): string[] {
  const age = ({ name, labels }: Metric): number => counters.age(seriesKey(name, labels));
  const topic = ({ labels }: Metric): string => labels["topic"] ?? "";
  const uptime = metrics.get("uptime_seconds") ?? Infinity;
  const silent = metrics.of("topic_samples_total").filter((it) => graph?.live && it.value / uptime >= MIN_REGULAR_RATE && age(it) > SILENCE_SECONDS && !hasEnded(topic(it), graph));
  return [
    ...few(graph?.mismatches.map((it) => describeMismatch(it, graph)) ?? [], "mismatches are in the graph"),
    ...few(silent.map((it) => `${topicTitle(topic(it))} is silent`), "topics are silent"),
  ];
}

/** The pages that have more on a kind of problem. */
const PAGES: Partial<Record<string, string>> = { firing_alert: "#/alerts", failing_rule: "#/alerts", undeliverable: "#/alerts", robot: "#/fleet" };

function problemItem({ kind, severity, text }: Problem): HTMLElement {
  const sentence = severity === "fail" ? `New data is not recorded: ${text}` : text.charAt(0).toUpperCase() + text.slice(1);
  const href = PAGES[kind];
  return el("li", { "data-kind": kind, class: severity === "notice" && kind !== "firing_alert" ? "warning" : "" }, href === undefined ? sentence : el("a", { href }, sentence));
}

function summary({ isLive, cluster, tables, graph }: Status, metrics: Metrics): string {
  const counted = (count: number, noun: string, state: string): string[] => (count > 0 ? [`${plural(count, noun)} ${state}`] : []);
  return [
    isLive ? (graph?.live ? "Recording" : "Receiving data") : tables?.length === 0 ? "Waiting for data" : "No data is arriving",
    ...counted(runningNodes(metrics).length, "node", "running"),
    ...counted(metrics.of("detector_lag_seconds").length, "detector", "up to date"),
    ...counted(membersOf(cluster).filter(({ answers }) => answers).length, "recorder", "reachable"),
    ...metrics.of("backup_age_seconds").map(({ value }) => `last backup ${formatDuration(value)} ago`),
  ].join(" · ");
}

export function health(status: Status): HTMLElement[] {
  const { metrics, problems, cluster, errors, tables } = status;
  const failures = [...Map.groupBy([...errors.keys()].sort(), (part) => errors.get(part))].flatMap(([text, parts]) => (text ? [`Cannot read the ${parts.join(", ")}: ${text}`] : []));
  // The header says that the server is unreachable.
  if (errors.get("metrics") === "") {
    return [el("p", {}, el("strong", {}, "Health unknown"), el("span", {}, "What follows may be out of date"))];
  }
  const others = [...(cluster.problem ? [cluster.problem] : []), ...(metrics ? graphProblems(status, metrics) : []), ...failures];
  const items = [...(problems ?? []).map(problemItem), ...others.map((text) => el("li", {}, text))];
  if (items.length > 0) {
    return [el("ul", { class: "problems" }, ...items)];
  }
  return [metrics && tables && problems ? el("p", { class: "well" }, el("strong", {}, "Server healthy"), el("span", {}, summary(status, metrics))) : el("p", {}, el("span", {}, "Loading …"))];
}
