/** The dialog that edits a panel. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { iconButton } from "../base/icons.js";
import { childController } from "../base/poll.js";
import type { FieldRef } from "../data/fields.js";
import { type Rank, RANKS } from "../data/ranking.js";
import { findTable } from "../data/schema.js";
import { type Shape, SHAPES } from "../data/shape.js";
import type { Match } from "../explore/matches.js";
import { searchBox } from "../explore/search.js";
import { sqlEditor } from "../query/editor.js";
import { GRID_COLUMNS, MAX_PANEL_HEIGHT, PANEL_TYPES, type PanelSpec, type PanelType, type Variable } from "../view/view.js";
import { AxisControls } from "./axis-controls.js";
import { placeOf } from "./grid.js";
import { tagInput } from "./tag-input.js";

/** These show a table's rows, and take no fields. */
const showsRows = (type: PanelType): boolean => type === "sample" || type === "image";

/** Calls `apply` with the changed panel. */
export function editPanel(spec: PanelSpec, variables: Variable[], apply: (spec: PanelSpec) => void, pageSignal: AbortSignal): void {
  const lifetime = childController(pageSignal);
  const { signal } = lifetime;
  const isNew = spec.series.length === 0 && spec.sql === undefined;
  const series = structuredClone(spec.series);
  const place = placeOf(spec, false);
  const text = (value: string | undefined, placeholder: string): HTMLInputElement => el("input", { value: value ?? "", placeholder });
  const count = (value: number, max: number): HTMLInputElement => el("input", { type: "number", required: true, min: "1", max: String(max), value: String(value) });
  const [title, unit, thresholds] = [text(spec.title, "from its fields"), text(spec.unit, "from the schema"), text(spec.thresholds?.join(", "), "80, 95")];
  const [width, height] = [count(place.w, GRID_COLUMNS), count(place.h, MAX_PANEL_HEIGHT)];
  const rank = select(Object.entries(RANKS), spec.rank ?? "unusual", () => undefined);
  const draw = select([["", "by its look"], ...Object.entries(SHAPES)], spec.draw ?? "", () => undefined);
  const axes = new AxisControls(spec.axes, spec.type);
  const type = select(Object.entries(PANEL_TYPES), spec.type, (value) => {
    axes.showFor(value as PanelType);
    height.value = spec.grid ? height.value : String(placeOf({ ...spec, type: value as PanelType }, false).h);
  });
  const source = select([["fields", "Fields"], ["sql", "SQL"]], spec.sql === undefined ? "fields" : "sql", () => { showSource(); });

  const list = el("ul", { class: "series" });
  const showSeries = (): void => {
    list.replaceChildren(...series.map((ref, at) => seriesRow(ref, variables, () => { series.splice(at, 1); showSeries(); }, signal)));
  };
  const add = (match: Match): void => {
    series.push(withBoundTags({ table: match.table.name, field: match.field ?? "", tags: {} }, match.table.tags, variables));
    showSeries();
  };
  const accepts = (match: Match): boolean => match.kind === (showsRows(type.value as PanelType) ? "table" : "field");
  const fields = el("div", {}, list, searchBox("Add a field", add, signal, accepts));
  const editor = sqlEditor(spec.sql ?? "", signal);
  const hint = "SELECT date_bin($step, time) AS time, host, max(load) FROM cpu WHERE time >= $from AND time < $to GROUP BY 1, 2";
  const statement = el("div", {}, editor.element, el("p", { class: "quiet" }, "To follow the board's range: ", el("code", {}, hint)));
  const showSource = (): void => {
    [fields.hidden, statement.hidden] = [source.value === "sql", source.value !== "sql"];
  };
  showSeries();
  showSource();

  const submit = (): void => {
    const [w, h] = [Number(width.value), Number(height.value)];
    const limits = thresholds.value.split(/[\s,;]+/).filter(Boolean).map(Number);
    if (!limits.every(Number.isFinite)) {
      throw new Error("Thresholds are numbers, such as 80, 95");
    }
    apply({
      type: type.value as PanelType,
      ...(title.value.trim() ? { title: title.value.trim() } : {}),
      ...checkedSource(type.value as PanelType, series, source.value === "sql" ? editor.text().trim() : undefined),
      ...(unit.value.trim() ? { unit: unit.value.trim() } : {}),
      ...(rank.value === "unusual" ? {} : { rank: rank.value as Rank }),
      ...(draw.value === "" ? {} : { draw: draw.value as Shape }),
      ...(limits.length > 0 ? { thresholds: limits } : {}),
      axes: axes.read(),
      grid: { ...place, ...(place.x === undefined ? {} : { x: Math.min(place.x, GRID_COLUMNS - w) }), w, h },
    });
  };
  const row = (...controls: [string, HTMLElement][]): HTMLElement => el("div", { class: "fields" }, ...controls.map(([label, control]) => labelled(label, control)));
  const content = [
    row(["Title", title], ["Type", type], ["Data", source], ["Draw as", draw]),
    fields,
    statement,
    row(["Unit", unit], ["Thresholds", thresholds], ["Of many series", rank], ["Width", width], ["Height", height]),
    ...axes.elements,
  ];
  openDialog(isNew ? "Add a panel" : "Edit the panel", content, isNew ? "Add" : "Apply", submit, pageSignal).addEventListener("close", () => { lifetime.abort(); });
}

/** Lets the board's variables filter a new series. */
export function withBoundTags(ref: FieldRef, tags: string[], variables: Variable[]): FieldRef {
  return { ...ref, tags: { ...Object.fromEntries(variables.filter(({ tag }) => tags.includes(tag)).map(({ tag, name }) => [tag, `$${name}`])), ...ref.tags } };
}

function checkedSource(type: PanelType, series: FieldRef[], sql: string | undefined): Pick<PanelSpec, "series" | "sql"> {
  if (sql !== undefined) {
    if (sql === "" || showsRows(type)) {
      throw new Error(sql === "" ? "Write a statement" : "This type shows a topic or table: choose Fields, and add one");
    }
    return { series: [], sql };
  }
  const usable = showsRows(type) ? series.slice(0, 1).map((it) => ({ ...it, field: "" })) : series.filter(({ field }) => field !== "");
  if (usable.length < (type === "xy" ? 2 : 1)) {
    throw new Error(type === "xy" ? "Add two fields: one for each axis" : showsRows(type) ? "Add a topic or table" : "Add a field");
  }
  return { series: usable };
}

/** Its controls change `ref` in place. */
function seriesRow(ref: FieldRef, variables: Variable[], remove: () => void, signal: AbortSignal): HTMLElement {
  const name = `${ref.table} ${ref.field}`.trim();
  const setAxis = (axis: string): void => {
    if (axis === "left" || axis === "right") {
      ref.axis = axis;
    } else {
      delete ref.axis;
    }
  };
  const controls = el("div", { class: "fields" }, labelled("Axis", select([["", "by unit"], ["left", "left"], ["right", "right"]], ref.axis ?? "", setAxis)));
  const filter = (tag: string): HTMLElement => {
    const set = (value: string): void => {
      ref.tags = Object.fromEntries(Object.entries({ ...ref.tags, [tag]: value }).filter(([key]) => key !== tag || value !== ""));
    };
    return labelled(tag, tagInput(ref.table, tag, ref.tags[tag] ?? "", variables.map((it) => `$${it.name}`), set, signal));
  };
  findTable(ref.table).then((table) => { controls.append(...(table?.tags ?? []).map(filter)); }, () => undefined);
  return el("li", {}, el("div", { class: "controls" }, el("strong", {}, name), iconButton("close", `Remove ${name}`, remove)), controls);
}
