/** The search box over tables, fields and tags. */

import { el } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { errorMessage } from "../base/server.js";
import { tableTitle } from "../data/schema.js";
import { tableUrl } from "../view/url.js";
import { findMatches, type Match } from "./matches.js";

const MAX_LISTED = 40;
let boxes = 0;

/** Emits `field` with the match as `detail` before a field is opened. A board cancels that, and adds the field. */
export const searchEvents = new EventTarget();

export function openMatch(match: Match): void {
  const { table, field, tag, value = "" } = match;
  if (field === undefined || searchEvents.dispatchEvent(new CustomEvent("field", { detail: match, cancelable: true }))) {
    location.hash = tableUrl(table.name, { ...(field === undefined ? {} : { field }), tags: tag === undefined ? {} : { [tag]: value } });
  }
}

function describe({ kind, table, field, tag, value }: Match): Node[] {
  const name = field ?? (tag === undefined ? tableTitle(table) : `${tag} = ${value ?? ""}`);
  const context = kind === "table" ? (table.type ?? "") : tableTitle(table);
  return [el("small", {}, kind === "table" ? table.kind : kind), el("strong", {}, name), el("span", { class: "quiet" }, context)];
}

/** A combobox that calls `choose` with a match, of those that it `accepts`. */
export function searchBox(label: string, choose: (match: Match) => void, signal: AbortSignal, accepts: (match: Match) => boolean = () => true): HTMLElement {
  boxes += 1;
  const list = el("ul", { id: `matches-${String(boxes)}`, role: "listbox", "aria-label": "Matches", tabindex: "-1" });
  const status = el("p", { role: "status", class: "quiet" });
  const popup = el("div", { class: "matches", hidden: true }, list, status);
  const input = el("input", {
    type: "text", role: "combobox", placeholder: label, autocomplete: "off", spellcheck: "false",
    "aria-label": label, "aria-autocomplete": "list", "aria-controls": list.id, "aria-expanded": "false",
  });
  let matches: Match[] = [];
  let selected = 0;
  let searching = Promise.resolve();

  const setOpen = (isOpen: boolean): void => {
    popup.hidden = !isOpen;
    input.setAttribute("aria-expanded", String(isOpen));
  };
  const mark = (at: number): void => {
    selected = (at + matches.length) % Math.max(1, matches.length);
    [...list.children].forEach((item, index) => { item.setAttribute("aria-selected", String(index === selected)); });
    const item = list.children[selected];
    if (item) {
      input.setAttribute("aria-activedescendant", item.id);
      item.scrollIntoView({ block: "nearest" });
    } else {
      input.removeAttribute("aria-activedescendant");
    }
  };
  const take = (match: Match | undefined): void => {
    if (match) {
      input.value = "";
      setOpen(false);
      choose(match);
    }
  };
  const search = async (): Promise<void> => {
    const text = input.value;
    let [found, problem] = [[] as Match[], ""];
    try {
      found = (await findMatches(text, signal)).filter(accepts);
    } catch (error) {
      problem = errorMessage(error) || "The server is unreachable";
    }
    if (input.value === text) {
      matches = found.filter(({ kind }) => text !== "" || kind === found[0]?.kind).slice(0, MAX_LISTED);
      list.replaceChildren(...matches.map((match, at) => el("li", { id: `${list.id}-${String(at)}`, role: "option", onclick: () => { take(match); } }, ...describe(match))));
      list.hidden = matches.length === 0;
      status.textContent = problem || (found.length === 0 ? "Nothing matches" : matches.length === MAX_LISTED ? "There are more: add a word" : "");
      setOpen(document.activeElement === input);
      mark(0);
    }
  };
  const start = (): void => { searching = search(); };
  input.addEventListener("input", start);
  input.addEventListener("click", start);
  input.addEventListener("blur", () => { setOpen(false); });
  // The input keeps the focus during a click on a match.
  popup.addEventListener("mousedown", (event) => { event.preventDefault(); });
  input.addEventListener("keydown", (event) => {
    if (event.key === "Enter") {
      void searching.then(() => { take(popup.hidden ? undefined : matches[selected]); });
    } else if ((event.key === "ArrowDown" || event.key === "ArrowUp") && popup.hidden) {
      start();
    } else if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      mark(selected + (event.key === "ArrowDown" ? 1 : -1));
    } else if (event.key === "Escape" && !popup.hidden) {
      setOpen(false);
    } else {
      return;
    }
    event.preventDefault();
  });
  return el("div", { class: "search" }, icon("search"), input, popup);
}
