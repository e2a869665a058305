/** Times, in microseconds since 1970, and the time zone that they are shown in. */

import { serverNow } from "./server.js";

export interface Range {
  from: number;
  to: number;
}

export const SECOND = 1e6;
/** The server's times are 64-bit nanoseconds. */
export const MAX_TIME = 9e15;
/** The browser's own time zone. */
export const LOCAL_ZONE = "local";

let zone = LOCAL_ZONE;
let offsetFormat: Intl.DateTimeFormat | undefined;
/** Offsets by quarter of an hour, the unit in which clocks change. */
const offsets = new Map<number, number>();
const QUARTER_MS = 900_000;
const MAX_CACHED_OFFSETS = 10_000;

/** Emits `change` when the zone has changed. */
export const zoneEvents = new EventTarget();

export const currentZone = (): string => zone;

/** The name of the zone for a reader elsewhere. */
export const zoneName = (): string => (zone === LOCAL_ZONE ? Intl.DateTimeFormat().resolvedOptions().timeZone : zone);

/** An unknown zone counts as the browser's. */
export function setZone(name: string): void {
  try {
    offsetFormat = name === LOCAL_ZONE ? undefined : new Intl.DateTimeFormat("en-US", { timeZone: name, timeZoneName: "longOffset" });
    zone = name;
  } catch {
    [zone, offsetFormat] = [LOCAL_ZONE, undefined];
  }
  offsets.clear();
  zoneEvents.dispatchEvent(new Event("change"));
}

/** How far the zone's clocks are ahead of UTC, in ms. */
export function zoneOffset(ms: number): number {
  if (!offsetFormat) {
    return -new Date(ms).getTimezoneOffset() * 60_000;
  }
  const quarter = Math.floor(ms / QUARTER_MS);
  let offset = offsets.get(quarter);
  if (offset === undefined) {
    const [, sign, hours = "0", minutes = "0"] = /GMT([-+])(\d+):(\d+)/.exec(offsetFormat.format(ms)) ?? [];
    offset = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
    if (offsets.size >= MAX_CACHED_OFFSETS) {
      offsets.clear();
    }
    offsets.set(quarter, offset);
  }
  return offset;
}

/** The present, by the server's clock. */
export const now = (): number => serverNow() * 1000;

/** `2026-05-01 13:02:03`; a length of 23 includes milliseconds. */
export function formatTime(time: number, length = 19): string {
  const ms = Math.floor(time / 1000);
  return new Date(ms + zoneOffset(ms)).toISOString().slice(0, length).replace("T", " ");
}

/** With milliseconds, and with the offset from UTC if the clocks show that time twice. */
export function formatExactTime(time: number): string {
  const [ms, hour] = [time / 1000, 3_600_000];
  const offset = zoneOffset(ms);
  const isRepeated = zoneOffset(ms + hour) < offset || zoneOffset(ms - hour) > offset;
  return formatTime(time, 23) + (isRepeated ? ` UTC${offset < 0 ? "" : "+"}${String(offset / hour)}` : "");
}

/** As `formatTime`, without the date if that is today. */
export function formatRecentTime(time: number, length = 19): string {
  const text = formatTime(time, length);
  return text.startsWith(formatTime(now(), 10)) ? text.slice(11) : text;
}

export function formatRange({ from, to }: Range): string {
  const length = to - from < 5 * SECOND ? 23 : 19;
  const [first, last] = [formatTime(from, length), formatTime(to, length)];
  return `${first} to ${first.startsWith(last.slice(0, 10)) ? last.slice(11) : last}`;
}

/** The time at which the zone's clocks show `2026-05-01T13:02:03`. */
export function parseZoneTime(text: string): number {
  const clock = Date.parse(`${text}Z`);
  return Number.isNaN(clock) ? NaN : (clock - zoneOffset(clock - zoneOffset(clock))) * 1000;
}

const RFC_3339 = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)?)?$/;

/** Parses a time of a query's result; NaN if it is none. A time without a zone is UTC. */
export function parseTime(text: unknown): number {
  const [match, date = "", clock = "00:00:00", fraction = "0", offset = "Z"] = (typeof text === "string" && RFC_3339.exec(text)) || [];
  return match ? Date.parse(`${date}T${clock}${offset}`) * 1000 + Math.floor(Number(fraction) * SECOND + 1e-4) : NaN;
}

/** RFC 3339 in UTC, with microseconds. */
export function isoTime(time: number): string {
  const whole = Math.floor(Math.max(-MAX_TIME, Math.min(MAX_TIME, time)));
  const ms = Math.floor(whole / 1000);
  return new Date(ms).toISOString().replace("Z", `${String(whole - ms * 1000).padStart(3, "0")}Z`);
}

/** The index of the last of some ascending times that is at most `time`; -1 if there is none. */
export function indexAt(times: number[], time: number): number {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    [low, high] = (times[middle] ?? Infinity) <= time ? [middle + 1, high] : [low, middle];
  }
  return low - 1;
}
