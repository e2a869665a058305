/** Panes of which one is shown. The arrow keys move between their tabs. */

import { button, el } from "../base/dom.js";

const STEPS = new Map([["ArrowLeft", -1], ["ArrowRight", 1]]);

export function tabs<Name extends string>(label: string, contents: Record<Name, HTMLElement>): { elements: HTMLElement[]; select: (name: Name) => void } {
  const names = Object.keys(contents) as Name[];
  const all = names.map((name) => ({
    name,
    tab: button(name, () => { select(name); }, { role: "tab", id: `tab-${name}`, "aria-controls": `pane-${name}` }),
    pane: el("div", { class: "scroll", role: "tabpanel", id: `pane-${name}`, "aria-labelledby": `tab-${name}` }, contents[name]),
  }));
  const select = (chosen: Name | undefined): void => {
    for (const { name, tab, pane } of all) {
      tab.setAttribute("aria-selected", String(name === chosen));
      tab.tabIndex = name === chosen ? 0 : -1;
      pane.hidden = name !== chosen;
    }
  };
  const list = el("div", { role: "tablist", "aria-label": label }, ...all.map(({ tab }) => tab));
  list.addEventListener("keydown", ({ key, target }) => {
    const step = STEPS.get(key);
    const next = step && all.at((all.findIndex(({ tab }) => tab === target) + step) % all.length);
    if (next) {
      select(next.name);
      next.tab.focus();
    }
  });
  select(names[0]);
  return { elements: [list, ...all.map(({ pane }) => pane)], select };
}
