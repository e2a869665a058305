/** The server's alert rules, alerts and silences. Times are in µs. */

import { getJson, request } from "../base/server.js";

const PATH = "api/v1/alerts";

export type Labels = Record<string, string>;

export interface Rule {
  name: string;
  source: string;
  when: string | null;
  /** Its YAML, unless it comes from the server's file. */
  text: string | null;
  error: string | null;
  /** Why it may miss what it is meant to find. */
  warning: string | null;
  /** The warnings about the latest result of its query. */
  notes: string[];
}

export interface Alert {
  rule: string;
  state: "pending" | "firing" | "resolved" | "withdrawn";
  machine: string;
  text: string;
  labels: Labels;
  since: number;
  silenced: boolean;
  chart: string;
}

export interface Silence {
  id: string;
  labels: Labels;
  until: number;
  comment: string;
}

export interface Receiver {
  to: string;
  sent: number;
  waiting: number;
  dropped: number;
  error: string | null;
}

export interface AlertOverview {
  rules: Rule[];
  alerts: Alert[];
  history: Alert[];
  silences: Silence[];
  receivers: Receiver[];
}

export const getAlerts = (signal: AbortSignal): Promise<AlertOverview> => getJson(PATH, {}, signal);

/** A time in which an alert has fired, and the series that it is about. */
export interface AlertSpan {
  rule: string;
  machine: string;
  text: string;
  table: string;
  fields: string[];
  tags: Labels;
  chart: string;
  from: number;
  /** Null while it fires. */
  to: number | null;
}

export const getAlertSpans = (signal: AbortSignal): Promise<AlertSpan[]> => getJson(`${PATH}/spans`, {}, signal);

export async function saveRule(name: string, yaml: string, isNew: boolean, signal: AbortSignal): Promise<void> {
  await request(`${PATH}/rules?name=${encodeURIComponent(name)}`, yaml, signal, { method: "PUT", headers: isNew ? { "If-None-Match": "*" } : {} });
}

export async function deleteRule(name: string, signal: AbortSignal): Promise<void> {
  await request(`${PATH}/rules?name=${encodeURIComponent(name)}`, undefined, signal, { method: "DELETE" });
}

export async function addSilence(labels: Labels, duration: string, comment: string, signal: AbortSignal): Promise<void> {
  await request(`${PATH}/silences`, JSON.stringify({ labels, for: duration, comment }), signal);
}

export async function endSilence(id: string, signal: AbortSignal): Promise<void> {
  await request(`${PATH}/silences?id=${encodeURIComponent(id)}`, undefined, signal, { method: "DELETE" });
}

export async function sendTest(signal: AbortSignal): Promise<void> {
  await request(`${PATH}/test`, "", signal);
}
