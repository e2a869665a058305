/** What needs an operator: open incidents and firing alerts. */

import { el } from "../base/dom.js";
import type { Incident } from "../data/incidents.js";
import type { Mark } from "../data/marks.js";
import { eventList } from "../incidents/events.js";
import { incidentTable, isOpen } from "../incidents/table.js";

const MAX_LISTED = 5;

/** Ongoing ones first. Nothing if there has never been an incident. */
export function openIncidents(all: Incident[]): HTMLElement[] {
  const open = all.filter(isOpen).sort((a, b) => Number(b.ongoing) - Number(a.ongoing));
  const link = el("a", { href: "#/incidents" }, open.length > MAX_LISTED ? `${String(open.length - MAX_LISTED)} more` : "All incidents");
  const head = el("div", { class: "head" }, el("h2", {}, open.length > 0 ? "Open incidents" : "No open incidents"), link);
  return all.length === 0 ? [] : [head, ...(open.length > 0 ? [incidentTable(open.slice(0, MAX_LISTED))] : [])];
}

export function firingAlerts(events: Mark[]): HTMLElement[] {
  const firing = events.filter(({ isActive }) => isActive);
  return firing.length === 0 ? [] : [el("h2", {}, "Firing alerts"), eventList(firing)];
}
