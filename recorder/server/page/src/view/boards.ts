/** Boards: views saved as small YAML files, on the server or locally. */

import { getJson, request } from "../base/server.js";
import { isoTime, LOCAL_ZONE } from "../base/time.js";
import type { FieldRef } from "../data/fields.js";
import type { PanelSpec, View } from "./view.js";

export interface BoardEntry {
  name: string;
  board?: View;
  /** Why the file is not a valid board. */
  error?: string;
  version?: string;
}

const PATH = "api/v1/boards";
const pathOf = (name: string): string => `${PATH}?${new URLSearchParams({ name }).toString()}`;

export const listBoards = (signal: AbortSignal): Promise<BoardEntry[]> => getJson(PATH, {}, signal);

/** The server repeats a panel's unit in its series, where a change of the panel would not reach it. */
function editable(board: View): View {
  const own = (panel: PanelSpec): FieldRef[] => panel.series.map(({ unit, ...rest }) => (unit === undefined || unit === panel.unit ? rest : { ...rest, unit }));
  return { ...board, panels: board.panels.map((panel) => ({ ...panel, series: own(panel) })) };
}

export async function loadBoard(name: string, signal: AbortSignal): Promise<View> {
  const { board, error, version } = (await listBoards(signal)).find((it) => it.name === name) ?? {};
  if (!board) {
    throw new Error(error ?? `There is no board ${name}`);
  }
  return { ...editable(board), board: name, version, title: board.title || name };
}

export async function parseBoard(file: File, signal: AbortSignal): Promise<View> {
  const board = (await (await request(PATH, await file.text(), signal)).json()) as View;
  return { ...editable(board), title: board.title || file.name.replace(/\.ya?ml$/, "") };
}

/** What a board may replace: only the version with this name, any, or none. */
export type Replaces = { version: string } | "any" | "none";

/** Returns the new version. It fails with status 412 if it would replace another board than it may. */
export async function saveBoard(name: string, view: View, replaces: Replaces, signal: AbortSignal): Promise<string> {
  const headers: Record<string, string> = replaces === "any" ? {} : replaces === "none" ? { "If-None-Match": "*" } : { "If-Match": `"${replaces.version}"` };
  const response = await request(pathOf(name), yaml(view), signal, { method: "PUT", headers });
  return ((await response.json()) as { version: string }).version;
}

export async function deleteBoard(name: string, signal: AbortSignal): Promise<void> {
  await request(pathOf(name), undefined, signal, { method: "DELETE" });
}

/** A board's file name, without its extension. */
export function boardName(title: string): string {
  return [...title.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, "-")].slice(0, 50).join("").replace(/^-|-$/g, "") || "board";
}

/** A value in YAML's flow style. JSON strings are valid YAML strings. */
function flow(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(flow).join(", ")}]`;
  }
  if (typeof value === "object" && value !== null) {
    return `{${entries(value).join(", ")}}`;
  }
  return JSON.stringify(value);
}

function entries(value: object): string[] {
  return Object.entries(value).filter(([, it]) => it !== undefined).map(([key, it]) => `${/^[a-z_]+$/.test(key) ? key : JSON.stringify(key)}: ${flow(it)}`);
}

export function yaml({ title, time, compare, zone, variables, panels }: View): string {
  const field = ({ table, field, tags, axis, unit }: FieldRef): string =>
    flow({ table, fields: field === "" ? undefined : field, tags: Object.keys(tags).length > 0 ? tags : undefined, axis, unit });
  const panel = ({ series, ...rest }: PanelSpec): string =>
    `  - ${[...entries(rest), ...(rest.sql === undefined ? ["series:", ...series.map((it) => `  - ${field(it)}`)] : [])].join("\n    ")}`;
  return [
    ...entries({ title, zone: zone === LOCAL_ZONE ? undefined : zone }),
    ...(typeof time === "number" ? [`last: ${String(Math.ceil(time))}s`] : [`from: ${isoTime(time.from)}`, `to: ${isoTime(time.to)}`]),
    ...entries({ compare: typeof compare === "number" ? `${String(compare)}s` : compare }),
    ...(variables.length > 0 ? ["variables:", ...variables.map((it) => `  - ${flow(it)}`)] : []),
    "charts:",
    ...panels.map(panel),
    "",
  ].join("\n");
}
