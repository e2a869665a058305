/** Anomalies and alerts, to be marked on charts. */

import { influx, RequestError, type Series, serverNow } from "../server.js";
import { allFields, exists } from "./schema.js";
import { type FieldRef, MAX_TIME, type Range } from "./view.js";

export interface Mark {
  kind: "anomaly" | "alert";
  /** Identifies an alert. */
  id: string;
  /** Seconds since 1970. */
  from: number;
  to: number;
  /** Whether it is an alert that is still firing. */
  isFiring: boolean;
  /** The topic or table that it was found in; empty if an alert names none. */
  topic: string;
  point: string;
  /** Labels that may be tags of this topic or table. */
  tags: Record<string, string>;
  /** The contributing fields, strongest first. */
  fields: string[];
  /** An anomaly's score divided by its threshold. */
  strength: number;
  /** An alert's message. */
  text: string;
}

/** The newest marks of a range, newest first. */
export async function queryMarks(range: Range | undefined, limit: number, signal: AbortSignal): Promise<Mark[]> {
  const newest = `ORDER BY time DESC LIMIT ${String(limit)}`;
  const query = async (kind: Mark["kind"]): Promise<Mark[]> => {
    const all = `SELECT * FROM "${kind}"`;
    const from = `${String(Math.floor(range?.from ?? 0))}u`;
    // Events are published when they end, and alerts also when they start.
    const statements = range
      ? [
          `${all} WHERE time >= ${from} AND start_ns <= ${String(Math.ceil(range.to))}000 ${newest}`,
          ...(kind === "alert" ? [`${all} WHERE time < ${from} GROUP BY * ORDER BY time DESC LIMIT 1`] : []),
        ]
      : [`${all} ${newest}`];
    try {
      const results = await influx(statements.join("; "), signal);
      return results.flat().flatMap(rows).map((row) => parseMark(kind, row));
    } catch (error) {
      // The topic does not exist before its first event.
      if (error instanceof RequestError && error.status === 200) {
        return [];
      }
      throw error;
    }
  };
  const all = validMarks((await Promise.all([query("anomaly"), query("alert")])).flat());
  const found = all.filter((mark) => !range || (mark.to >= range.from / 1e6 && mark.from <= range.to / 1e6));
  if (found.some(({ topic, from }) => topic && exists(topic, from) === undefined)) {
    await allFields(signal);
  }
  return found.sort((a, b) => b.from - a.from).slice(0, limit);
}

/** Whether a mark belongs on a chart: any alert, or an anomaly of the chart's topic and collection point. */
export function belongs(mark: Mark, picks: FieldRef[]): boolean {
  const matches = ({ table, tags }: FieldRef): boolean => table === mark.topic && (tags["point"] ?? mark.point) === mark.point;
  return mark.kind === "alert" || picks.some(matches);
}

/** Drops marks without a valid time, as from user tables named like these topics, and the firing events of resolved alerts. */
export function validMarks(marks: Mark[]): Mark[] {
  const key = ({ id, from }: Mark): string => `${id} ${String(from)}`;
  const resolved = new Set(marks.filter((mark) => !mark.isFiring).map(key));
  return marks.filter((mark) => mark.from > 0 && mark.from < MAX_TIME / 1e6 && !(mark.isFiring && resolved.has(key(mark))));
}

function rows(series: Series): Record<string, unknown>[] {
  return series.values.map((row) => ({ ...series.tags, ...Object.fromEntries(series.columns.map((column, at) => [column, row[at]])) }));
}

/** A sample of `tidewire::event::Anomaly` or `Alert`. */
export function parseMark(kind: Mark["kind"], row: Record<string, unknown>): Mark {
  const text = (key: string): string => {
    const value = row[key];
    return typeof value === "string" || typeof value === "number" ? String(value) : "";
  };
  const isAlert = kind === "alert";
  const labels = Object.fromEntries((list(row["labels"]) as Partial<Label>[]).map(({ name = "", value = "" }) => [name, value]));
  const isFiring = isAlert && text("state") === "FIRING";
  const begin = Number(row["start_ns"]) / 1e9;
  const end = isFiring ? serverNow() / 1000 : Number(row["end_ns"]) / 1e9 || begin;
  const strength = Number(row["score"]) / Number(row["threshold"]);
  return {
    kind,
    id: isAlert ? [text("point"), text("rule"), text("id")].join(" ") : "",
    from: begin,
    to: end,
    isFiring,
    topic: isAlert ? (labels["topic"] ?? labels["table"] ?? "") : text("topic"),
    point: text("point"),
    tags: isAlert ? labels : text("point") ? { point: text("point") } : {},
    fields: list(row["fields"]).map(String),
    strength: Number.isFinite(strength) ? strength : 0,
    text: isAlert ? `${text("rule")}: ${text("text")}` : "",
  };
}

interface Label {
  name: string;
  value: string;
}

/** Accepts an array, or its JSON string. */
function list(value: unknown): unknown[] {
  let all = value;
  if (typeof value === "string" && value.startsWith("[")) {
    try {
      all = JSON.parse(value);
    } catch {
      // An ordinary string that starts with a bracket.
    }
  }
  return (Array.isArray(all) ? all : [all]).filter((it) => it !== null && it !== undefined && it !== "");
}
