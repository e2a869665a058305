/** Menus that open above the page, where no panel clips them, and stay inside the window. */

import { button, el } from "./dom.js";

const MARGIN = 4;

/** Makes `opener` show a menu with the items that `items` then gives. Escape and a click elsewhere close it. */
export function withMenu(opener: HTMLButtonElement, items: () => HTMLElement[]): HTMLElement {
  const list = el("div", { popover: "auto" });
  opener.popoverTargetElement = list;
  list.addEventListener("beforetoggle", ({ newState }) => {
    if (newState === "open") {
      list.replaceChildren(...items());
      // It has no size before it is open, and must not take a click until it is in its place.
      list.style.display = "none";
      requestAnimationFrame(() => {
        list.style.display = "";
        placeBeside(opener, list);
      });
    }
  });
  list.addEventListener("toggle", ({ newState }) => {
    if (newState === "closed") {
      list.replaceChildren();
    }
  });
  return el("div", { class: "menu" }, opener, list);
}

/** An item that closes its menu. */
export function menuItem(label: string, action: () => void): HTMLElement {
  const item = button(label, () => {
    item.closest<HTMLElement>("[popover]")?.hidePopover();
    action();
  });
  return item;
}

function placeBeside(opener: HTMLElement, list: HTMLElement): void {
  const { top, right, bottom } = opener.getBoundingClientRect();
  const fitsBelow = bottom + MARGIN + list.offsetHeight <= innerHeight;
  list.style.left = `${String(scrollX + Math.max(MARGIN, right - list.offsetWidth))}px`;
  list.style.top = `${String(scrollY + (fitsBelow ? bottom + MARGIN : Math.max(0, top - MARGIN - list.offsetHeight)))}px`;
}
