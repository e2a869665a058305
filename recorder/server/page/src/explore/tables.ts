/** The list of all topics and tables. */

import { el, scrolling, table } from "../base/dom.js";
import { formatCount } from "../base/format.js";
import { formatRange } from "../base/time.js";
import { type Table, tableTitle } from "../data/schema.js";
import { tableUrl } from "../view/url.js";

const MAX_LISTED_TABLES = 300;
const MAX_LISTED_NAMES = 5;

function names(all: string[]): string {
  return all.slice(0, MAX_LISTED_NAMES).join(", ") + (all.length > MAX_LISTED_NAMES ? ` and ${formatCount(all.length - MAX_LISTED_NAMES)} more` : "");
}

export function tableList(tables: Table[]): HTMLElement[] {
  const rows = tables.slice(0, MAX_LISTED_TABLES).map((it) => [
    el("a", { href: tableUrl(it.name) }, tableTitle(it)),
    it.type ?? names(it.fields.map(({ name }) => name)),
    names(it.tags),
    it.rows === undefined ? "" : formatCount(it.rows),
    it.from === undefined || it.to === undefined ? "" : formatRange({ from: it.from, to: it.to }),
  ]);
  const more = tables.length - rows.length;
  return [
    scrolling("Topics and tables", table("Topics and tables", ["name", "type or fields", "tags", "rows", "time"], rows)),
    ...(more > 0 ? [el("p", { class: "quiet" }, `The search box finds ${formatCount(more)} more.`)] : []),
  ];
}
