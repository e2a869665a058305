/** The dialog that previews a file while the user chooses how it is read. */

import { openDialog } from "../base/dialog.js";
import { button, el, scrolling } from "../base/dom.js";
import { formatSi } from "../base/format.js";
import { errorMessage } from "../base/server.js";
import { findTable } from "../data/schema.js";
import { ImportControls } from "./controls.js";
import { excerptOf, firstLines } from "./excerpt.js";
import { previewContent, withControls } from "./preview.js";
import { type ImportOptions, type Preview, send } from "./request.js";

const TYPING_PAUSE_MS = 300;
/** A larger preview takes as long as the import, so it waits for a click. */
const MAX_UNASKED_BYTES = 16_000_000;

/** Resolves to the options that the user has chosen, or to undefined if the user cancels. */
export function askForOptions(file: File, initial: ImportOptions, signal: AbortSignal): Promise<ImportOptions | undefined> {
  const form = new ImportForm(file, { ...initial });
  return new Promise((resolve) => {
    const submit = async (): Promise<void> => { resolve(await form.settledOptions()); };
    const dialog = openDialog(`Import ${file.name}`, [form.controls.element, form.previewBox], "Import", submit, signal);
    dialog.addEventListener("close", () => {
      form.cancelPreview();
      resolve(undefined);
    });
  });
}

class ImportForm {
  readonly controls: ImportControls;
  readonly previewBox = el("section", { class: "import-preview", "aria-label": "Preview", "aria-live": "polite" }, el("p", {}, "Reading the file …"));
  private current = new AbortController();
  private previewed = Promise.resolve();

  constructor(private readonly file: File, private readonly options: ImportOptions) {
    this.controls = new ImportControls(options, () => { this.refresh(TYPING_PAUSE_MS); });
    this.controls.offerColumns([], []);
    this.refresh(0);
  }

  /** The first preview proposes the tags, which must not depend on how quickly the user clicks. */
  async settledOptions(): Promise<ImportOptions> {
    if (this.options["tags"] === undefined) {
      await this.previewed;
    }
    return { ...this.options };
  }

  cancelPreview(): void {
    this.current.abort();
  }

  private refresh(delayMs: number, maxBytes = MAX_UNASKED_BYTES): void {
    this.cancelPreview();
    this.current = new AbortController();
    this.previewed = this.show(delayMs, maxBytes, this.current.signal);
  }

  private async show(delayMs: number, maxBytes: number, signal: AbortSignal): Promise<void> {
    this.previewBox.ariaBusy = "true";
    await new Promise((resolve) => setTimeout(resolve, delayMs));
    const content = await this.preview(maxBytes, signal).catch((error: unknown) => this.failure(error));
    if (!signal.aborted) {
      this.previewBox.replaceChildren(...content);
      this.previewBox.ariaBusy = "false";
    }
  }

  private async preview(maxBytes: number, signal: AbortSignal): Promise<HTMLElement[]> {
    const excerpt = await excerptOf(this.file);
    if (excerpt.size > maxBytes) {
      const ask = button("Show a preview", () => { this.refresh(0, Infinity); });
      return [el("p", {}, `A preview of this file uploads all ${formatSi(excerpt.size, "B")} of it. `, ask)];
    }
    const answer = await send(this.file.name, excerpt, { ...this.options, preview: "true" }, { signal });
    const { preview } = answer;
    // Tags apply to every table of an archive or a workbook, and the preview knows only the first.
    if (preview && answer.tables.length === 1 && this.options["tags"] === undefined) {
      const tags = await proposedTags(preview);
      signal.throwIfAborted();
      this.options["tags"] = tags.join(",");
      if (tags.length > 0) {
        this.controls.offerColumns(preview.columns.slice(1), preview.tags);
        return this.preview(maxBytes, signal);
      }
    }
    // Messages bring their own times and keys.
    this.controls.element.hidden = !preview;
    this.controls.offerColumns(preview?.columns.slice(1) ?? [], preview?.tags ?? []);
    return previewContent(answer, excerpt !== this.file, this.controls);
  }

  private async failure(error: unknown): Promise<HTMLElement[]> {
    const problem = el("p", { class: "problem" }, ...withControls(errorMessage(error), this.controls));
    const lines = await firstLines(this.file);
    return lines ? [problem, scrolling("First lines of the file", el("pre", {}, lines))] : [problem];
  }
}

/** A table that exists keeps its tags, so that a later file continues its series. */
async function proposedTags(preview: Preview): Promise<string[]> {
  const existing = await findTable(preview.table).catch(() => undefined);
  const wanted = existing?.tags ?? preview.suggested_tags;
  return wanted.filter((tag) => preview.columns.includes(tag) && !preview.tags.includes(tag));
}
