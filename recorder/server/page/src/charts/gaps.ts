/** Gap detection in regularly sampled series. */

/** An interval longer than this multiple of the usual one is a gap. */
const GAP_FACTOR = 5;
/** A series is regular if the upper quartile of its intervals is at most this multiple of the lower quartile. */
const MAX_INTERVAL_SPREAD = 4;

/** Inserts a null at each gap, which breaks the line there. */
export function withGaps(times: number[], values: number[]): [number[], (number | null)[]] {
  const intervals = new Float64Array(times.length).map((_, at) => (times[at] ?? 0) - (times[at - 1] ?? -Infinity)).subarray(1).sort();
  const quartile = (part: number): number => intervals[Math.floor((part * intervals.length) / 4)] ?? 0;
  const usual = quartile(3);
  if (usual === 0 || usual > MAX_INTERVAL_SPREAD * quartile(1)) {
    return [times, values];
  }
  const all: [number[], (number | null)[]] = [[], []];
  times.forEach((time, at) => {
    const before = times[at - 1] ?? time;
    if (time - before > GAP_FACTOR * usual) {
      all[0].push(before + usual);
      all[1].push(null);
    }
    all[0].push(time);
    all[1].push(values[at] ?? null);
  });
  return all;
}

/** The indexes of values that have no neighbour to draw a line to. */
export function isolatedPoints(values: ArrayLike<number | null | undefined>): number[] {
  const found: number[] = [];
  let isGap = true;
  let last = -1;
  for (let at = 0; at < values.length; at += 1) {
    if (values[at] === null) {
      found.push(...(last < 0 ? [] : [last]));
      [isGap, last] = [true, -1];
    } else if (values[at] !== undefined) {
      [isGap, last] = [false, isGap ? at : -1];
    }
  }
  return last < 0 ? found : [...found, last];
}

/** Whether there are at most `limit` values between two indexes. */
export function areFew(values: ArrayLike<number | null | undefined>, limit: number, first: number, last: number): boolean {
  let count = 0;
  for (let at = first; at <= last && count <= limit; at += 1) {
    count += Number(typeof values[at] === "number");
  }
  return count <= limit;
}
