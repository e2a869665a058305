/** The colours of the style sheet, which depend on the colour scheme. */

import { el } from "../base/dom.js";
import { themeEvents } from "../base/theme.js";

const SERIES_COLORS = 12;

const known = new Map<string, string>();
themeEvents.addEventListener("change", () => { known.clear(); });

/** The value of the custom property `--name`, for a canvas. */
export function color(name: string): string {
  const value = known.get(name) ?? resolveColor(name);
  known.set(name, value);
  return value;
}

/** A property holds the colours of both themes. The browser picks one only where an element uses it. */
function resolveColor(name: string): string {
  const probe = el("span", { hidden: true, style: `color: var(--${name})` });
  document.body.append(probe);
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}

/** The name of a series' colour. */
export const seriesColor = (index: number): string => `series-${String(index % SERIES_COLORS)}`;

/** The name of a threshold's colour. The last one is critical. */
export const thresholdColor = (index: number, count: number): string => (index === count - 1 ? "bad" : "warning");

/** The colour of the last threshold that a value has reached, if any. Descending thresholds are lower limits. */
export function reachedColor(value: number | undefined, thresholds: number[] = []): string | undefined {
  const isDescending = (thresholds[0] ?? 0) > (thresholds.at(-1) ?? 0);
  const reached = value === undefined ? -1 : thresholds.findLastIndex((it) => (isDescending ? value <= it : value >= it));
  return reached < 0 ? undefined : thresholdColor(reached, thresholds.length);
}
