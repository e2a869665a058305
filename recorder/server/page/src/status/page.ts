/** The status page, with problems at the top. */

import { el, formatSi, patch } from "../dom.js";
import { errorMessage, serverEvents } from "../server.js";
import { cluster } from "./cluster.js";
import { liveEvents } from "./events.js";
import { Metrics } from "./metrics.js";
import { nodeProblems, nodes } from "./nodes.js";
import { tables } from "./tables.js";
import { topics } from "./topics.js";

const REFRESH_INTERVAL_MS = 1000;
const REFRESHES_PER_TABLE_COUNT = 5;
/** Less free space is reported as a problem. */
const LOW_DISK_BYTES = 1 << 30;

/** Shows the page until `signal` aborts. */
export function statusPage(root: HTMLElement, _: URLSearchParams, signal: AbortSignal): void {
  const problems = el("ul", { class: "problems", "aria-label": "Problems", "aria-live": "polite" });
  const cards = el("dl", { class: "cards" });
  const bus = el("section", {});
  const tableSection = el("section", {});
  const graph = el("section", {});
  const clusterSection = el("section", {});
  root.replaceChildren(
    problems,
    cards,
    el("section", {}, el("h2", {}, "Anomalies and alerts"), liveEvents(signal)),
    bus,
    tableSection,
    graph,
    clusterSection,
  );

  const showProblems = (messages: string[]): void => {
    patch(problems, ...messages.map((text) => el("li", {}, text)));
  };
  /** Why tables could not be counted. */
  let countError = "";
  let clusterProblems: string[] = [];
  let before: Metrics | undefined;
  let count = 0;
  const show = (metrics: Metrics): void => {
    const free = metrics.get("disk_free_bytes") ?? Infinity;
    showProblems([
      ...(metrics.get("refusing") ? ["Disk writes are failing: new data is not recorded"] : []),
      ...(free < LOW_DISK_BYTES ? [`The disk has ${formatSi(free, "B")} left`] : []),
      ...nodeProblems(metrics),
      ...topics(bus, metrics, before),
      ...clusterProblems,
      ...(countError ? [countError] : []),
    ]);
    const card = (title: string, text: string): HTMLElement => el("div", {}, el("dt", {}, title), el("dd", {}, text));
    const size = (name: string): string => formatSi(metrics.get(name) ?? 0, "B");
    patch(
      cards,
      card("Samples", `${formatSi(metrics.rate(before, "samples_total"))}/s`),
      card("Points over HTTP", `${formatSi(metrics.rate(before, "points_stored_total"))}/s`),
      card("Not on disk yet", formatSi(metrics.get("lag") ?? 0)),
      card("Recording", size("disk_bytes")),
      card("Free space", size("disk_free_bytes")),
      card("Memory", size("memory_bytes")),
    );
    patch(graph, ...nodes(metrics, before));
    if (count % REFRESHES_PER_TABLE_COUNT === 0) {
      const onBus = new Set(metrics.of("topic_samples_total").map(({ labels }) => labels["topic"] ?? ""));
      void cluster(clusterSection, signal).then((messages) => { clusterProblems = messages; }, () => undefined);
      void tables(tableSection, onBus, signal).then(() => { countError = ""; }, (error: unknown) => { countError = errorMessage(error); });
    }
    count += 1;
    before = metrics;
  };
  const tick = async (): Promise<void> => {
    try {
      if (!document.hidden) {
        show(await Metrics.read(signal));
      }
    } catch (error) {
      const text = errorMessage(error);
      if (text) {
        showProblems([text]);
      }
    }
    if (!signal.aborted) {
      setTimeout(() => void tick(), REFRESH_INTERVAL_MS);
    }
  };
  serverEvents.addEventListener("there", () => { before = undefined; }, { signal });
  void tick();
}
