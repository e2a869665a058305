/** The form for adding a field of a topic or table, filtered by tags. */

import { el } from "../dom.js";
import { allFields, type Fields } from "./schema.js";
import { tagValues } from "./tags.js";
import type { FieldRef } from "./view.js";

/** `onPick` receives the selection and the index of its chart. */
export function fieldPicker(onPick: (pick: FieldRef, chart: number) => void, charts: number, signal: AbortSignal): HTMLElement {
  const tables = el("select", { required: true });
  const fields = el("select", { required: true });
  const tags = el("span", { class: "tags" });
  const targets = el("select", {}, el("option", { value: String(charts) }, "a new chart"));
  for (let at = 0; at < charts; at += 1) {
    targets.append(el("option", { value: String(at) }, `chart ${String(at + 1)}`));
  }
  const chosen = (): Record<string, string> =>
    Object.fromEntries([...tags.querySelectorAll("select")].filter((it) => it.value).map((it) => [it.name, it.value]));
  const submit = (event: Event): void => {
    event.preventDefault();
    onPick({ table: tables.value, field: fields.value, tags: chosen() }, Number(targets.value));
  };
  let schema = new Map<string, Fields>();
  const choose = async (): Promise<void> => {
    const table = tables.value;
    fields.replaceChildren(...[...(schema.get(table)?.keys() ?? [])].map(option));
    tags.replaceChildren();
    const all = await tagValues(table, undefined, {}, signal);
    // Another table may have been chosen meanwhile.
    if (tables.value === table) {
      tags.replaceChildren(
        ...[...all]
          .filter(([, values]) => values.length > 1)
          .map(([key, values]) =>
            el("label", {}, `${key} `, el("select", { name: key }, el("option", { value: "" }, "all"), ...values.map(option))),
          ),
      );
    }
  };
  const load = async (): Promise<void> => {
    schema = await allFields(signal);
    tables.replaceChildren(...[...schema.keys()].map(option));
    await choose();
  };
  tables.addEventListener("change", () => void choose().catch(() => undefined));
  // The charts already report an unreachable server.
  void load().catch(() => undefined);
  return el(
    "form",
    { class: "picker", onsubmit: submit, "aria-label": "Add a field" },
    el("label", {}, "Topic or table ", tables),
    el("label", {}, "Field ", fields),
    tags,
    el("label", {}, "In ", targets),
    el("button", {}, "Add"),
  );
}

/** Sets `value` explicitly, since the browser would trim the option's text. */
const option = (value: string): HTMLElement => el("option", { value }, value);
