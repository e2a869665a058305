/** The part of a panel's dialog that sets its axes. */

import { labelled } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { type Axes, type AxisSettings, type AxisSide, settingsProblem } from "../charts/scale.js";
import { axisSides, type PanelType } from "../view/view.js";

const SIDE_NAMES: Record<AxisSide, string> = { left: "Left", right: "Right", bottom: "Bottom" };

const endInput = (value: number | undefined): HTMLInputElement => el("input", { value: String(value ?? ""), placeholder: "auto" });
const readEnd = ({ value }: HTMLInputElement): number | undefined => (value.trim() === "" ? undefined : Number(value));

class AxisRow {
  readonly element: HTMLElement;
  private readonly min: HTMLInputElement;
  private readonly max: HTMLInputElement;
  private readonly scale: HTMLSelectElement;

  constructor(readonly side: AxisSide, { min, max, scale = "linear" }: AxisSettings = {}) {
    const name = `${SIDE_NAMES[side]} axis`;
    this.min = endInput(min);
    this.max = endInput(max);
    this.scale = select([["linear", "linear"], ["log", "log"]], scale, () => undefined);
    this.element = el("div", { class: "fields" }, labelled(`${name} min`, this.min), labelled(`${name} max`, this.max), labelled(`${name} scale`, this.scale));
  }

  /** Gives nothing if all is automatic. */
  read(): AxisSettings | undefined {
    const settings: AxisSettings = { min: readEnd(this.min), max: readEnd(this.max), scale: this.scale.value === "log" ? "log" : undefined };
    const problem = settingsProblem(settings);
    if (problem) {
      throw new Error(`${SIDE_NAMES[this.side]} axis: ${problem}`);
    }
    return Object.values(settings).some((it) => it !== undefined) ? settings : undefined;
  }
}

export class AxisControls {
  private readonly rows: AxisRow[];

  constructor(axes: Axes | undefined, type: PanelType) {
    this.rows = (["left", "right", "bottom"] as const).map((side) => new AxisRow(side, axes?.[side]));
    this.showFor(type);
  }

  get elements(): HTMLElement[] {
    return this.rows.map(({ element }) => element);
  }

  showFor(type: PanelType): void {
    this.rows.forEach(({ element, side }) => { element.hidden = !axisSides(type).includes(side); });
  }

  /** Throws if a setting is invalid. */
  read(): Axes | undefined {
    const shown = this.rows.filter(({ element }) => !element.hidden);
    const set = shown.map((row) => [row.side, row.read()] as const).filter(([, settings]) => settings);
    return set.length > 0 ? Object.fromEntries(set) : undefined;
  }
}
