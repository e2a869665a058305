/** Times in the browser's time zone. */

/** `2026-05-01 13:02:03`; a length of 23 includes milliseconds. */
export function formatLocalTime(ms: number, length = 19): string {
  const zone = new Date(ms).getTimezoneOffset() * 60_000;
  return new Date(ms - zone).toISOString().slice(0, length).replace("T", " ");
}
