/** The Overview page: health, what needs an operator, rates or contents, the graph, and folded details. */

import { el } from "../base/dom.js";
import { eventList } from "../incidents/events.js";
import { clusterTables, membersOf } from "./cluster.js";
import { firingAlerts, openIncidents } from "./events.js";
import { fill, Fold } from "./fold.js";
import { GraphCard } from "./graph/card.js";
import { health } from "./health.js";
import { dashboardLinks, nodeTable, resourceSteps } from "./nodes.js";
import { Status } from "./status.js";
import { contentList, rateList, topicDetails } from "./tables.js";
import { tiles } from "./tiles.js";
import { Uploads } from "./upload.js";
import { welcome } from "./welcome.js";

/** Shows the page until `signal` aborts. */
export function overviewPage(root: HTMLElement, _: URLSearchParams, signal: AbortSignal): void {
  const card = (name: string): HTMLElement => el("section", { class: `card ${name}`, hidden: true });
  const healthBox = el("section", { class: "health", "aria-label": "Health", "aria-live": "polite" });
  const [incidents, alerts, tableCard] = [card("open-incidents"), card("firing"), card("rates")];
  const figures = el("dl", { class: "tiles", hidden: true });
  const start = welcome();
  const graphCard = new GraphCard();
  const folds = {
    events: new Fold("Anomalies and alerts"),
    topics: new Fold("Latency and losses by topic"),
    nodes: new Fold("Nodes"),
    steps: new Fold("Resource steps"),
    cluster: new Fold("Cluster"),
  };

  const show = (): void => {
    const { metrics, tables, graph, counters, cluster, events, isLive } = status;
    fill(healthBox, health(status));
    fill(incidents, openIncidents(status.incidents));
    fill(alerts, firingAlerts(events));
    start.hidden = tables?.length !== 0 || (graph?.topics.length ?? 0) > 0;
    uploads.zone.hidden = !tables;
    uploads.zone.classList.toggle("large", !start.hidden);
    folds.events.show(events.length, () => [eventList(events)]);
    folds.cluster.show(membersOf(cluster).length, () => clusterTables(cluster));
    if (metrics && tables) {
      fill(figures, start.hidden ? tiles(status, metrics, tables) : []);
      fill(tableCard, isLive ? rateList(status) : contentList(status));
      graphCard.show(graph, status.graphCounters, dashboardLinks(metrics));
      folds.topics.show(isLive ? metrics.of("topic_samples_total").length : 0, () => topicDetails(metrics, counters));
      folds.nodes.show(metrics.of("node_up").length, () => nodeTable(metrics, counters));
      folds.steps.show(metrics.of("node_step_seconds").length, () => resourceSteps(metrics));
    }
  };
  const status = new Status(show, signal);
  const uploads = new Uploads(() => status.refresh(), signal);
  const columns = el("div", { class: "columns" }, tableCard, graphCard.element);
  const details = Object.values(folds).map(({ element }) => element);
  root.replaceChildren(el("div", { class: "overview" }, healthBox, uploads.list, start, alerts, incidents, figures, columns, ...details, uploads.zone));
  show();
}
