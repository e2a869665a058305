/** The problems of the server, its nodes and its bus; or one line that says that there are none. */

import { el } from "../base/dom.js";
import { formatDuration, formatSi, plural } from "../base/format.js";
import { clusterProblems, membersOf } from "./cluster.js";
import { describeMismatch, type Graph, topicTitle } from "./graph/graph.js";
import { type Metric, type Metrics, seriesKey } from "./metrics.js";
import { nodesThatAre, nodeTitle } from "./nodes.js";
import type { Status } from "./status.js";

/** Less free space is a problem. */
const LOW_DISK_BYTES = 1 << 30;
const MAX_DETECTOR_LAG_SECONDS = 1;
/** A topic with this many samples a second counts as regular, and is reported after `SILENCE_SECONDS` without any. */
const MIN_REGULAR_RATE = 1;
const SILENCE_SECONDS = 10;
/** How long a loss is reported. */
const RECENT_LOSS_SECONDS = 300;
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

/** The worst first. */
function problemsOf({ counters, cluster, graph }: Status, metrics: Metrics): string[] {
  const age = ({ name, labels }: Metric): number => counters.age(seriesKey(name, labels));
  const losses = (name: string): Metric[] => metrics.of(name).filter((it) => it.value > 0 && age(it) < RECENT_LOSS_SECONDS);
  const topic = ({ labels }: Metric): string => labels["topic"] ?? "";
  const free = metrics.get("disk_free_bytes") ?? Infinity;
  const damaged = metrics.get("damaged_files") ?? 0;
  const uptime = metrics.get("uptime_seconds") ?? Infinity;
  const lagging = metrics.of("detector_lag_seconds").filter(({ value }) => value >= MAX_DETECTOR_LAG_SECONDS);
  const silent = metrics.of("topic_samples_total").filter((it) => graph?.live && it.value / uptime >= MIN_REGULAR_RATE && age(it) > SILENCE_SECONDS && !hasEnded(topic(it), graph));
  return [
    ...(metrics.get("refusing") ? ["Disk writes are failing: new data is not recorded"] : []),
    ...(free < LOW_DISK_BYTES ? [`The disk has ${formatSi(free, "B")} left`] : []),
    ...(damaged > 0 ? [`The recording has ${plural(damaged, "damaged file")}: tidewire verify says what to do`] : []),
    ...clusterProblems(cluster),
    ...few(nodesThatAre("down", metrics).map((it) => `${nodeTitle(it)} is down`), "nodes are down"),
    ...few(lagging.map((it) => `Detector ${nodeTitle(it)} is ${formatDuration(it.value)} behind: its incidents come late`), "detectors are behind"),
    ...few(losses("detector_lost_total").map((it) => `Detector ${nodeTitle(it)} has lost ${plural(it.value, "sample")}`), "detectors have lost samples"),
    ...few(losses("topic_lost_total").map((it) => `${topicTitle(topic(it))} has lost ${plural(it.value, "sample")}`), "topics have lost samples"),
    ...few(graph?.mismatches.map((it) => describeMismatch(it, graph)) ?? [], "mismatches are in the graph"),
    ...few(silent.map((it) => `${topicTitle(topic(it))} is silent`), "topics are silent"),
  ];
}

function summary({ isLive, cluster, tables, graph }: Status, metrics: Metrics): string {
  const counted = (count: number, noun: string, state: string): string[] => (count > 0 ? [`${plural(count, noun)} ${state}`] : []);
  return [
    isLive ? (graph?.live ? "Recording" : "Receiving data") : tables?.length === 0 ? "Waiting for data" : "No data is arriving",
    ...counted(nodesThatAre("running", metrics).length, "node", "running"),
    ...counted(metrics.of("detector_lag_seconds").length, "detector", "up to date"),
    ...counted(membersOf(cluster).length, "recorder", "reachable"),
  ].join(" · ");
}

export function health(status: Status): HTMLElement[] {
  const { metrics, errors, tables } = status;
  const failures = [...Map.groupBy([...errors.keys()].sort(), (part) => errors.get(part))].flatMap(([text, parts]) => (text ? [`Cannot read the ${parts.join(", ")}: ${text}`] : []));
  // The header says that the server is unreachable.
  if (errors.get("metrics") === "") {
    return [el("p", {}, el("strong", {}, "Health unknown"), el("span", {}, "What follows may be out of date"))];
  }
  const problems = [...(metrics ? problemsOf(status, metrics) : []), ...failures];
  if (problems.length > 0) {
    return [el("ul", { class: "problems" }, ...problems.map((text) => el("li", {}, text)))];
  }
  return [metrics && tables ? el("p", { class: "well" }, el("strong", {}, "Server healthy"), el("span", {}, summary(status, metrics))) : el("p", {}, el("span", {}, "Loading …"))];
}
