/** Imports files that are dropped on the page or chosen with a button. */

import { button, el } from "../base/dom.js";
import { formatSi, plural } from "../base/format.js";
import { iconButton } from "../base/icons.js";
import { errorMessage } from "../base/server.js";
import { forgetTables } from "../data/schema.js";
import { chartsLink } from "../import/charts.js";
import { askForOptions } from "../import/dialog.js";
import { askForTokenAfter, type Imported, type ImportOptions, send } from "../import/request.js";
import { tableUrl } from "../view/url.js";

const MAX_LINKED_TABLES = 20;

function outcome({ tables, notes }: Imported): HTMLElement {
  const links = tables.slice(0, MAX_LINKED_TABLES).flatMap(({ name, rows }, at) => [at > 0 ? ", " : "", el("a", { href: tableUrl(name) }, name), ` (${plural(rows, "row")})`]);
  const more = tables.length > MAX_LINKED_TABLES ? ` and ${String(tables.length - MAX_LINKED_TABLES)} more` : "";
  return el("div", {}, tables.length > 0 ? "imported into " : "nothing was imported", ...links, more, ...notes.map((text) => el("p", { class: "quiet" }, text)));
}

export class Uploads {
  /** The progress and outcome of each file. */
  readonly list = el("ul", { class: "uploads", "aria-label": "Imports", "aria-live": "polite" });
  readonly zone: HTMLElement;
  private dialogs = Promise.resolve();
  private queue = Promise.resolve();

  constructor(private readonly onImported: () => Promise<void>, private readonly signal: AbortSignal) {
    const input = el("input", { type: "file", multiple: true, hidden: true });
    input.addEventListener("change", () => {
      this.add([...(input.files ?? [])]);
      input.value = "";
    });
    const text = el("p", {}, el("strong", {}, "Drop a file to import it"), " ", el("span", { class: "quiet" }, "CSV, Excel, Parquet, JSON lines, line protocol, MCAP or MDF, also compressed"));
    this.zone = el("div", { class: "drop" }, text, button("Choose a file", () => { input.click(); }), input);
    const onDrag = (event: DragEvent): void => {
      if (event.dataTransfer?.types.includes("Files")) {
        event.preventDefault();
        this.zone.classList.toggle("over", event.type === "dragover" || (event.type === "dragleave" && event.relatedTarget !== null));
        this.add(event.type === "drop" ? [...event.dataTransfer.files] : []);
      }
    };
    (["dragover", "dragleave", "drop"] as const).forEach((type) => { addEventListener(type, onDrag, { signal }); });
  }

  /** Shows the dialog for one file after the other. Files that come together are mostly alike, so each starts with the last one's options. */
  private add(files: File[], initial: ImportOptions = {}): void {
    this.dialogs = this.dialogs.then(async () => {
      let options = initial;
      for (const file of files) {
        const chosen = await askForOptions(file, options, this.signal);
        if (!chosen) {
          return;
        }
        this.upload(file, chosen);
        options = { ...chosen };
        // A file that goes to a table of its own gets the tags that its own preview proposes.
        if (!options["table"]) {
          delete options["tags"];
        }
      }
    });
  }

  /** An upload continues if the user leaves the Overview. */
  private upload(file: File, options: ImportOptions): void {
    const progress = el("progress", { max: String(file.size || 1), value: "0", "aria-label": `Upload of ${file.name}` });
    const phase = el("span", { class: "quiet" }, formatSi(file.size, "B"));
    const state = el("div", {}, progress, " ", phase);
    const item = el("li", { class: "card" }, el("strong", {}, file.name), state);
    const onProgress = (bytes: number): void => {
      progress.value = bytes;
      if (bytes >= file.size) {
        progress.removeAttribute("value");
        phase.textContent = "importing …";
      }
    };
    const retry = button("Change the options", () => {
      item.remove();
      this.add([file], options);
    });
    this.list.append(item);
    item.scrollIntoView({ block: "nearest" });
    this.queue = this.queue.then(async () => {
      try {
        state.replaceWith(await this.success(await send(file.name, file, options, { onProgress })));
      } catch (error) {
        state.replaceWith(el("div", { class: "problem" }, errorMessage(error), " ", retry));
        if (!this.signal.aborted) {
          askForTokenAfter(error);
        }
      }
      item.append(iconButton("close", `Dismiss ${file.name}`, () => { item.remove(); }));
      await this.onImported();
    });
  }

  private async success(imported: Imported): Promise<HTMLElement> {
    forgetTables();
    const result = outcome(imported);
    const [table, ...others] = imported.tables;
    if (table && others.length === 0) {
      // The import has succeeded even if its token may not read the table.
      const link = await chartsLink(table.name, this.signal).catch(() => undefined);
      result.append(link ? el("p", {}, link) : "");
    }
    return result;
  }
}
