/** The state of the Explore page. It is kept in the URL, so that a link reproduces the view. */

import { now, type Range, SECOND } from "../base/time.js";
import type { Axes, AxisSide } from "../charts/scale.js";
import type { FieldRef } from "../data/fields.js";
import type { Rank } from "../data/ranking.js";
import { substitute } from "../data/result.js";
import type { Shape } from "../data/shape.js";
import { literal } from "../data/sql.js";

export const PANEL_TYPES = {
  line: "Line",
  state: "State",
  stat: "Stat",
  table: "Table",
  histogram: "Histogram",
  heatmap: "Heatmap",
  xy: "XY",
  candlestick: "Candlestick",
  sample: "Raw sample",
  image: "Image",
};
export type PanelType = keyof typeof PANEL_TYPES;

const AXIS_SIDES: Partial<Record<PanelType, AxisSide[]>> = { line: ["left", "right"], xy: ["left", "bottom"], candlestick: ["left"], histogram: ["left"] };

/** The axes that the user can set. */
export const axisSides = (type: PanelType): AxisSide[] => AXIS_SIDES[type] ?? [];

export const GRID_COLUMNS = 12;
export const MAX_PANEL_HEIGHT = 24;

/** A panel's place. Without `x` and `y` it takes the first free one. */
export interface GridPlace {
  x?: number;
  y?: number;
  w: number;
  h: number;
}

/** A panel, as boards describe it. It shows either `series` or the result of `sql`. */
export interface PanelSpec {
  type: PanelType;
  title?: string;
  series: FieldRef[];
  sql?: string;
  unit?: string;
  draw?: Shape;
  rank?: Rank;
  thresholds?: number[];
  axes?: Axes;
  grid?: GridPlace;
}

/** A tag's value that panels refer to as `$name`. Without a value it stands for all. */
export interface Variable {
  name: string;
  table: string;
  tag: string;
  value?: string;
}

export interface View {
  /** The name under which the server has the board, if it has. */
  board?: string;
  /** The version of that board from which this view was made. */
  version?: string;
  title: string;
  /** A live window in seconds, or a fixed range. */
  time: number | Range;
  /** The live window that the user has left for a fixed range. Saving keeps the board live. */
  liveWindow?: number;
  /** The range to compare with: so many seconds earlier, or the one just before. */
  compare?: number | "previous";
  /** The index of the panel that fills the window. */
  fullScreen?: number;
  zone?: string;
  variables: Variable[];
  panels: PanelSpec[];
}

export const EMPTY_VIEW: View = { title: "", time: 300, variables: [], panels: [] };

/** The range that is shown at this moment. */
export function currentRange(time: number | Range): Range {
  return typeof time === "number" ? { from: now() - time * SECOND, to: now() } : time;
}

/** The time that a board is saved with, unless the user asks for dates. */
export const timeToSave = (view: View): View["time"] => liveWindowOf(view) ?? view.time;

/** A view's live window, to be remembered while it shows a fixed range. */
export const liveWindowOf = ({ time, liveWindow }: View): number | undefined => (typeof time === "number" ? time : liveWindow);

/** How much earlier the compared range is, if there is one. */
export function comparisonShift({ compare, time }: View): number | undefined {
  const shift = compare === "previous" ? time : compare;
  return shift === undefined ? undefined : Math.round(typeof shift === "number" ? shift * SECOND : shift.to - shift.from);
}

/** A panel with the values of the variables, and its own unit as that of its series. */
export function withVariables(panel: PanelSpec, variables: Variable[]): PanelSpec {
  const named = (text: string): Variable | undefined => variables.find(({ name }) => text === `$${name}`);
  const series = panel.series.map((ref) => {
    const tags = Object.entries(ref.tags).flatMap(([tag, text]) => {
      const value = named(text) ? named(text)?.value : text;
      return value === undefined ? [] : [[tag, value] as const];
    });
    return { ...(panel.unit === undefined ? {} : { unit: panel.unit }), ...ref, tags: Object.fromEntries(tags) };
  });
  const values = new Map(variables.map(({ name, value }) => [name, value === undefined ? "NULL" : literal(value)]));
  return {
    ...panel,
    series,
    ...(panel.title === undefined ? {} : { title: panel.title.replace(/\$[\p{L}\p{N}_]+/gu, (text) => (named(text) ? (named(text)?.value ?? "all") : text)) }),
    ...(panel.sql === undefined ? {} : { sql: substitute(panel.sql, values) }),
  };
}

/** A panel's title, or else what it shows: `arm position[hip, knee]`. */
export function panelTitle({ title, series, sql }: PanelSpec): string {
  if (title || sql !== undefined) {
    return title || "Query";
  }
  const tables = Map.groupBy(series, ({ table }) => table);
  return [...tables].map(([table, refs]) => `${table.replace(/^rt\//, "/")} ${fieldsTitle([...new Set(refs.map(({ field }) => field))])}`.trim()).join("; ");
}

function fieldsTitle(fields: string[]): string {
  const parents = new Set(fields.map((field) => field.replace(/(\[[^[]*\]|\.\w+)$/, "")));
  return fields.length > 1 && parents.size === 1 ? [...parents].join("") : fields.join(", ");
}
