/** The control that compares a board with an earlier range. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { SECOND } from "../base/time.js";
import { SHIFT_UNITS, shiftLabel } from "../data/earlier.js";
import { parseComparison } from "../view/url.js";
import type { ViewState } from "./state.js";

const USUAL_SHIFTS = [3600, 86_400, 604_800, 4 * 604_800];

export function compareList(state: ViewState, signal: AbortSignal): HTMLElement {
  const list = el("select", { "aria-label": "Compare with", title: "Compare with an earlier range" });
  const fill = (): void => {
    const { compare = "" } = state.view;
    const shifts = new Set(typeof compare === "number" ? [...USUAL_SHIFTS, compare] : USUAL_SHIFTS);
    list.replaceChildren(
      new Option("No comparison", ""),
      new Option("Previous range", "previous"),
      ...[...shifts].map((seconds) => new Option(shiftLabel(seconds * SECOND), String(seconds))),
      new Option("Other …", "other"),
    );
    list.value = String(compare);
  };
  list.addEventListener("change", () => {
    if (list.value === "other") {
      fill();
      askForShift(state, signal);
    } else {
      state.change({ compare: parseComparison(list.value) });
    }
  });
  state.onChange(fill);
  fill();
  return list;
}

function askForShift(state: ViewState, signal: AbortSignal): void {
  const count = el("input", { type: "number", step: "any", required: true, value: "8" });
  const unit = select(SHIFT_UNITS.map(([name, seconds]) => [String(seconds), `${name}s`]), "3600", () => undefined);
  openDialog("Compare with an earlier range", [el("div", { class: "fields" }, labelled("Earlier by", count), labelled("Unit", unit))], "Compare", () => {
    const compare = parseComparison(String(Number(count.value) * Number(unit.value)));
    if (compare === undefined) {
      throw new Error("Enter a time between a millisecond and 285 years");
    }
    state.change({ compare });
  }, signal);
}
