/** One chart of a view, with its title, tag filters and error message. */

import { el } from "../dom.js";
import { errorMessage } from "../server.js";
import { Chart } from "./chart.js";
import { extent, type Line, queryLines } from "./data.js";
import { tagFilter } from "./filter.js";
import { carryOver } from "./live.js";
import { tagValues } from "./tags.js";
import { chartTitle, type FieldRef, type Range } from "./view.js";

/** What the user can do with a chart. */
export interface PanelActions {
  zoom: (range: Range) => void;
  choose: (picks: FieldRef[]) => void;
  remove: () => void;
}

export class Panel {
  readonly element: HTMLElement;
  readonly chart: Chart;
  lines: Line[] = [];
  private readonly toolbar = el("span", { class: "beyond" }, "loading …");
  private readonly errorBox = el("p", { role: "alert", class: "problem" });
  private state = "";

  constructor(
    readonly picks: FieldRef[],
    private readonly actions: PanelActions,
    private readonly signal: AbortSignal,
  ) {
    const named = chartTitle(picks);
    this.chart = new Chart(named, actions.zoom);
    const close = el("button", { type: "button", "aria-label": `Remove ${named}`, onclick: actions.remove }, "×");
    const head = el("div", { class: "head" }, el("h2", {}, named), this.toolbar, close);
    this.element = el("section", {}, head, this.errorBox, this.chart.element);
  }

  /** Queries its data. */
  async load(range: Range): Promise<void> {
    try {
      const data = await queryLines(this.picks, range, this.chart.width, this.signal);
      carryOver(this.lines, data.lines);
      this.lines = data.lines;
      await this.updateToolbar(data.more, range);
      this.errorBox.textContent = "";
    } catch (error) {
      this.fail(error);
    }
  }

  /** Rebuilds the toolbar only on a change, so that an open dropdown stays open. */
  private async updateToolbar(more: boolean, range: Range): Promise<void> {
    const isEmpty = this.lines.length === 0;
    const state = JSON.stringify([isEmpty, more]);
    if (this.state === state) {
      return;
    }
    const jumpToData = (): void => void this.jumpToData().catch((error: unknown) => { this.fail(error); });
    this.toolbar.replaceChildren(
      ...(isEmpty
        ? ["no data in this range ", el("button", { type: "button", onclick: jumpToData }, "Jump to data")]
        : tagFilter(this.picks, more ? await this.tags(range) : undefined, this.actions.choose)),
    );
    this.state = state;
  }

  /** The tags of all its series. */
  private async tags(range: Range): Promise<Map<string, string[]>> {
    const all = new Map<string, string[]>();
    for (const { table, tags } of this.picks) {
      for (const [key, values] of await tagValues(table, range, tags, this.signal)) {
        all.set(key, [...new Set([...(all.get(key) ?? []), ...values])].sort());
      }
    }
    return all;
  }

  private async jumpToData(): Promise<void> {
    const time = await extent(this.picks, this.signal);
    if (time) {
      this.actions.zoom(time);
    } else {
      this.errorBox.textContent = `${chartTitle(this.picks)} has no data`;
    }
  }

  private fail(error: unknown): void {
    if (!this.signal.aborted) {
      this.errorBox.textContent = errorMessage(error);
    }
  }
}
