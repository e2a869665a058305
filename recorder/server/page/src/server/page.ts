/** The Server page: its health, its resources, its running queries, its background work and its cluster. */

import { el } from "../base/dom.js";
import { poll } from "../base/poll.js";
import { errorMessage, getJson } from "../base/server.js";
import { type Cluster, clusterTables, membersOf } from "../overview/cluster.js";
import { fill } from "../overview/fold.js";
import { Metrics } from "../overview/metrics.js";
import { resourceTiles, workTable } from "./figures.js";
import { RunningQueries } from "./queries.js";

const POLL_INTERVAL_MS = 2000;

interface Health {
  status: "pass" | "warn" | "fail";
  message: string;
  version: string;
}

/** A server that accepts no writes says why in a response with an error's status. */
async function readHealth(signal: AbortSignal): Promise<HTMLElement> {
  const problems = (text: string): HTMLElement => el("ul", { class: "problems" }, el("li", {}, text));
  try {
    const { status, message, version } = await getJson<Health>("health", {}, signal);
    return status === "pass" ? el("p", { class: "well" }, el("strong", {}, "Server healthy"), el("span", {}, `Version ${version}`)) : problems(message);
  } catch (error) {
    return problems(errorMessage(error) || "Health unknown");
  }
}

/** Shows the page until `signal` aborts. */
export function serverPage(root: HTMLElement, _: URLSearchParams, signal: AbortSignal): void {
  const health = el("section", { class: "health", "aria-label": "Health", "aria-live": "polite" });
  const problem = el("p", { class: "problem" });
  const tiles = el("dl", { class: "tiles", hidden: true });
  const queries = new RunningQueries(signal);
  const work = el("section", { class: "card work", hidden: true });
  const members = el("section", { class: "card members", hidden: true });

  const refresh = async (): Promise<void> => {
    fill(health, [await readHealth(signal)]);
    try {
      const metrics = await Metrics.read(signal);
      fill(tiles, resourceTiles(metrics));
      fill(work, [el("h2", {}, "Background work since the start"), workTable(metrics)]);
      await queries.refresh();
      const cluster = await getJson<Cluster>("api/v1/cluster", {}, signal);
      fill(members, membersOf(cluster).length > 0 ? [el("h2", {}, "Cluster"), ...clusterTables(cluster)] : []);
      problem.textContent = "";
    } catch (error) {
      problem.textContent = errorMessage(error);
    }
  };
  root.replaceChildren(el("div", { class: "overview" }, health, problem, tiles, queries.element, work, members));
  poll(POLL_INTERVAL_MS, refresh, signal);
}
