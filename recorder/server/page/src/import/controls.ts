/** The controls for the options of an import. */

import { labelled } from "../base/dialog.js";
import { el } from "../base/dom.js";
import type { ImportOptions } from "./request.js";

const TIME_FORMATS = ["day-first", "month-first", "year-first", "s", "ms", "us", "ns", "excel", "%d/%m/%y %H:%M"];
const MAX_TAG_CHOICES = 200;

export class ImportControls {
  readonly element: HTMLElement;
  private readonly inputs = new Map<string, HTMLInputElement>();
  private readonly tagList = el("div", { class: "controls" });
  private readonly tagBox = el("fieldset", { hidden: true }, el("legend", {}, "Tags: the columns that tell machines apart"), this.tagList);

  /** The controls write into `options`, and then call `onChange`. */
  constructor(private readonly options: ImportOptions, private readonly onChange: () => void) {
    const zones = new Set([Intl.DateTimeFormat().resolvedOptions().timeZone, "UTC", ...Intl.supportedValuesOf("timeZone")]);
    const usual = [
      this.field("table", "Table", "the file's name"),
      this.field("time", "Time column", "detected"),
      this.field("time-format", "Time format", "detected", TIME_FORMATS),
      this.field("zone", "Time zone", "the file's, or UTC", [...zones]),
    ];
    const rare = [
      this.field("separator", "Separator", "detected", [",", ";", "tab", "|"]),
      this.field("decimal", "Decimal sign", "detected", [".", ","]),
      this.field("header", "Line of the header", "detected"),
      this.field("encoding", "Encoding", "Unicode", ["windows-1252"]),
      this.field("missing", "Missing values", "NaN, NULL, N/A"),
      this.field("text", "Text columns", "detected"),
      this.field("exact", "Exact decimal columns", "none"),
      this.field("sheet", "Sheet", "all"),
    ];
    const more = el("details", {}, el("summary", {}, "More options"), el("div", { class: "fields" }, ...rare));
    this.element = el("div", { class: "import-controls" }, el("div", { class: "fields" }, ...usual), this.tagBox, more);
  }

  /** The label of an option's control, if it has one. */
  labelOf(option: string): string | undefined {
    return this.inputs.get(option)?.ariaLabel ?? undefined;
  }

  set(option: string, value: string): void {
    const input = this.inputs.get(option);
    if (input) {
      input.value = value;
      input.closest("details")?.setAttribute("open", "");
    }
    this.options[option] = value;
    this.onChange();
  }

  /** Offers columns as the time and as tags. `tags` may include some that the format itself makes tags. */
  offerColumns(columns: string[], tags: string[]): void {
    const chosen = this.chosenTags();
    // The server lists tags first, and a box must not move when it is ticked.
    const offered = [...new Set([...chosen, ...columns])].slice(0, MAX_TAG_CHOICES).sort((a, b) => a.localeCompare(b));
    const focused = this.tagList.querySelector<HTMLInputElement>(":focus")?.value;
    const boxes = offered.map((column) => this.tagCheckbox(column, tags.includes(column) && !chosen.includes(column)));
    this.tagList.replaceChildren(...boxes.map((box) => el("label", {}, box, box.value)));
    this.tagBox.hidden = boxes.length === 0;
    boxes.find((box) => box.value === focused)?.focus();
    this.inputs.get("time")?.list?.replaceChildren(...offered.map((value) => el("option", { value })));
  }

  private chosenTags(): string[] {
    return (this.options["tags"] ?? "").split(",").filter((tag) => tag !== "");
  }

  private tagCheckbox(column: string, isFixed: boolean): HTMLInputElement {
    const checked = isFixed || this.chosenTags().includes(column);
    const box = el("input", { type: "checkbox", value: column, "aria-label": column, checked, disabled: isFixed });
    box.addEventListener("change", () => {
      const others = this.chosenTags().filter((tag) => tag !== column);
      this.set("tags", (box.checked ? [...others, column] : others).join(","));
    });
    return box;
  }

  private field(option: string, label: string, placeholder: string, choices: string[] = []): HTMLElement {
    const list = el("datalist", { id: `import-${option}` }, ...choices.map((value) => el("option", { value })));
    const input = el("input", { "aria-label": label, placeholder, list: list.id, value: this.options[option] ?? "", autocomplete: "off", spellcheck: "false" });
    input.addEventListener("input", () => {
      this.options[option] = input.value;
      this.onChange();
    });
    this.inputs.set(option, input);
    const field = labelled(label, input);
    field.append(list);
    return field;
  }
}
