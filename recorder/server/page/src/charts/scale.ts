/** The range and scale of an axis of values. */

/** A range of values; or lanes, one per label from the top. */
export interface Axis {
  min: number;
  max: number;
  unit?: string;
  isLog?: boolean;
  lanes?: string[];
}

/** What the user has set. An end that is not set follows the data. */
export interface AxisSettings {
  min?: number | undefined;
  max?: number | undefined;
  scale?: "linear" | "log" | undefined;
}

export type AxisSide = "left" | "right" | "bottom";
export type Axes = Partial<Record<AxisSide, AxisSettings>>;

/** Ticks on a narrower axis would be closer than floating-point numbers are. */
const MIN_RELATIVE_SPAN = 1e-12;
/** The span of a wider axis would overflow. */
const MAX_END = 1e300;
const MARGIN_SHARE = 1 / 14;
/** A canvas drops a shape that reaches too far outside it, so values are drawn at most so many axis lengths away. */
const MAX_OVERSHOOT = 1000;

/** Why an axis cannot have these settings, if it cannot. */
export function settingsProblem({ min, max, scale }: AxisSettings): string | undefined {
  if (![min, max].every((end) => end === undefined || Number.isFinite(end))) {
    return "its ends must be numbers, such as 0 or 2.5e3";
  }
  if ((min ?? -Infinity) >= (max ?? Infinity)) {
    return "its maximum must be above its minimum";
  }
  return scale === "log" && (min ?? max ?? 1) <= 0 ? "the ends of a log scale must be above 0" : undefined;
}

/** An axis for some values. An end that the user has not set gets a margin. */
export function valueAxis(values: number[], unit = "", settings: AxisSettings = {}): Axis {
  const isLog = settings.scale === "log";
  const drawable = isLog ? values.filter((value) => value > 0) : values;
  const least = settings.min ?? drawable.reduce((a, b) => Math.min(a, b), settings.max ?? Infinity);
  const greatest = settings.max ?? drawable.reduce((a, b) => Math.max(a, b), settings.min ?? -Infinity);
  if (!(least <= greatest)) {
    return isLog ? { min: 1, max: 10, unit, isLog } : { min: 0, max: 1, unit };
  }
  const [lower, upper] = isLog ? logMargins(least, greatest) : linearMargins(least, greatest);
  const min = Math.max(-MAX_END, Math.min(MAX_END, settings.min ?? lower));
  const max = Math.min(MAX_END, settings.max ?? upper);
  const leastSpan = MIN_RELATIVE_SPAN * Math.abs(min);
  return { min, max: max - min > leastSpan ? max : min + (leastSpan || 1), unit, isLog };
}

function linearMargins(min: number, max: number): [number, number] {
  const margin = min < max ? Math.max((max - min) * MARGIN_SHARE, MIN_RELATIVE_SPAN * Math.abs(max)) : Math.abs(max) / 10 || 1;
  return [min >= 0 ? Math.max(0, min - margin) : min - margin, max + margin];
}

function logMargins(min: number, max: number): [number, number] {
  const factor = min < max ? max ** MARGIN_SHARE / min ** MARGIN_SHARE : 2;
  return [min / factor || min, max * factor];
}

/** Where a value is, from 0 at the axis' minimum to 1 at its maximum. A log scale puts values of 0 or less at its minimum. */
export function shareOf({ min, max, isLog }: Axis, value: number): number {
  if (isLog && value <= 0) {
    return 0;
  }
  const share = isLog ? (Math.log(value) - Math.log(min)) / (Math.log(max) - Math.log(min)) : (value - min) / (max - min);
  return Math.max(-MAX_OVERSHOOT, Math.min(MAX_OVERSHOOT, share));
}

/** The inverse of `shareOf`. */
export function valueOfShare({ min, max, isLog }: Axis, share: number): number {
  return isLog ? min ** (1 - share) * max ** share : min + share * (max - min);
}

/** Up to about `count` round values of a log scale. */
export function logTicks({ min, max }: Axis, count: number): number[] {
  const decades = Math.log10(max) - Math.log10(min);
  const ticks: number[] = [];
  if (decades < 1) {
    // There may be no power of ten in so short a range. Even steps lie closest at its upper end.
    const least = max * (1 - 10 ** (-decades / count));
    const unit = 10 ** Math.floor(Math.log10(least));
    const step = unit * ([1, 2, 5].find((it) => it * unit >= least) ?? 10);
    for (let at = Math.ceil(min / step); at * step <= max && ticks.length <= count; at += 1) {
      ticks.push(at * step);
    }
    return ticks;
  }
  const digits = 3 * decades <= count ? [1, 2, 5] : [1];
  const stride = Math.ceil(decades / count);
  for (let power = stride * Math.floor(Math.log10(min) / stride); power <= Math.log10(max); power += stride) {
    ticks.push(...digits.map((digit) => Number(`${String(digit)}e${String(power)}`)));
  }
  return ticks.filter((tick) => min <= tick && tick <= max);
}
