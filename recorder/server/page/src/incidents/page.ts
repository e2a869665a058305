/** The Incidents page: the list, or one incident. */

import { el, patch, select } from "../base/dom.js";
import { poll } from "../base/poll.js";
import { errorMessage, token } from "../base/server.js";
import { type Incident, machineOf, queryIncidents } from "../data/incidents.js";
import { queryMarks } from "../data/marks.js";
import { showIncident } from "./detail.js";
import { describeSignals, eventList } from "./events.js";
import { incidentTable, isOpen } from "./table.js";

const REFRESH_INTERVAL_MS = 2000;
const MAX_INCIDENTS = 1000;
const MAX_LISTED = 200;
const MAX_OTHER_EVENTS = 50;

/** Shows the page until `signal` aborts. */
export function incidentsPage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  const id = parameters.get("id");
  if (id !== null) {
    showIncident(root, id, signal);
    return;
  }
  const errorBox = el("p", { role: "alert", class: "problem" });
  const [list, others] = [el("section", { class: "card" }, el("p", { class: "quiet" }, "Loading …")), el("section", {})];
  let all: { incidents: Incident[]; more: boolean } | undefined;
  const show = (): void => {
    const text = search.value.trim().toLowerCase();
    const isWanted = (it: Incident): boolean =>
      (status.value === "all" || isOpen(it)) && [machineOf(it), it.kind, describeSignals(it.fields), it.note, it.id].join(" ").toLowerCase().includes(text);
    const shown = all?.incidents.filter(isWanted) ?? [];
    const why = token.get()
      ? ["There are no incidents, or this token lacks ", el("code", {}, "--read incident"), "."]
      : ["There are no incidents. A detector reports them: ", el("code", {}, "tidewire detect"), ", or a node of the kind detect."];
    const none = all?.incidents.length === 0 ? why : ["No incident matches."];
    const rest = shown.length > MAX_LISTED || all?.more ? [el("p", { class: "quiet" }, "These are the newest. The table incident has all.")] : [];
    patch(list, shown.length > 0 ? incidentTable(shown.slice(0, MAX_LISTED)) : el("p", { class: "quiet" }, ...none), ...rest);
  };
  const search = el("input", { type: "search", placeholder: "Filter", "aria-label": "Filter", oninput: show });
  const status = select([["all", "All"], ["open", "Open"]], "all", show, { "aria-label": "Status" });
  root.replaceChildren(el("div", { class: "toolbar" }, el("h2", {}, "Incidents"), el("div", { class: "controls end" }, search, status)), errorBox, list, others);
  poll(REFRESH_INTERVAL_MS, async () => {
    try {
      const [found, marks] = await Promise.all([queryIncidents({ limit: MAX_INCIDENTS }, signal), queryMarks(undefined, signal)]);
      const events = marks.filter(({ source }) => source !== "incident");
      all = found;
      show();
      patch(others, ...(events.length > 0 ? [el("div", { class: "card" }, el("h2", {}, "Alerts and other anomalies"), eventList(events, MAX_OTHER_EVENTS))] : []));
      errorBox.textContent = "";
    } catch (error) {
      errorBox.textContent = errorMessage(error);
    }
  }, signal);
}
