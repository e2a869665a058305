/** The panels that a topic or table opens with. */

import type { Range } from "../base/time.js";
import { isDiscrete, isNumeric, listElements, METADATA, unitOf } from "../data/fields.js";
import { MAX_LINES } from "../data/lines.js";
import type { Field, Table } from "../data/schema.js";
import { identifier, queryRows, rowsOf, type Tags } from "../data/sql.js";
import { hasImages } from "../panels/image.js";
import type { PanelSpec, PanelType } from "../view/view.js";

const MAX_PANELS = 8;
/** So many fields are checked for whether they change. */
const MAX_CHECKED_FIELDS = 100;
/** The end of a name that is one component of a vector. */
const COMPONENT = /(^|[._])([xyzw]|roll|pitch|yaw)$|\[\d+\]$|\.\d+$/;

/** Joints and the components of vectors share a panel. Fields that change in the range come first, and metadata is left out. */
export async function defaultPanels(table: Table, tags: Tags, range: Range, signal: AbortSignal): Promise<PanelSpec[]> {
  const panel = (type: PanelType, fields: string[]): PanelSpec => ({ type, series: fields.map((field) => ({ table: table.name, field, tags })) });
  if (hasImages(table)) {
    return [{ ...panel("image", [""]), grid: { w: 8, h: 9 } }, { ...panel("sample", [""]), grid: { w: 4, h: 9 } }];
  }
  const plottable = table.fields.filter((it) => isNumeric(it) || isDiscrete(it));
  const measured = plottable.filter(({ name }) => !METADATA.test(name));
  const [allLists, changing] = await Promise.all([listElements(table, signal), changingFields(table, tags, measured.slice(0, MAX_CHECKED_FIELDS), range, signal)]);
  const lists = allLists.filter(({ list, isNamed, fields }) => isNamed || (!METADATA.test(list) && fields.length <= MAX_LINES));
  const fields = measured.length > 0 || lists.length > 0 ? measured : plottable;
  const vectorOf = (field: Field): string => (isNumeric(field) && COMPONENT.test(field.name) ? `${field.name.replace(COMPONENT, "")} ${unitOf(table, field)}` : field.name);
  const groups = [...Map.groupBy(fields, vectorOf).values()];
  const changes = (group: Field[]): boolean => group.some(({ name }) => changing.has(name));
  const order = (group: Field[]): number => 2 * Number(!changes(group)) + Number(group.every(isDiscrete));
  // A topic's sample shows its constants.
  const hasChanges = lists.length > 0 || groups.some(changes);
  const charts = groups.filter((it) => table.kind !== "topic" || !hasChanges || changes(it)).sort((a, b) => order(a) - order(b)).map((group) => panel(group.every(isDiscrete) ? "state" : "line", group.slice(0, MAX_LINES).map(({ name }) => name)));
  const position = fields.find(({ name }) => /(^|\.)position\.x$/.test(name))?.name;
  const path = position ? [position, position.replace(/x$/, "y")] : ["longitude", "latitude"];
  const all = [
    ...lists.map((list) => panel("line", list.fields.slice(0, MAX_LINES))),
    ...(path.every((name) => fields.some((it) => it.name === name)) ? [panel("xy", path)] : []),
    ...charts,
  ].slice(0, MAX_PANELS);
  return table.kind === "topic" || all.length === 0 ? [...all, panel("sample", [""])] : all;
}

async function changingFields(table: Table, tags: Tags, fields: Field[], range: Range, signal: AbortSignal): Promise<Set<string>> {
  if (fields.length === 0) {
    return new Set();
  }
  const checks = fields.map(({ name }, at) => `min(${identifier(name)}) <> max(${identifier(name)}) AS _${String(at)}`);
  const [row] = await queryRows(`SELECT ${checks.join(", ")} ${rowsOf(table, tags, range)}`, signal);
  return new Set(fields.filter((_, at) => row?.[`_${String(at)}`] === true).map(({ name }) => name));
}
