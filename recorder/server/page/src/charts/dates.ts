/** Inputs for the start and end of the time range. */

import { el } from "../dom.js";
import { formatLocalTime } from "./times.js";
import { currentRange, type View } from "./view.js";

export function dateInputs(view: View, navigate: (change: Partial<View>) => void): HTMLElement {
  const field = (): HTMLInputElement => el("input", { type: "datetime-local", step: "1", required: true });
  const [from, to] = [field(), field()];
  const fill = (): void => {
    const shown = currentRange(view.time);
    from.value = formatLocalTime(shown.from / 1000).replace(" ", "T");
    to.value = formatLocalTime(shown.to / 1000).replace(" ", "T");
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    const time = { from: Date.parse(from.value) * 1000, to: Date.parse(to.value) * 1000 };
    if (time.from < time.to) {
      navigate({ time });
    } else {
      to.setCustomValidity("The end must be after the start");
      to.reportValidity();
    }
  };
  const change = (): void => { to.setCustomValidity(""); };
  return el(
    "details",
    { class: "dates", ontoggle: fill },
    el("summary", {}, "Dates"),
    el("form", { class: "controls", onsubmit: submit, oninput: change }, el("label", {}, "From ", from), el("label", {}, "To ", to), el("button", {}, "Show")),
  );
}
