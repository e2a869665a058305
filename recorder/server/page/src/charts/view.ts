/** The state of the charts page. It is kept in the URL, so that a link reproduces the view. */

import { serverNow } from "../server.js";

/** A field of a topic or table, of all series that have these tags. */
export interface FieldRef {
  table: string;
  field: string;
  tags: Record<string, string>;
}

/** Microseconds since 1970. */
export interface Range {
  from: number;
  to: number;
}

export interface View {
  /** The board's title; empty for other views. */
  title: string;
  /** A live window in seconds, or a fixed range. */
  time: number | Range;
  /** The fields of each chart. */
  charts: FieldRef[][];
}

const DEFAULT_WINDOW_SECONDS = 300;

/** The last time that a `Date` can hold, in microseconds since 1970. */
export const MAX_TIME = 8.64e18;

export function chartTitle(picks: FieldRef[]): string {
  const names = picks.map(({ table, field, tags }) => [`${table} ${field}`, ...Object.values(tags)].join(", "));
  return [...new Set(names)].join("; ");
}

export function parseView(parameters: URLSearchParams): View {
  const [from, to] = ["from", "to"].map((name) => Number(parameters.get(name)));
  const last = Number(parameters.get("last"));
  const time = from && to && from < to && to <= MAX_TIME ? { from, to } : last > 0 ? last : DEFAULT_WINDOW_SECONDS;
  const charts = parameters.getAll("chart").flatMap((text) => {
    const picks = parseChart(text);
    return picks.length > 0 ? [picks] : [];
  });
  return { title: parameters.get("title") ?? "", time, charts };
}

/** The URL is untrusted input: invalid entries are dropped. */
function parseChart(text: string): FieldRef[] {
  let picks: unknown;
  try {
    picks = JSON.parse(text);
  } catch {
    return [];
  }
  return (Array.isArray(picks) ? picks : []).flatMap((pick: unknown) => {
    const [table, field, tags] = Array.isArray(pick) ? (pick as unknown[]) : [];
    if (typeof table !== "string" || typeof field !== "string") {
      return [];
    }
    const entries = Object.entries(typeof tags === "object" && tags !== null ? tags : {});
    return [{ table, field, tags: Object.fromEntries(entries.map(([key, value]) => [key, String(value)])) }];
  });
}

export function viewUrl(view: View): string {
  const parameters = new URLSearchParams(view.title ? { title: view.title } : {});
  if (typeof view.time === "number") {
    parameters.set("last", String(view.time));
  } else {
    parameters.set("from", String(Math.floor(view.time.from)));
    parameters.set("to", String(Math.ceil(view.time.to)));
  }
  for (const picks of view.charts) {
    const all = picks.map(({ table, field, tags }) =>
      Object.keys(tags).length > 0 ? [table, field, tags] : [table, field],
    );
    parameters.append("chart", JSON.stringify(all));
  }
  return `#/look?${parameters.toString()}`;
}

/** The range that is shown at this moment. */
export function currentRange(time: number | Range): Range {
  if (typeof time !== "number") {
    return time;
  }
  const to = serverNow() * 1000;
  return { from: Math.max(1, to - time * 1e6), to };
}
