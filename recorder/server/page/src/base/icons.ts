/** Icons, on a grid of 16 by 16. */

import { button, svg } from "./dom.js";

const PATHS = {
  bell: "M3 11.5h10L11.7 9.5V6.2a3.7 3.7 0 00-7.4 0v3.3zM7 14h2",
  more: "M8 2.7v.6M8 7.7v.6M8 12.7v.6",
  close: "M4 4l8 8M12 4l-8 8",
  edit: "M3 13l.7-3L11 2.7 13.3 5 6 12.3z",
  filter: "M2.5 3h11L9.3 8.3V13l-2.6-1.5V8.3z",
  left: "M10 3L5 8l5 5",
  right: "M6 3l5 5-5 5",
  plus: "M8 3v10M3 8h10",
  minus: "M3 8h10",
  play: "M5 3l8 5-8 5z",
  pause: "M5.5 3v10M10.5 3v10",
  search: "M7 2.5a4.5 4.5 0 100 9 4.5 4.5 0 000-9zM10.3 10.3L14 14",
};

export type IconName = keyof typeof PATHS;

export function icon(name: IconName): SVGElement {
  return svg("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
}

export function iconButton(name: IconName, label: string, onclick: () => void): HTMLButtonElement {
  return button(icon(name), onclick, { class: "plain", "aria-label": label, title: label });
}
