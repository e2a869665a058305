/** Inputs for a date and time in the chosen zone. */

import { el } from "./dom.js";
import { formatTime, MAX_TIME, parseZoneTime } from "./time.js";

export class TimeInput {
  readonly element = el("input", { type: "datetime-local", step: "any" });
  private readonly initialText: string;

  constructor(private readonly initial: number | undefined, isRequired = true) {
    this.element.required = isRequired;
    this.element.value = initial === undefined ? "" : formatTime(initial).replace(" ", "T");
    this.initialText = this.element.value;
  }

  /** An untouched input keeps its exact time, though it shows whole seconds, and clocks show one hour of the year twice. */
  read(): number {
    const time = this.element.value === this.initialText ? (this.initial ?? NaN) : parseZoneTime(this.element.value);
    if (!(Math.abs(time) <= MAX_TIME)) {
      throw new Error("The dates must be between the years 1685 and 2255");
    }
    return Math.round(time);
  }
}
