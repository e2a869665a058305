/** The rates and recent history of counters that are read periodically. */

import { formatCount, formatSi } from "../base/format.js";
import { now, type Range, SECOND } from "../base/time.js";

/** Sparklines show this many buckets of this length. */
export const HISTORY_BUCKETS = 60;
export const HISTORY_STEP = 2 * SECOND;
/** Rates are means over this time, since the launcher reports its counters only now and then. */
const RATE_WINDOW = 5 * SECOND;
const MIN_PREFIXED_RATE = 1e6;

/** Rates by the start of their bucket. */
export type Buckets = Map<number, number>;

interface Counter {
  /** Those of the last `RATE_WINDOW`, and at least two. */
  readings: { at: number; clock: number; value: number }[];
  changedAt: number;
  buckets: Buckets;
}

/** The complete buckets before the present. */
export function historyRange(): Range {
  const to = Math.floor(now() / HISTORY_STEP) * HISTORY_STEP;
  return { from: to - HISTORY_BUCKETS * HISTORY_STEP, to };
}

export const bucketStarts = ({ from, to }: Range, step: number): number[] => Array.from({ length: Math.round((to - from) / step) }, (_, at) => from + at * step);

/** With few digits, so that a steady rate looks steady. Empty while it is not known. */
export function formatRate(rate: number | undefined, unit = ""): string {
  if (rate === undefined) {
    return "";
  }
  const rounded = Number(rate.toPrecision(rate < 100 ? 2 : 3));
  return unit === "" && rounded < MIN_PREFIXED_RATE ? `${formatCount(rounded)}/s` : formatSi(rounded, `${unit}/s`);
}

export class Counters {
  private all = new Map<string, Counter>();

  /** Adds a reading of each counter, and forgets the counters that are not among them. The server's own `clock` makes rates
   * independent of delays in the network and the browser. */
  read(values: [string, number][], clock = performance.now() * 1000): void {
    const at = now();
    const oldest = historyRange().from;
    this.all = new Map(values.map(([key, value]) => {
      const known = this.all.get(key);
      const last = known?.readings.at(-1);
      // A counter decreases when its process has restarted.
      if (!known || !last || value < last.value || clock <= last.clock) {
        return [key, { readings: [{ at, clock, value }], changedAt: at, buckets: known?.buckets ?? new Map<number, number>() }];
      }
      const readings = [...known.readings.slice(0, -1).filter((it) => at - it.at <= RATE_WINDOW), last, { at, clock, value }];
      const buckets = new Map([...known.buckets].filter(([start]) => start >= oldest));
      for (let start = Math.max(oldest, Math.floor(last.at / HISTORY_STEP) * HISTORY_STEP); start < at; start += HISTORY_STEP) {
        buckets.set(start, meanRate(readings) ?? 0);
      }
      return [key, { readings, changedAt: value === last.value ? known.changedAt : at, buckets }];
    }));
  }

  /** The increase per second. It is known from the second reading on. */
  rate(key: string): number | undefined {
    return meanRate(this.all.get(key)?.readings ?? []);
  }

  /** Seconds since a counter has changed or was first read. */
  age(key: string): number {
    return (now() - (this.all.get(key)?.changedAt ?? now())) / SECOND;
  }

  /** The recent rates from the first that is known. `earlier` supplies those from before the first reading. */
  history(key: string, earlier?: Buckets): number[] {
    const own = this.all.get(key)?.buckets;
    let last: number | undefined;
    return bucketStarts(historyRange(), HISTORY_STEP).flatMap((start) => (last = own?.get(start) ?? earlier?.get(start) ?? last) ?? []);
  }
}

function meanRate(readings: Counter["readings"]): number | undefined {
  const [first, last] = [readings[0], readings.at(-1)];
  return first && last && first !== last ? ((last.value - first.value) * SECOND) / (last.clock - first.clock) : undefined;
}
