/** A text input that suggests the values of a tag. */

import { el } from "../base/dom.js";
import { tagValues } from "../data/schema.js";

const MAX_SUGGESTIONS = 50;
let lists = 0;

/** `further` are suggested first. An empty input stands for all values. */
export function tagInput(table: string, tag: string, value: string, further: string[], onChange: (value: string) => void, signal: AbortSignal): HTMLElement {
  lists += 1;
  const list = el("datalist", { id: `tag-values-${String(lists)}` });
  const input = el("input", { type: "search", list: list.id, value, placeholder: "all", autocomplete: "off", spellcheck: "false" });
  const suggest = async (search: string): Promise<void> => {
    const typed = input.value;
    const found = await tagValues({ table, tag, search, limit: MAX_SUGGESTIONS }, signal).catch(() => []);
    if (input.value === typed) {
      list.replaceChildren(...[...further, ...found.map((it) => it.value)].map((it) => el("option", { value: it })));
    }
  };
  let reported = value;
  const report = (): void => {
    if (input.value !== reported) {
      reported = input.value;
      onChange(reported);
    }
  };
  input.addEventListener("focus", () => {
    input.select();
    void suggest("");
  });
  input.addEventListener("input", (event) => {
    void suggest(input.value);
    // A value that was chosen from the list, or cleared, needs no Enter.
    if (input.value === "" || !(event instanceof InputEvent) || event.inputType === "insertReplacementText") {
      report();
    }
  });
  input.addEventListener("change", report);
  return el("span", {}, input, list);
}
