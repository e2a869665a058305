/** The robots of an office, and its requests for their recordings. Unlike elsewhere, times that come from the server are in ns. */

import { getJson, request } from "../base/server.js";
import { isoTime, type Range } from "../base/time.js";

export const NANOS_PER_MICRO = 1e3;

export interface Robot {
  robot: string;
  /** It is unknown while the office's bridge is not running. */
  link: "up" | "down" | "unknown";
  last_contact_ns: number | null;
  backlog: number;
  clock_offset_ms: number;
  version: string | null;
  free_bytes: number | null;
  bytes_today: number;
  /** Further robots that use its name, and are refused. */
  twins: number;
  open_incidents: number;
}

interface RangeOfSite {
  id: string;
  site: string;
  start_ns: number;
  end_ns: number;
  bytes: number;
}

export interface FetchRequest extends RangeOfSite {
  topics: string[];
  state: "waiting" | "receiving" | "done" | "cancelled";
  samples: number;
  expected_bytes: number | null;
  /** What the robot does not have, in sentences. */
  missing: string[];
}

/** A snapshot that its robot has announced, and not sent. */
export interface LeftOut extends RangeOfSite {
  trigger: string | null;
  why: string;
}

export interface Fleet {
  robots: Robot[];
  requests: FetchRequest[];
  left_out: LeftOut[];
}

export const rangeOf = ({ start_ns, end_ns }: { start_ns: number; end_ns: number }): Range => ({ from: start_ns / NANOS_PER_MICRO, to: end_ns / NANOS_PER_MICRO });

/** The robot that a collection point belongs to. */
export const robotOf = (point: string): string => point.split("/")[0] ?? "";

export const queryFleet = (signal?: AbortSignal): Promise<Fleet> => getJson("api/v1/fleet", {}, signal);

export async function requestRange(robot: string, { from, to }: Range, topics: string[], signal: AbortSignal): Promise<void> {
  const body = JSON.stringify({ robot, from: isoTime(Math.floor(from)), to: isoTime(Math.ceil(to)), topics });
  await request("api/v1/fleet/requests", body, signal, { headers: { "Content-Type": "application/json" } });
}

export async function cancelRequest(id: string, signal: AbortSignal): Promise<void> {
  await request(`api/v1/fleet/requests?${new URLSearchParams({ id }).toString()}`, undefined, signal, { method: "DELETE" });
}
