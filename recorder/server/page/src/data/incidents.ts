/** Incidents and their reviews. */

import { getJson, request } from "../base/server.js";
import type { Range } from "../base/time.js";

export type Verdict = "unreviewed" | "acknowledged" | "normal";

/** A field's part in an incident or anomaly. Its name may begin with its series, as in `AUR/bid` or `host=a/load`. */
export interface Signal {
  topic: string;
  name: string;
  /** When it became anomalous. */
  from?: number;
}

export interface Incident extends Range {
  id: string;
  point: string;
  kind: string;
  ongoing: boolean;
  /** The threshold is 1. `null` if it is not finite. */
  score: number | null;
  /** The largest share first. */
  fields: (Signal & { share: number; from: number })[];
  first: string;
  similar: string;
  similarity: number;
  verdict: Verdict;
  note: string;
}

/** What a recorder kept around a trigger. Unlike elsewhere, times are in ns. */
export interface Snapshot {
  id: string;
  /** The site that uploaded it; `null` if it was taken here. */
  site: string | null;
  start_ns: number;
  end_ns: number;
  samples: number;
  bytes: number;
  topics: { topic: string }[];
  complete: boolean;
  interrupted: boolean;
  /** Why its site has not sent it. */
  left_out: string | null;
  /** Shows it in Rerun. */
  command: string;
}

/** The newest incidents first. A single incident comes with its snapshots. */
export function queryIncidents(filter: { id?: string; range?: Range | undefined; limit?: number }, signal: AbortSignal): Promise<{ incidents: Incident[]; more: boolean; snapshots?: Snapshot[] }> {
  const { id, range, limit } = filter;
  return getJson("api/v1/incidents", { id, limit, from: range && Math.floor(range.from), to: range && Math.ceil(range.to) }, signal);
}

/** `confirmed` says whether a running detector has taken the verdict over. */
export async function review(id: string, verdict: Verdict, note: string, signal: AbortSignal): Promise<{ incident: Incident; confirmed: boolean }> {
  const response = await request("api/v1/incidents/review", JSON.stringify({ id, verdict, note }), signal, { headers: { "Content-Type": "application/json" } });
  return (await response.json()) as { incident: Incident; confirmed: boolean };
}

export const incidentUrl = (id: string): string => `#/incidents?${new URLSearchParams({ id }).toString()}`;

/** The series that some signals name. */
export const seriesOf = (signals: Signal[]): string[] => [...new Set(signals.map(({ name }) => name.slice(0, Math.max(0, name.lastIndexOf("/")))))];

/** The machine that an incident concerns: its collection point, with the series if that is one. Without a point, the strongest series. */
export function machineOf({ point, fields }: { point: string; fields: Signal[] }): string {
  const series = seriesOf(fields);
  return [point, series.length === 1 || point === "" ? series[0] : ""].filter(Boolean).join(" ") || (fields[0]?.topic ?? "");
}
