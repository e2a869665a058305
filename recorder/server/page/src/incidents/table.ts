/** A table of incidents. */

import { el, scrolling, table } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { formatRecentTime, SECOND } from "../base/time.js";
import { type Incident, incidentUrl, machineOf } from "../data/incidents.js";
import { describeSignals } from "./events.js";

/** An incident is open until an operator has reviewed it. */
export const isOpen = ({ verdict }: Incident): boolean => verdict === "unreviewed";

export const durationOf = ({ from, to }: Incident): string => formatDuration((to - from) / SECOND);

export function statusBadge(incident: Incident): HTMLElement {
  const { ongoing, verdict } = incident;
  return isOpen(incident)
    ? el("span", { class: `badge ${ongoing ? "bad" : "warning"}` }, ongoing ? "ongoing" : "open")
    : el("span", { class: "badge" }, ongoing ? `${verdict}, ongoing` : verdict);
}

export function incidentTable(incidents: Incident[]): HTMLElement {
  const hasNotes = incidents.some(({ note }) => note !== "");
  const rows = incidents.map((it) => [
    statusBadge(it),
    el("a", { href: incidentUrl(it.id) }, machineOf(it) || it.id),
    it.kind,
    describeSignals(it.fields),
    formatRecentTime(it.from),
    durationOf(it),
    it.score?.toFixed(1) ?? "",
    ...(hasNotes ? [it.note] : []),
  ]);
  return scrolling("Incidents", table("Incidents", ["status", "machine", "kind", "signals", "start", "lasts", "score", ...(hasNotes ? ["note"] : [])], rows));
}
