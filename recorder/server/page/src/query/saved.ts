/** Queries saved in the browser's local storage. */

import { el } from "../dom.js";

const STORAGE_KEY = "tidewire-questions";

/** A button that saves the query, and the list of saved queries. */
export function savedQueries(editor: HTMLTextAreaElement, language: HTMLSelectElement): HTMLElement {
  const all = (): [string, string][] => JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "[]") as [string, string][];
  const list = el("select", { "aria-label": "Saved queries" });
  const fill = (): void => {
    list.replaceChildren(el("option", { value: "" }, "Saved queries"), ...all().map(([, text], at) => el("option", { value: String(at) }, text.slice(0, 60))));
  };
  list.addEventListener("change", () => {
    const chosen = list.value === "" ? undefined : all()[Number(list.value)];
    if (chosen) {
      [language.value, editor.value] = chosen;
    }
  });
  const save = (): void => {
    const others = all().filter(([, text]) => text !== editor.value);
    localStorage.setItem(STORAGE_KEY, JSON.stringify([[language.value, editor.value], ...others]));
    fill();
  };
  fill();
  return el("span", {}, el("button", { type: "button", onclick: save }, "Save"), " ", list);
}
