/** What the charts page shows before a field is selected. */

import { el } from "../dom.js";
import { boards } from "./board.js";
import { allFields } from "./schema.js";

/** Boards, topics and tables. */
export function startLists(signal: AbortSignal): HTMLElement[] {
  const list = el("ul", { class: "boards" });
  void allFields(signal)
    .then((all) => {
      const link = (table: string): HTMLElement => el("a", { href: `#/look?${new URLSearchParams({ table }).toString()}` }, table);
      list.replaceChildren(...[...all.keys()].map((table) => el("li", {}, link(table))));
    })
    .catch(() => undefined);
  return [boards(signal), el("section", {}, el("h2", {}, "Topics and tables"), list)];
}
