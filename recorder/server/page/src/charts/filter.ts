/** A chart's tag filters. The user can clear them, and add more if there are too many series. */

import { el } from "../dom.js";
import type { FieldRef } from "./view.js";

/** `tags` holds the values to offer if there are too many series. `choose` opens the chart with the new filters. */
export function tagFilter(picks: FieldRef[], tags: Map<string, string[]> | undefined, choose: (picks: FieldRef[]) => void): HTMLElement[] {
  const chosen = new Map(picks.flatMap((pick) => Object.entries(pick.tags)));
  const change = (key: string, value?: string): void => {
    choose(
      picks.map((pick) => {
        const rest = Object.entries(pick.tags).filter(([other]) => other !== key);
        return { ...pick, tags: Object.fromEntries(value === undefined ? rest : [...rest, [key, value]]) };
      }),
    );
  };
  const clearButtons = [...chosen].map(([key, value]) =>
    el("button", { type: "button", "aria-label": `All of ${key}`, onclick: () => { change(key); } }, `${key}: ${value} ×`),
  );
  if (!tags) {
    return clearButtons;
  }
  const lists = [...tags]
    .filter(([, values]) => values.length > 1)
    .map(([key, values]) => {
      const onChange = (event: Event): void => { change(key, (event.target as HTMLSelectElement).value); };
      const options = values.map((value) => el("option", { value }, value));
      const first = el("option", { value: "", selected: true, disabled: true }, key);
      return el("select", { "aria-label": key, onchange: onChange }, first, ...options);
    });
  return [...clearButtons, el("span", { class: "quiet" }, "and more series"), ...lists];
}
