/** The write rate of each table, whose rows arrive over HTTP or as line protocol. */

import { allFields, source } from "../charts/schema.js";
import { el, formatSi, patch, table } from "../dom.js";
import { influx } from "../server.js";

const RATE_WINDOW_SECONDS = 10;
/** Each table costs one query. */
const MAX_COUNTED_TABLES = 50;

/** Shows the tables, except the bus's `topics`, which have their own section. */
export async function tables(section: HTMLElement, topics: Set<string>, signal: AbortSignal): Promise<void> {
  const all = [...(await allFields(signal)).keys()].filter((table) => !topics.has(table));
  if (all.length === 0) {
    section.replaceChildren();
    return;
  }
  const counted = all.slice(0, MAX_COUNTED_TABLES);
  const sources = await Promise.all(counted.map((table) => source(table, signal)));
  const queries = sources.map((source) => `SELECT count(*) FROM ${source} WHERE time > now() - ${String(RATE_WINDOW_SECONDS)}s`);
  const results = await influx(queries.join("; "), signal);
  const rows = results.map(([series]) => Math.max(0, ...(series?.values[0] ?? []).slice(1).map(Number)));
  const list = counted.map((title, at) => [
    el("a", { href: `#/look?${new URLSearchParams({ table: title }).toString()}` }, title),
    `${formatSi((rows[at] ?? 0) / RATE_WINDOW_SECONDS)}/s`,
  ]);
  const more = all.length > MAX_COUNTED_TABLES ? `, the first ${String(MAX_COUNTED_TABLES)} of ${String(all.length)}` : "";
  patch(section, el("h2", {}, "Tables"), el("div", { class: "wide" }, table(`Write rate by table${more}`, ["table", "rows"], list)));
}
