/** A table of series with their last, least and greatest values. */

import { el, patch } from "../base/dom.js";
import { formatValue } from "../base/format.js";
import { icon } from "../base/icons.js";
import { indexAt } from "../base/time.js";
import { type Line, valueRange } from "../data/lines.js";
import { reachedColor } from "./colors.js";
import { cursor } from "./cursor.js";
import { swatch } from "./tooltip.js";

const MAX_NAME_CHARS = 24;

export interface LegendEntry {
  line: Line;
  label: string;
  color: string;
  isHidden: boolean;
  isRight: boolean;
  isLog: boolean;
  /** A line of an earlier range has the label of its present line here. */
  earlierOf?: string;
  /** Whether the board can be narrowed to this series. */
  canFilter: boolean;
}

/** A line's value at a time: of its bucket's two extremes, the one further from the line's middle. Without a time, its last value. */
export function valueAt(line: Line, time: number | undefined): number | undefined {
  if (time === undefined) {
    return line.last ?? line.before?.value;
  }
  const at = indexAt(line.times, time);
  if (at < 0) {
    return line.before?.value;
  }
  const [low, high] = [line.lows[at], line.highs[at]];
  const before = ((line.lows[at - 1] ?? 0) + (line.highs[at - 1] ?? 0)) / 2;
  return low !== undefined && high !== undefined && before - low > high - before ? low : high;
}

/** The spread that values are rounded by. On a log scale, a tiny value is no noise and keeps its digits. */
export const spreadOf = (min: number, max: number, isLog: boolean): number => (isLog ? 0 : max - min);

export class Legend {
  private readonly head = el("th", { scope: "col", class: "number" }, "last");
  private readonly body = el("tbody", { onclick: (event) => { this.click(event); } });
  readonly element = el(
    "div",
    { class: "legend" },
    el("table", {}, el("thead", {}, el("tr", {}, el("th", { scope: "col" }, el("span", { class: "unseen" }, "series")), this.head, ...["min", "max"].map((name) => el("th", { scope: "col", class: "number" }, name)))), this.body),
  );
  private entries: (LegendEntry & { min: number; max: number })[] = [];
  /** The characters of the longest texts so far. They do not shrink, so that a live chart keeps its layout. */
  private widest = { name: 0, value: 0 };
  private thresholds: number[] = [];

  /** `isolate` shows one line alone, or all again. `filter` narrows the board to a line's series. */
  constructor(
    private readonly actions: { isolate: (label: string) => void; filter: (line: Line) => void },
    signal: AbortSignal,
  ) {
    cursor.watch(() => { this.showCurrent(); }, signal);
  }

  show(entries: LegendEntry[], thresholds: number[]): void {
    this.thresholds = thresholds;
    this.entries = entries.map((entry) => {
      // The extremes are those of the range's own values, if it has any.
      const { line } = entry;
      const [min, max] = valueRange([line.times.length > 0 ? { ...line, before: undefined } : line]);
      return { ...entry, min, max };
    });
    const rows = this.entries.map(({ line, label, color, isHidden, isRight, earlierOf, isLog, canFilter, min, max }) =>
      el(
        "tr",
        { class: isHidden ? "off" : "" },
        el(
          "th",
          { scope: "row" },
          el(
            "div",
            {},
            el("button", { type: "button", class: "plain name", title: label }, swatch(color, earlierOf !== undefined), el("span", {}, label)),
            ...(isRight ? [el("small", {}, "right")] : []),
            ...(canFilter ? [el("button", { type: "button", class: "plain filter", "aria-label": `Only ${label} in all panels`, title: "Only this series in all panels" }, icon("filter"))] : []),
          ),
        ),
        el("td", { class: "number" }, ""),
        ...[min, max].map((value) => el("td", { class: "number" }, formatValue(value, line.unit, spreadOf(min, max, isLog)))),
      ),
    );
    patch(this.body, ...rows);
    const longest = (...columns: number[]): number => Math.max(0, ...rows.flatMap(({ cells }) => columns.map((at) => cells[at]?.textContent.length ?? 0)));
    // The last value is about as long as the others.
    this.widest = { name: Math.max(this.widest.name, Math.min(MAX_NAME_CHARS, longest(0))), value: Math.max(this.widest.value, longest(2, 3)) };
    Object.entries(this.widest).forEach(([name, count]) => { this.element.style.setProperty(`--${name}-characters`, String(count)); });
    this.showCurrent();
  }

  private showCurrent(): void {
    setText(this.head, cursor.time === undefined ? "last" : "cursor");
    this.entries.forEach(({ line, isLog, min, max }, at) => {
      const cell = this.body.rows[at]?.cells[1];
      const value = line.others === undefined ? valueAt(line, cursor.time) : undefined;
      if (cell) {
        setText(cell, formatValue(value, line.unit, spreadOf(min, max, isLog)));
        cell.className = `number ${reachedColor(value, this.thresholds) ?? ""}`;
      }
    });
  }

  private click({ target }: Event): void {
    const pressed = target instanceof Element ? target.closest("button") : null;
    const entry = this.entries[pressed?.closest("tr")?.sectionRowIndex ?? -1];
    if (entry && pressed?.classList.contains("filter")) {
      this.actions.filter(entry.line);
    } else if (entry) {
      this.actions.isolate(entry.earlierOf ?? entry.label);
    }
  }
}

function setText(element: HTMLElement, text: string): void {
  if (element.textContent !== text) {
    element.textContent = text;
  }
}
