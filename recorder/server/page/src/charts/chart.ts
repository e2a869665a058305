/** A chart. Numeric and discrete (string or boolean) fields share no scale, so each kind has its own plot. */

import { el } from "../dom.js";
import { legendLabels, type Line, MAX_SERIES } from "./data.js";
import type { Mark } from "./marks.js";
import { Plot } from "./plot.js";
import type { Range } from "./view.js";

export class Chart {
  readonly element: HTMLElement;
  private readonly numbers: Plot;
  private readonly states: Plot;
  private readonly notice = el("p", { class: "quiet", hidden: true }, `More than ${String(MAX_SERIES)} distinct values: too many to draw`);
  private readonly resized = new ResizeObserver(() => {
    this.numbers.resize(this.width);
    this.states.resize(this.width);
  });

  /** `zoom` is called with the range that the user selects. */
  constructor(
    private readonly title: string,
    zoom: (range: Range) => void,
  ) {
    this.numbers = new Plot(zoom);
    this.states = new Plot(zoom);
    this.element = el("div", { class: "chart", role: "img", "aria-label": title }, this.numbers.element, this.states.element, this.notice);
    this.resized.observe(this.element);
  }

  get width(): number {
    return this.element.clientWidth || 800;
  }

  show(lines: Line[], range: Range, marks: Mark[]): void {
    const names = legendLabels(lines);
    const named = (matches: (line: Line) => boolean): [Line[], string[]] => [lines.filter(matches), names.filter((_, at) => lines.slice(at, at + 1).some(matches))];
    const [numbers, numberNames] = named((line) => !line.words);
    const [states, stateNames] = named((line) => line.words !== undefined);
    const words = [...new Set(states.flatMap((line) => line.words ?? []))].sort();
    const hasTooManyStates = words.length > MAX_SERIES;
    this.notice.hidden = !hasTooManyStates;
    this.numbers.element.hidden = states.length > 0 && numbers.length === 0;
    this.states.element.hidden = states.length === 0 || hasTooManyStates;
    if (!this.numbers.element.hidden) {
      this.numbers.show(numbers, numberNames, undefined, range, marks, this.width);
    }
    if (!this.states.element.hidden) {
      this.states.show(states, stateNames, words, range, marks, this.width);
    }
    const newest = (line: Line): string => {
      const value = line.values.at(-1);
      return String((value === undefined ? undefined : line.words?.[value]) ?? value ?? "none");
    };
    const last = lines.map((line, at) => `${names[at] ?? ""} ${newest(line)}`);
    this.element.setAttribute("aria-label", `${this.title}. Newest values: ${last.join("; ")}`);
  }

  remove(): void {
    this.resized.disconnect();
    this.numbers.remove();
    this.states.remove();
    this.element.remove();
  }
}
