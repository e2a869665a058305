/** The colours of the style sheet, which depend on the colour scheme. */

const SERIES_COLORS = 12;

export const colorScheme = matchMedia("(prefers-color-scheme: dark)");
const known = new Map<string, string>();
colorScheme.addEventListener("change", () => { known.clear(); });

/** The value of the custom property `--name`, for a canvas. */
export function color(name: string): string {
  const value = known.get(name) ?? getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
  known.set(name, value);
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
