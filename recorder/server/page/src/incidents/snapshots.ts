/** The snapshots that were taken around an incident. */

import { el } from "../base/dom.js";
import { formatDuration, formatSi, plural } from "../base/format.js";
import { formatTime } from "../base/time.js";
import type { Snapshot } from "../data/incidents.js";

const NANOS_PER_MICRO = 1e3;
const NANOS_PER_SECOND = 1e9;
const MAX_LISTED_TOPICS = 20;

export function describeSnapshot({ id, site, start_ns, end_ns, samples, bytes, topics, complete, interrupted, left_out, command }: Snapshot): HTMLElement {
  const badges = [...(complete ? [] : ["uploading"]), ...(interrupted ? ["interrupted"] : []), ...(left_out === null ? [] : [`left out: ${left_out}`])].map((text) => el("span", { class: "badge" }, text));
  const duration = formatDuration((end_ns - start_ns) / NANOS_PER_SECOND);
  const names = topics.slice(0, MAX_LISTED_TOPICS).map(({ topic }) => topic);
  const more = topics.length > names.length ? `, and ${String(topics.length - names.length)} more` : "";
  return el(
    "div",
    { class: "snapshot" },
    el("p", {}, el("code", {}, id), site === null ? " " : ` from ${site} `, ...badges),
    el("p", { class: "quiet" }, `${formatTime(start_ns / NANOS_PER_MICRO)}, for ${duration}, ${plural(samples, "sample")}, ${formatSi(bytes, "B")}`),
    el("p", {}, `${names.join(", ")}${more}`),
    el("pre", {}, command),
  );
}
