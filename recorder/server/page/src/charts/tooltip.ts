/** The one tooltip of all charts. */

import { type Child, el } from "../base/dom.js";

const DISTANCE = 14;
const element = el("div", { class: "tooltip", "aria-hidden": "true" });

export function showTooltip(pointer: PointerEvent, content: Node[]): void {
  element.replaceChildren(...content);
  document.body.append(element);
  const { clientX: x, clientY: y } = pointer;
  const left = x + DISTANCE + element.offsetWidth < document.documentElement.clientWidth ? x + DISTANCE : Math.max(0, x - DISTANCE - element.offsetWidth);
  const top = Math.max(0, Math.min(y + DISTANCE, innerHeight - element.offsetHeight - DISTANCE));
  element.style.translate = `${String(left)}px ${String(top)}px`;
}

export function hideTooltip(): void {
  element.remove();
}

/** A square in a colour of the style sheet. That of a dashed line is hollow. */
export function swatch(color: string, isHollow = false): HTMLElement {
  return el("span", { class: "swatch", style: `${isHollow ? "border: 1px dashed" : "background:"} var(--${color})` });
}

export function tooltipRow(name: Child, value: string, color?: string, isHollow = false): HTMLElement {
  return el("div", {}, ...(color ? [swatch(color, isHollow)] : []), el("span", {}, name), el("strong", {}, value));
}
