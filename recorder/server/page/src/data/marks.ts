/** Incidents, anomalies and alerts, to be marked on charts. */

import { type AlertSpan, getAlertSpans } from "../alerts/api.js";
import { formatCell } from "../base/format.js";
import { MAX_TIME, now, type Range, SECOND } from "../base/time.js";
import { type Incident, incidentUrl, machineOf, queryIncidents, seriesOf, type Signal } from "./incidents.js";
import type { SeriesId } from "./lines.js";
import { allTables, type Table } from "./schema.js";
import { isSignalOf } from "./signals.js";
import { groupBy, identifier, queryRows, type Row, type Tags, timeLiteral } from "./sql.js";

export interface Mark extends Range {
  source: "incident" | "anomaly" | "alert";
  /** Whether it still goes on. */
  isActive: boolean;
  point: string;
  /** Where it was found, strongest first. Empty if an alert names no table. */
  signals: Signal[];
  /** An alert's labels. */
  tags: Tags;
  machine: string;
  /** The kind of an incident, or an alert's rule. */
  kind: string;
  /** An alert's message. */
  text: string;
  /** The score divided by its threshold. */
  strength: number;
  /** Where its details are; empty if this server lacks its data. */
  url: string;
  /** The anomalies of an incident, as far as they have ended. */
  parts?: Mark[];
}

/** The kind of an anomaly that names none. */
const ANOMALY = "anomaly";
const MAX_MARKS = 500;
/** Anomalies this close together count as one. */
const MERGE_GAP = 5 * SECOND;
const SCHEMA_AGE_MS = 5000;

/** The newest marks of a range, or of all time, newest first. An anomaly that is part of an incident has no mark of its own. */
export async function queryMarks(range: Range | undefined, signal: AbortSignal): Promise<Mark[]> {
  const tables = await allTables(SCHEMA_AGE_MS);
  const [{ incidents }, anomalies, alerts, spans] = await Promise.all([
    queryIncidents({ range, limit: MAX_MARKS }, signal),
    queryEvents("anomaly", tables, range, signal),
    queryEvents("alert", tables, range, signal),
    getAlertSpans(signal),
  ]);
  const contains = (it: Incident, mark: Mark): boolean => it.point === mark.point && it.from <= mark.to && (it.ongoing || it.to >= mark.from);
  const all = [
    ...incidents.filter(({ verdict }) => verdict !== "normal").map((it) => ({ ...incidentMark(it), parts: anomalies.filter((mark) => contains(it, mark)) })),
    ...merged(anomalies.filter((mark) => !incidents.some((it) => contains(it, mark)))),
    ...alerts,
    ...spans.map(spanMark),
  ];
  return all.filter((mark) => !range || (mark.to >= range.from && mark.from <= range.to)).sort((a, b) => b.from - a.from);
}

export function incidentMark(incident: Incident): Mark {
  const { id, from, to, ongoing, point, fields, kind, score } = incident;
  return { source: "incident", from, to, isActive: ongoing, point, signals: fields, tags: {}, machine: machineOf(incident), kind, text: "", strength: score ?? 0, url: incidentUrl(id) };
}

/** An alert of the server's own rules. Those of an alert node are rows of the table `alert`. */
function spanMark({ rule, machine, text, table, fields, tags, chart, from, to }: AlertSpan): Mark {
  const signals = (fields.length > 0 ? fields : [""]).map((name) => ({ topic: table, name }));
  return { source: "alert", from, to: to ?? Math.max(from, now()), isActive: to === null, point: "", signals, tags, machine, kind: rule, text, strength: 0, url: chart };
}

async function queryEvents(source: "anomaly" | "alert", tables: Table[], range: Range | undefined, signal: AbortSignal): Promise<Mark[]> {
  const table = tables.find(({ name }) => name === source);
  const has = (name: string, type: string): boolean => table?.fields.some((it) => it.name === name && it.type === type) ?? false;
  // A user's table may have the same name.
  if (!table || !has("start_ns", "integer")) {
    return [];
  }
  // An alert is published when it fires, and again when it is resolved. An anomaly is published when it has ended.
  const instance = groupBy([...table.tags.map(identifier), "start_ns"]).replace("GROUP", "PARTITION");
  const current = source === "alert" ? `(SELECT * FROM ${table.sql} QUALIFY row_number() OVER (${instance} ORDER BY time DESC) = 1)` : table.sql;
  const isFiring = has("state", "string") ? " OR state = 'FIRING'" : "";
  const where = range ? `WHERE (time >= ${timeLiteral(range.from)}${isFiring}) AND start_ns <= ${String(Math.ceil(range.to))}000` : "";
  const rows = await queryRows(`SELECT * FROM ${current} ${where} ORDER BY time DESC LIMIT ${String(MAX_MARKS)}`, signal);
  return rows.map((row) => parseEvent(source, row, tables)).filter(({ from }) => from > 0 && from < MAX_TIME);
}

/** A sample of `tidewire::event::Anomaly` or `Alert`. */
function parseEvent(source: "anomaly" | "alert", row: Row, tables: Table[]): Mark {
  const text = (key: string): string => formatCell(row[key]);
  const list = (key: string): unknown[] => [row[key] ?? []].flat().filter((it) => it !== "" && it !== null);
  const isAlert = source === "alert";
  const tags = Object.fromEntries((list("labels") as Partial<Record<string, string>>[]).map(({ name = "", value = "" }) => [name, value]));
  const isActive = isAlert && text("state") === "FIRING";
  const from = Number(row["start_ns"]) / 1000;
  const to = isActive ? now() : Number(row["end_ns"]) / 1000 || from;
  const topic = isAlert ? (tags["topic"] ?? tags["table"] ?? "") : text("topic");
  const point = isAlert ? (tags["point"] ?? "") : text("point");
  const names = list("fields").map(String);
  const signals = topic === "" ? [] : (names.length > 0 ? names : [""]).map((name) => ({ topic, name }));
  const strength = Number(row["score"]) / Number(row["threshold"]);
  const mark: Mark = {
    source, from, to, isActive, point, signals, tags,
    machine: machineOf({ point, fields: signals }),
    // A model's id ends with the kind of its detector.
    kind: isAlert ? text("rule") : (/\/([^/]+)$/.exec(text("model"))?.[1] ?? ANOMALY),
    text: text("text"),
    strength: Number.isFinite(strength) ? strength : 0,
    url: "",
  };
  return { ...mark, url: tables.some(({ name }) => name === topic) ? contextUrl(mark, topic) : "" };
}

/** The time around an event. */
export function around({ from, to }: Range): Range {
  const margin = Math.max(15 * SECOND, 2 * (to - from));
  return { from: from - margin, to: to + margin / 2 };
}

function contextUrl(mark: Mark, table: string): string {
  const { from, to } = around(mark);
  const parameters = new URLSearchParams({ table, from: String(Math.floor(from)), to: String(Math.ceil(to)) });
  mark.signals.filter(({ name }) => name !== "").forEach(({ name }) => { parameters.append("field", name); });
  Object.entries({ ...mark.tags, ...(mark.point ? { point: mark.point } : {}) }).forEach(([key, value]) => { parameters.append(`tag.${key}`, value); });
  return `#/look?${parameters.toString()}`;
}

/** Joins the anomalies of a machine and topic that follow each other closely. */
function merged(anomalies: Mark[]): Mark[] {
  return [...Map.groupBy(anomalies.sort((a, b) => a.from - b.from), (it) => JSON.stringify([it.machine, it.signals[0]?.topic])).values()].flatMap((group) => {
    const all: Mark[] = [];
    for (const mark of group) {
      const last = all.at(-1);
      if (last && mark.from - last.to <= MERGE_GAP) {
        last.to = Math.max(last.to, mark.to);
        last.strength = Math.max(last.strength, mark.strength);
        last.signals = [...last.signals, ...mark.signals.filter(({ name }) => !last.signals.some((it) => it.name === name))];
        last.url &&= contextUrl(last, last.signals[0]?.topic ?? "");
      } else {
        all.push({ ...mark });
      }
    }
    return all;
  });
}

/** Whether a mark concerns a series. An alert that names no table concerns all series that have its labels. */
export function concerns(mark: Mark, series: SeriesId): boolean {
  const hasLabels = Object.entries(series.tags).every(([key, value]) => !Object.hasOwn(mark.tags, key) || mark.tags[key] === value);
  return hasLabels && (mark.signals.length === 0 ? mark.source === "alert" : mark.signals.some((it) => isSignalOf(it, mark.point, series)));
}

/** A mark as one series shows it. Of an incident of several series or topics, that is only the time in which this one was anomalous. */
export function narrowed(mark: Mark, series: SeriesId): Mark[] {
  if (seriesOf(mark.signals).length < 2 && mark.signals.every(({ topic }) => topic === series.table)) {
    return [mark];
  }
  const own = mark.signals.filter((it) => isSignalOf(it, mark.point, series));
  const named = { ...mark, machine: machineOf({ point: mark.point, fields: own }) };
  const parts = mark.parts?.filter((it) => concerns(it, series)) ?? [];
  const from = Math.min(...own.map((it) => it.from ?? mark.from));
  return parts.length > 0 ? parts.map((it) => ({ ...named, from: it.from, to: it.to, kind: it.kind === ANOMALY ? mark.kind : it.kind, isActive: false })) : [{ ...named, from }];
}
