/** Tells from the look of a series how it is to be drawn. */

export const SHAPES = { line: "Line", steps: "Steps", bars: "Bars" };
export type Shape = keyof typeof SHAPES;

/** Fewer times do not show a rhythm. */
export const MIN_RHYTHM_TIMES = 4;
/** The upper quartile of the intervals of a sampled series is at most this multiple of the lower quartile. */
const MAX_JITTER = 1.5;
/** A sampled series has stopped after this many of its intervals. */
const MISSED_INTERVALS = 5;

/** The interval at which a series is sampled. It is undefined for one that is written when it changes, like a setpoint, whose values
 * hold until the next. The times are in order, and rounded to `step`. */
export function samplingInterval(times: number[], step = 0): number | undefined {
  const intervals = Float64Array.from(times.slice(1), (time, at) => time - (times[at] ?? time)).sort();
  const quartile = (part: number): number => intervals[Math.floor((part * intervals.length) / 4)] ?? 0;
  return times.length >= MIN_RHYTHM_TIMES && quartile(3) <= MAX_JITTER * quartile(1) + step ? quartile(3) : undefined;
}

/** Whether a sampled series should have had another value by `time`. */
export function hasStopped(times: number[], time: number): boolean {
  return time - (times.at(-1) ?? time) > MISSED_INTERVALS * (samplingInterval(times) ?? Infinity);
}

/** Whether most values equal the one before, as those of a setpoint that is sampled do. */
export function mostlyRepeats(values: number[]): boolean {
  return 2 * values.filter((value, at) => value === values[at - 1]).length > values.length;
}

/** Whether a statement gives totals for periods of time, and nothing else. */
export function givesTotals(statement: string): boolean {
  const calls = (names: string): boolean => new RegExp(`\\b(${names})\\s*\\(`, "i").test(statement);
  const hasPeriods = calls("date_bin|date_bin_gapfill|date_trunc|time_bucket|time") || /::\s*date\b|\bas\s+date\s*\)/i.test(statement);
  return hasPeriods && calls("sum|count|increase|integral|time_in_state") && !calls("avg|mean|median|min|max|first|last|over|cumulative_sum");
}
