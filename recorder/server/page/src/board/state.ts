/** The view of a board while it is open. */

import type { Range } from "../base/time.js";
import { queryExtent } from "../data/extent.js";
import { allTables, MAX_AGE_ON_MISS_MS, withoutReviews } from "../data/schema.js";
import { viewUrl } from "../view/url.js";
import { currentRange, liveWindowOf, type PanelSpec, type View } from "../view/view.js";

export class ViewState {
  private readonly listeners: ((before: View) => void)[] = [];

  /** The range at which a live board stands still, because its data has stopped or its server has gone. The view stays live. */
  held: Range | undefined;

  constructor(public view: View) {}

  /** The range that is shown at this moment. */
  get range(): Range {
    const { time } = this.view;
    return typeof time === "number" ? (this.held ?? currentRange(time)) : time;
  }

  get isMoving(): boolean {
    return typeof this.view.time === "number" && !this.held;
  }

  /** Each change is an entry in the browser's history, so that Back undoes it. */
  change(change: Partial<View>): void {
    const before = this.view;
    this.view = { ...before, liveWindow: liveWindowOf(before), ...change };
    if (this.view.panels.length !== before.panels.length) {
      this.view.fullScreen = undefined;
    }
    history.pushState(null, "", viewUrl(this.view));
    this.listeners.forEach((listener) => { listener(before); });
  }

  onChange(listener: (before: View) => void): void {
    this.listeners.push(listener);
  }
}

/** The time range in which the tables of some panels have data; that of all tables if they have only statements. */
export async function dataExtent(panels: PanelSpec[], signal: AbortSignal): Promise<Range | undefined> {
  const names = new Set(panels.flatMap(({ series }) => series.map(({ table }) => table)));
  const all = await allTables(MAX_AGE_ON_MISS_MS);
  return queryExtent(names.size === 0 ? withoutReviews(all) : all.filter(({ name, alias = name }) => names.has(name) || names.has(alias)), signal);
}
