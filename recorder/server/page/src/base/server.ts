/** The client for the server's HTTP API. */

import { Decimal } from "./format.js";

/** A failed request, with a message for the user. */
export class RequestError extends Error {
  override name = "Refused";
  constructor(
    message: string,
    /** The HTTP status; 0 if there was no response. */
    readonly status: number,
  ) {
    super(message);
  }
}

/** The message to show for an error. Empty if the server is unreachable, which the page header already shows. */
export function errorMessage(error: unknown): string {
  if (error instanceof RequestError && error.status === 0) {
    return "";
  }
  return error instanceof Error ? error.message : String(error);
}

/** Rows with the same tags, as InfluxQL gives them. */
export interface Series {
  name: string;
  tags?: Record<string, string>;
  columns: string[];
  values: unknown[][];
}

interface InfluxResponse {
  error?: string;
  results?: { error?: string; series?: Series[]; messages?: { text: string }[] }[];
}

/** The header with the warnings of a query. */
const NOTES_HEADER = "Tidewire-Notes";
/** The header with the indexes of the columns whose strings are decimals. */
const DECIMALS_HEADER = "Tidewire-Decimals";
const TOKEN_STORAGE_KEY = "tidewire-token";

/** The API token that the user entered; empty if none is needed. */
export const token = {
  get: (): string => sessionStorage.getItem(TOKEN_STORAGE_KEY) ?? "",
  set: (text: string): void => sessionStorage.setItem(TOKEN_STORAGE_KEY, text),
};

/** Emits `away` when the server becomes unreachable, `there` when it is back, and `token` with the error as `detail` when it
 * rejects the token. */
export const serverEvents = new EventTarget();
let isReachable = true;
const PING_INTERVAL_MS = 2000;
let pingTimer = 0;

function setReachable(reachable: boolean): void {
  if (reachable === isReachable) {
    return;
  }
  isReachable = reachable;
  clearInterval(pingTimer);
  if (!reachable) {
    // Not every view polls the server.
    pingTimer = setInterval(() => void request("ping", undefined, AbortSignal.timeout(PING_INTERVAL_MS)).catch(() => undefined), PING_INTERVAL_MS);
  }
  serverEvents.dispatchEvent(new Event(reachable ? "there" : "away"));
}

/** How far the server's clock is ahead of the browser's, in ms. */
let clockOffset = 0;

/** Uses a response's `Date` header. Its resolution is one second, so small differences are ignored. */
function updateClockOffset(date: string | null): void {
  const found = Date.parse(date ?? "") + 500 - Date.now();
  if (Math.abs(found - clockOffset) > 2000) {
    clockOffset = Math.abs(found) > 2000 ? found : 0;
  }
}

/** Milliseconds since 1970 by the server's clock. */
export function serverNow(): number {
  return Date.now() + clockOffset;
}

/** POSTs a form, a string or a file, or sends a GET if there is no body. `options` may set another method, and headers. */
export async function request(
  path: string,
  body?: Record<string, string> | string | Blob,
  signal?: AbortSignal,
  options: { method?: string; headers?: Record<string, string> } = {},
): Promise<Response> {
  const init: RequestInit = {
    method: options.method ?? (body === undefined ? "GET" : "POST"),
    headers: { ...(token.get() ? { Authorization: `Bearer ${token.get()}` } : {}), ...options.headers },
    body: body === undefined ? null : typeof body === "string" || body instanceof Blob ? body : new URLSearchParams(body),
    signal: signal ?? null,
  };
  let response: Response;
  try {
    response = await fetch(path, init);
  } catch (error) {
    if (signal?.aborted) {
      throw error;
    }
    setReachable(false);
    throw new RequestError("the server is unreachable", 0);
  }
  setReachable(true);
  updateClockOffset(response.headers.get("date"));
  if (!response.ok) {
    const failure = new RequestError(parseError(await response.text()) ?? `the server returned HTTP ${String(response.status)}`, response.status);
    if ([401, 403].includes(response.status)) {
      serverEvents.dispatchEvent(new CustomEvent("token", { detail: failure }));
    }
    throw failure;
  }
  return response;
}

/** GETs JSON. Parameters that are undefined are left out. */
export async function getJson<T>(path: string, parameters: Record<string, string | number | undefined> = {}, signal?: AbortSignal): Promise<T> {
  const search = new URLSearchParams(Object.entries(parameters).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]])));
  return (await (await request(search.size > 0 ? `${path}?${search.toString()}` : path, undefined, signal)).json()) as T;
}

export function parseError(text: string): string | undefined {
  try {
    // The response of `/health` has a message instead.
    const { error, message } = JSON.parse(text) as { error?: string; message?: string };
    return error ?? message;
  } catch {
    return undefined;
  }
}

/** The series of each statement. */
function series(body: InfluxResponse): Series[][] {
  return (body.results ?? []).map((result) => {
    if (result.error) {
      throw new RequestError(result.error, 200);
    }
    return result.series ?? [];
  });
}

/** Streams the lines of a response. Stopping early cancels the rest. */
async function* lines(response: Response): AsyncGenerator<string> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      const all = (rest + part.value).split("\n");
      rest = all.pop() ?? "";
      yield* all;
    }
    if (rest) {
      yield rest;
    }
  } finally {
    await reader?.cancel();
  }
}

/** Parses integers beyond the safe range of `number` as `bigint`, without losing digits. */
function reviveBigInt(_: string, value: unknown, context?: { source?: string }): unknown {
  const isInexact = typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value);
  return isInexact && context?.source && /^-?\d+$/.test(context.source) ? BigInt(context.source) : value;
}

/** Sends a query. One that the user did not submit, such as that of a link, is sent as a GET, which cannot modify data. */
function sendQuery(path: string, form: Record<string, string>, isUserAction: boolean, signal?: AbortSignal): Promise<Response> {
  return isUserAction ? request(path, form, signal) : request(`${path}?${new URLSearchParams(form).toString()}`, undefined, signal);
}

/** The warnings about a result. Their header has all that is not ASCII escaped as in JSON. */
export function notesOf(response: Response): string | undefined {
  return response.headers.get(NOTES_HEADER)?.replace(/\\u([0-9a-f]{4})/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
}

/** The first rows of an SQL query. */
export async function sql(q: string, signal?: AbortSignal, maxRows = Infinity, isUserAction = true, onNote?: (text: string) => void): Promise<Record<string, unknown>[]> {
  const rows: Record<string, unknown>[] = [];
  const response = await sendQuery("api/v1/sql", { q, format: "jsonl" }, isUserAction, signal);
  const note = notesOf(response);
  if (note) {
    onNote?.(note);
  }
  const decimals = response.headers.get(DECIMALS_HEADER)?.split(",").map(Number) ?? [];
  for await (const line of lines(response)) {
    const row = JSON.parse(line, reviveBigInt) as Record<string, unknown>;
    for (const [name, value] of decimals.length > 0 ? Object.entries(row).filter((_, at) => decimals.includes(at)) : []) {
      row[name] = typeof value === "string" ? new Decimal(value) : value;
    }
    rows.push(row);
    if (rows.length >= maxRows) {
      break;
    }
  }
  return rows;
}

/** The first rows of an InfluxQL query, grouped by series. Times are strings with full precision. */
export async function influxRows(q: string, maxRows: number, isUserAction: boolean, signal?: AbortSignal, onNote?: (text: string) => void): Promise<Series[]> {
  const all: Series[] = [];
  let rows = 0;
  for await (const line of lines(await sendQuery("query", { q, chunked: "true" }, isUserAction, signal))) {
    const body = JSON.parse(line, reviveBigInt) as InfluxResponse;
    const found = series(body).flat();
    body.results?.flatMap(({ messages = [] }) => messages).forEach(({ text }) => onNote?.(text));
    all.push(...found);
    rows += found.reduce((sum, it) => sum + it.values.length, 0);
    if (rows >= maxRows) {
      break;
    }
  }
  return all;
}
