/** Views as URLs. A URL is untrusted input: invalid entries are dropped. */

import { MAX_TIME, type Range, SECOND } from "../base/time.js";
import { type Axes, type AxisSettings, settingsProblem } from "../charts/scale.js";
import type { FieldRef } from "../data/fields.js";
import { type Rank, RANKS } from "../data/ranking.js";
import { type Shape, SHAPES } from "../data/shape.js";
import type { Tags } from "../data/sql.js";
import { axisSides, EMPTY_VIEW, GRID_COLUMNS, type GridPlace, liveWindowOf, MAX_PANEL_HEIGHT, PANEL_TYPES, type PanelSpec, type PanelType, type Variable, type View } from "./view.js";

const MAX_GRID_ROW = 10_000;
const MIN_SHIFT_SECONDS = 0.001;

type Json = Partial<Record<string, unknown>>;

export function viewUrl(view: View): string {
  const { board, title, zone, time } = view;
  const parameters = new URLSearchParams({ ...(board ? { board } : {}), ...(title ? { title } : {}), ...(zone ? { zone } : {}), ...timeParameters(time) });
  for (const [name, value] of Object.entries({ last: liveWindowOf(view), compare: view.compare, panel: view.fullScreen, version: view.version })) {
    if (value !== undefined) {
      parameters.set(name, String(value));
    }
  }
  view.variables.forEach((variable) => { parameters.append("var", JSON.stringify(variable)); });
  view.panels.forEach((panel) => { parameters.append("chart", JSON.stringify({ ...panel, series: panel.series.map(packField) })); });
  return `#/look?${parameters.toString()}`;
}

function timeParameters(time: View["time"]): Record<string, string> {
  return typeof time === "number" ? { last: String(time) } : { from: String(Math.floor(time.from)), to: String(Math.ceil(time.to)) };
}

function packField({ table, field, tags, ...rest }: FieldRef): unknown[] {
  return Object.keys(rest).length > 0 ? [table, field, tags, rest] : Object.keys(tags).length > 0 ? [table, field, tags] : [table, field];
}

/** Opens a table with its meaningful fields, or with one. */
export function tableUrl(table: string, { field, tags = {} }: { field?: string; tags?: Tags } = {}): string {
  const parameters = new URLSearchParams({ table, ...(field === undefined ? {} : { field }) });
  Object.entries(tags).forEach(([tag, value]) => { parameters.append(`tag.${tag}`, value); });
  return `#/look?${parameters.toString()}`;
}

export const boardUrl = (board: string): string => `#/look?${new URLSearchParams({ board }).toString()}`;

/** The time of a URL, if it has one. */
export function parseUrlTime(parameters: URLSearchParams): number | Range | undefined {
  const from = Number(parameters.get("from") ?? NaN);
  const to = Number(parameters.get("to") ?? NaN);
  return from < to && from >= -MAX_TIME && to <= MAX_TIME ? { from, to } : parseLiveWindow(parameters);
}

function parseLiveWindow(parameters: URLSearchParams): number | undefined {
  const last = Number(parameters.get("last"));
  return last > 0 ? Math.min(last, MAX_TIME / SECOND) : undefined;
}

export function parseComparison(text: string | null): View["compare"] {
  if (text === "previous") {
    return text;
  }
  const seconds = Number(text);
  return seconds >= MIN_SHIFT_SECONDS && seconds <= MAX_TIME / SECOND ? seconds : undefined;
}

export function parseView(parameters: URLSearchParams): View {
  const all = (name: string): unknown[] => parameters.getAll(name).map(parseJson);
  return {
    ...strings({ board: parameters.get("board"), version: parameters.get("version"), zone: parameters.get("zone") }, "board", "version", "zone"),
    title: parameters.get("title") ?? "",
    time: parseUrlTime(parameters) ?? EMPTY_VIEW.time,
    liveWindow: parseLiveWindow(parameters),
    compare: parseComparison(parameters.get("compare")),
    fullScreen: /^\d+$/.test(parameters.get("panel") ?? "") ? Number(parameters.get("panel")) : undefined,
    variables: all("var").flatMap(parseVariable),
    panels: all("chart").flatMap(parsePanel),
  };
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

const object = (value: unknown): Json => (typeof value === "object" && value !== null ? value : {});
const array = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

/** Those of some members that are strings. */
function strings<K extends string>(json: Json, ...keys: K[]): Partial<Record<K, string>> {
  return Object.fromEntries(keys.flatMap((key) => (typeof json[key] === "string" ? [[key, json[key]]] : []))) as Partial<Record<K, string>>;
}

function parseVariable(value: unknown): Variable[] {
  const { name, table, tag, ...rest } = strings(object(value), "name", "table", "tag", "value");
  return name && table && tag ? [{ name, table, tag, ...rest }] : [];
}

/** An object, or just the list of a line chart's fields. */
function parsePanel(value: unknown): PanelSpec[] {
  const json: Json = Array.isArray(value) ? { series: value } : object(value);
  const { type = "", rank = "", draw = "", ...texts } = strings(json, "type", "rank", "draw", "title", "sql", "unit");
  const thresholds = array(json["thresholds"]).filter((it) => typeof it === "number");
  const panel: PanelSpec = {
    type: Object.hasOwn(PANEL_TYPES, type) ? (type as PanelType) : "line",
    series: array(json["series"]).flatMap(parseField),
    ...texts,
    ...(Object.hasOwn(RANKS, rank) ? { rank: rank as Rank } : {}),
    ...(Object.hasOwn(SHAPES, draw) ? { draw: draw as Shape } : {}),
    ...(thresholds.length > 0 ? { thresholds } : {}),
    ...(json["grid"] ? { grid: parsePlace(object(json["grid"])) } : {}),
  };
  return panel.series.length > 0 || panel.sql ? [{ ...panel, axes: parseAxes(object(json["axes"]), panel.type) }] : [];
}

function parseAxes(json: Json, type: PanelType): Axes | undefined {
  const axes = axisSides(type).filter((side) => side in json).map((side) => [side, parseAxis(object(json[side]))] as const);
  return axes.length > 0 ? Object.fromEntries(axes) : undefined;
}

function parseAxis({ min, max, scale }: Json): AxisSettings {
  const settings: AxisSettings = {
    min: typeof min === "number" ? min : undefined,
    max: typeof max === "number" ? max : undefined,
    scale: scale === "log" ? scale : undefined,
  };
  return settingsProblem(settings) ? { scale: settings.scale } : settings;
}

function parseField(value: unknown): FieldRef[] {
  const [table, field, tags, rest] = array(value);
  if (typeof table !== "string" || typeof field !== "string") {
    return [];
  }
  const { axis, ...unit } = strings(object(rest), "axis", "unit");
  const texts = Object.entries(object(tags)).map(([key, it]) => [key, typeof it === "string" ? it : JSON.stringify(it)] as const);
  return [{ table, field, tags: Object.fromEntries(texts), ...unit, ...(axis === "left" || axis === "right" ? { axis } : {}) }];
}

function parsePlace(json: Json): GridPlace {
  const within = (key: string, min: number, max: number): number => Math.max(min, Math.min(max, typeof json[key] === "number" ? Math.round(json[key]) : min));
  const size = { w: within("w", 1, GRID_COLUMNS), h: within("h", 1, MAX_PANEL_HEIGHT) };
  return "x" in json && "y" in json ? { x: within("x", 0, GRID_COLUMNS - size.w), y: within("y", 0, MAX_GRID_ROW), ...size } : size;
}
