/** Gap detection in regularly sampled series. */

/** An interval longer than this multiple of the usual one is a gap. */
const GAP_FACTOR = 5;
/** A series is regular if the upper quartile of its intervals is at most this multiple of the lower quartile. */
const MAX_INTERVAL_SPREAD = 4;

/** The runs of times without a gap, each as its first index and the one after its last. */
export function runs(times: number[]): [number, number][] {
  const intervals = new Float64Array(times.length).map((_, at) => (times[at] ?? 0) - (times[at - 1] ?? -Infinity)).subarray(1).sort();
  const quartile = (part: number): number => intervals[Math.floor((part * intervals.length) / 4)] ?? 0;
  const usual = quartile(3);
  const limit = usual === 0 || usual > MAX_INTERVAL_SPREAD * quartile(1) ? Infinity : GAP_FACTOR * usual;
  const starts = times.flatMap((time, at) => (at === 0 || time - (times[at - 1] ?? 0) > limit ? [at] : []));
  return starts.map((start, at) => [start, starts[at + 1] ?? times.length]);
}
