/** A small line without axes. */

import { svg } from "../base/dom.js";

/** It fills the size that the style sheet gives it. `fromZero` suits rates. `color` names a colour of the style sheet. */
export function sparkline(values: number[], { fromZero = false, color = "series-0" } = {}): SVGElement {
  const min = values.reduce((a, b) => Math.min(a, b), fromZero ? 0 : Infinity);
  const max = values.reduce((a, b) => Math.max(a, b), -Infinity);
  const height = (value: number): number => (max > min ? (value - min) / (max - min) : fromZero ? 0 : 0.5);
  const points = values.map((value, at) => `${((100 * at) / (values.length - 1)).toFixed(1)} ${(96 - 90 * height(value)).toFixed(0)}`).join(" ");
  const shapes = values.length > 1 ? [svg("polygon", { points: `0 100 ${points} 100 100` }), svg("polyline", { points })] : [];
  return svg("svg", { class: "sparkline", viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true", style: `color: var(--${color})` }, ...shapes);
}
