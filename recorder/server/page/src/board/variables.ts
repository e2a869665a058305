/** Variables: one control that sets a tag in all panels. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { iconButton } from "../base/icons.js";
import type { FieldRef } from "../data/fields.js";
import { allTables, type Table } from "../data/schema.js";
import { type PanelSpec, type Variable, withVariables } from "../view/view.js";
import type { ViewState } from "./state.js";
import { tagInput } from "./tag-input.js";

/** Names that statements use for the time range. */
const RESERVED = ["from", "to", "step"];

/** `placed` gives the view's panels with their places. */
export function variableControls(state: ViewState, placed: () => PanelSpec[], signal: AbortSignal): HTMLElement {
  const element = el("div", { class: "controls" });
  /** What the controls show. They are rebuilt only for a change from elsewhere, and so keep the focus. */
  let shown: Variable[] | undefined;
  const control = (variable: Variable): HTMLElement => {
    const { name, table, tag } = variable;
    const set = (value: string): void => {
      shown = state.view.variables.map((it) => (it.name === name ? { name, table, tag, ...(value === "" ? {} : { value }) } : it));
      state.change({ variables: shown, panels: placed() });
    };
    // Its panels keep the value that it has.
    const remove = (): void => {
      const { variables } = state.view;
      state.change({ variables: variables.filter((it) => it.name !== name), panels: placed().map((it) => withVariables(it, variables.filter((other) => other.name === name))) });
    };
    return el("div", { class: "joined variable" }, el("label", {}, el("span", {}, name), tagInput(table, tag, variable.value ?? "", [], set, signal)), iconButton("close", `Remove the variable ${name}`, remove));
  };
  const show = (): void => {
    if (shown !== state.view.variables) {
      shown = state.view.variables;
      element.replaceChildren(...shown.map(control));
    }
  };
  state.onChange(show);
  show();
  return element;
}

/** Asks for a tag, and makes it a variable in all series that have it. */
export async function addVariable(state: ViewState, placed: () => PanelSpec[], signal: AbortSignal): Promise<void> {
  const { panels, variables } = state.view;
  const all = await allTables();
  const tableOf = (ref: FieldRef): Table | undefined => all.find(({ name, alias }) => [name, alias].includes(ref.table));
  const used = new Set(panels.flatMap(({ series }) => series.map(tableOf)));
  // A statement may read any table.
  const tables = all.filter((it) => used.has(it) || panels.some(({ sql }) => sql?.includes(it.alias ?? it.name)));
  const tags = [...new Set(tables.flatMap((it) => it.tags))].filter((tag) => !variables.some((it) => it.tag === tag));
  if (tags.length === 0) {
    throw new Error("The tables of this board have no tag that is not a variable yet");
  }
  const list = select(tags.map((tag) => [tag, tag]), tags[0] ?? "", () => undefined);
  const hint = el("p", { class: "quiet" }, "It filters all series that have this tag. In SQL and titles, write ", el("code", {}, "$name"), ".");
  openDialog("Add a variable", [labelled("Tag", list), hint], "Add", () => {
    const tag = list.value;
    let name = tag.replace(/\W+/g, "_").replace(/^(\d)/, "_$1");
    while ([...RESERVED, ...variables.map((it) => it.name)].includes(name)) {
      name += "_";
    }
    const hasTag = (ref: FieldRef): boolean => tableOf(ref)?.tags.includes(tag) ?? false;
    const values = new Set(panels.flatMap(({ series }) => series.filter(hasTag).map((it) => it.tags[tag])));
    const [value] = values.size === 1 ? values : [];
    const bind = (ref: FieldRef): FieldRef => (hasTag(ref) ? { ...ref, tags: { ...ref.tags, [tag]: `$${name}` } } : ref);
    state.change({
      variables: [...variables, { name, table: tables.find((it) => it.tags.includes(tag))?.name ?? "", tag, ...(value ? { value } : {}) }],
      panels: placed().map((it) => ({ ...it, series: it.series.map(bind) })),
    });
  }, signal);
}
