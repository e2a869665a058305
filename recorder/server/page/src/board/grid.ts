/** The grid in which panels are dragged and resized. */

import { type GridItemHTMLElement, GridStack } from "gridstack";
import { el } from "../base/dom.js";
import { KINDS } from "../panels/kinds.js";
import { GRID_COLUMNS, type GridPlace, MAX_PANEL_HEIGHT, type PanelSpec } from "../view/view.js";

const ROW_PIXELS = 60;
/** A narrower window has one column. */
const NARROW = matchMedia("(max-width: 700px)");

/** A panel's own place, or else the default size of its type. */
export function placeOf({ grid, type }: PanelSpec, isAlone: boolean): GridPlace {
  return grid ?? (isAlone ? { w: GRID_COLUMNS, h: Math.ceil(1.5 * KINDS[type].height) } : { w: GRID_COLUMNS / 2, h: KINDS[type].height });
}

export class Grid {
  private readonly stack: GridStack | null;
  private fullScreenItem: HTMLElement | undefined;

  /** `element` must be in the document. `onMove` is called when the user has moved or resized a panel. */
  constructor(element: HTMLElement, private readonly onMove: (() => void) | undefined, signal: AbortSignal) {
    element.classList.add("grid-stack");
    this.stack = GridStack.init(
      {
        column: GRID_COLUMNS,
        cellHeight: ROW_PIXELS,
        margin: 4,
        handle: ".head",
        animate: false,
        staticGrid: onMove === undefined,
      },
      element,
    );
    // The other panels have their final places only after the event.
    this.stack?.on("dragstop resizestop", () => setTimeout(() => signal.aborted || onMove?.()));
    NARROW.addEventListener("change", () => { this.batch(() => undefined); }, { signal });
    signal.addEventListener("abort", () => this.stack?.destroy(false));
  }

  /** Adds, moves and removes panels on the full grid, without moving the others in between. */
  batch(change: () => void): void {
    this.stack?.column(GRID_COLUMNS).batchUpdate();
    change();
    this.stack?.batchUpdate(false).column(NARROW.matches ? 1 : GRID_COLUMNS, "list");
    // On a phone, a finger on a panel's title must scroll the page.
    this.stack?.setStatic(this.onMove === undefined || NARROW.matches || this.fullScreenItem !== undefined);
  }

  /** Lets an item fill the window, or none. It keeps its place in the grid. Call it within `batch`. */
  setFullScreen(item: HTMLElement | undefined): void {
    const before = this.fullScreenItem;
    this.fullScreenItem = item;
    before?.classList.remove("full-screen");
    item?.classList.add("full-screen");
    if (!item) {
      before?.scrollIntoView({ block: "nearest" });
    }
  }

  add(content: HTMLElement, place: GridPlace): HTMLElement {
    const item = el("div", { class: "grid-stack-item" }, el("div", { class: "grid-stack-item-content" }, content));
    this.stack?.el.append(item);
    this.stack?.makeWidget(item, { ...place, maxH: MAX_PANEL_HEIGHT, autoPosition: place.x === undefined || place.y === undefined });
    return item;
  }

  move(item: HTMLElement, place: GridPlace): void {
    this.stack?.update(item, { ...place });
  }

  remove(item: HTMLElement): void {
    this.stack?.removeWidget(item);
  }

  /** Where an item is; `undefined` in a narrow window, whose single column is not saved. */
  placeOf({ gridstackNode: node }: GridItemHTMLElement): GridPlace | undefined {
    return node && !NARROW.matches ? { x: node.x ?? 0, y: node.y ?? 0, w: node.w ?? 1, h: node.h ?? 1 } : undefined;
  }
}
