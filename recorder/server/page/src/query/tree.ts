/** The schema tree: tables that open to their columns. */

import { button, el } from "../base/dom.js";
import { formatCount } from "../base/format.js";
import { icon, iconButton } from "../base/icons.js";
import { type Table, tableTitle } from "../data/schema.js";
import { columnsOf } from "./columns.js";

const MAX_LISTED_TABLES = 200;
const MAX_LISTED_COLUMNS = 300;

export interface TreeActions {
  insertTable: (table: Table) => void;
  insertColumn: (name: string) => void;
  showRows: (table: Table) => void;
}

function rest(count: number): HTMLElement[] {
  return count > 0 ? [el("li", { class: "quiet" }, `The filter finds ${formatCount(count)} more.`)] : [];
}

/** It starts open if only some of its columns match. */
function branch(table: Table, matches: (name: string) => boolean, actions: TreeActions): HTMLElement {
  const title = tableTitle(table);
  const isFound = matches(title) || matches(table.name);
  const list = el("ul", {});
  const setOpen = (isOpen: boolean): void => {
    const columns = isOpen ? columnsOf(table).filter(({ name }) => isFound || matches(name)) : [];
    const items = columns.slice(0, MAX_LISTED_COLUMNS).map(({ name, detail }) =>
      el("li", {}, el("button", { type: "button", title: `Insert ${name}`, onclick: () => { actions.insertColumn(name); } }, el("span", {}, name), el("small", {}, detail))),
    );
    toggle.setAttribute("aria-expanded", String(isOpen));
    list.replaceChildren(...items, ...rest(columns.length - items.length));
  };
  const toggle = button(icon("right"), () => { setOpen(list.children.length === 0); }, { title: [title, table.type ?? ""].join("\n").trim() });
  toggle.append(el("span", {}, title), el("small", {}, table.rows === undefined ? "" : formatCount(table.rows)));
  setOpen(!isFound);
  const tools = [iconButton("plus", `Insert ${title}`, () => { actions.insertTable(table); }), iconButton("play", `Show the newest rows of ${title}`, () => { actions.showRows(table); })];
  return el("li", {}, el("div", {}, toggle, ...tools), list);
}

export function schemaTree(tables: Table[], actions: TreeActions): HTMLElement[] {
  const filter = el("input", { type: "search", placeholder: "Filter tables and columns", "aria-label": "Filter tables and columns" });
  const list = el("ul", { class: "tree" });
  const show = (): void => {
    const wanted = filter.value.trim().toLowerCase();
    const matches = (name: string): boolean => name.toLowerCase().includes(wanted);
    const found = tables.filter((it) => matches(tableTitle(it)) || matches(it.name) || it.tags.some(matches) || it.fields.some(({ name }) => matches(name)));
    const none = found.length === 0 ? [el("li", { class: "quiet" }, tables.length === 0 ? "There are no tables yet." : "Nothing matches.")] : [];
    list.replaceChildren(...found.slice(0, MAX_LISTED_TABLES).map((it) => branch(it, matches, actions)), ...rest(found.length - MAX_LISTED_TABLES), ...none);
  };
  filter.addEventListener("input", show);
  show();
  return [filter, list];
}
