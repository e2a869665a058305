/** The annotations of a board: their list, and the dialog that edits one. */

import { labelled, openDialog } from "../base/dialog.js";
import { button, el, select } from "../base/dom.js";
import { iconButton } from "../base/icons.js";
import { TimeInput } from "../base/time-input.js";
import { type Annotation, type AnnotationScope, annotationTime, deleteAnnotation, saveAnnotation } from "../data/annotations.js";
import type { FieldRef } from "../data/fields.js";

const MAX_TEXT_LENGTH = 2000;
const MAX_LISTED = 50;

/** Emits `change` when the user has saved or deleted an annotation. */
export const annotationEvents = new EventTarget();

function scopeLabel({ table, tags = {} }: AnnotationScope): string {
  return [table === undefined ? "All charts" : `Charts of ${table}`, ...Object.entries(tags).map(([tag, value]) => `${tag} = ${value}`)].join(", ");
}

/** The choices by their labels. The default comes first: the annotation's own, or for a new one the narrowest. */
function scopeChoices(annotation: Annotation, series: FieldRef[]): Map<string, AnnotationScope> {
  const narrow: AnnotationScope[] = annotation.id === undefined ? series : [annotation, ...series];
  const all: AnnotationScope[] = [...narrow, ...narrow.map(({ table }) => ({ table })), {}];
  return new Map(all.map(({ table, tags }) => [scopeLabel({ table, tags }), { table, tags }]));
}

/** `series` are those of the panel that the user came from. */
export function editAnnotation(annotation: Annotation, series: FieldRef[], signal: AbortSignal): void {
  const { id } = annotation;
  const text = el("textarea", { required: true, autofocus: true, rows: "3", maxlength: String(MAX_TEXT_LENGTH) }, annotation.text);
  const start = new TimeInput(annotation.from);
  const end = new TimeInput(annotation.to, false);
  const scopes = scopeChoices(annotation, series);
  const scope = select([...scopes.keys()].map((label) => [label, label]), "", () => undefined);
  const content = [labelled("Text", text), el("div", { class: "fields" }, labelled("From", start.element), labelled("To (optional)", end.element)), labelled("Show on", scope)];
  const dialog = openDialog(id === undefined ? "Add an annotation" : "Edit the annotation", content, "Save", async () => {
    const from = start.read();
    const to = end.element.value === "" ? undefined : end.read();
    if (to !== undefined && to < from) {
      throw new Error("The end must be after the start");
    }
    await saveAnnotation({ id, text: text.value.trim(), from, to, ...scopes.get(scope.value) }, signal);
    annotationEvents.dispatchEvent(new Event("change"));
  }, signal);
  if (id !== undefined) {
    dialog.querySelector(".controls")?.prepend(button("Delete", () => {
      dialog.close();
      askToDelete(id, signal);
    }));
  }
}

function askToDelete(id: string, signal: AbortSignal): void {
  openDialog("Delete the annotation?", [el("p", {}, "It is deleted for all users.")], "Delete", async () => {
    await deleteAnnotation(id, signal);
    annotationEvents.dispatchEvent(new Event("change"));
  }, signal);
}

export class AnnotationList {
  readonly element = el("section", { class: "card annotations", hidden: true });
  private shown = "";

  constructor(private readonly signal: AbortSignal) {}

  /** It is rebuilt only on a change, so that its buttons keep the focus. */
  show(annotations: Annotation[]): void {
    const content = JSON.stringify(annotations);
    if (content === this.shown) {
      return;
    }
    this.shown = content;
    const items = annotations.slice(0, MAX_LISTED).map((it) => this.item(it));
    if (annotations.length > MAX_LISTED) {
      items.push(el("li", { class: "quiet" }, `and ${String(annotations.length - MAX_LISTED)} earlier`));
    }
    this.element.hidden = annotations.length === 0;
    this.element.replaceChildren(el("h2", {}, "Annotations"), el("ol", { class: "events" }, ...items));
  }

  private item(annotation: Annotation): HTMLElement {
    const edit = iconButton("edit", `Edit the annotation ${annotation.text}`, () => { editAnnotation(annotation, [], this.signal); });
    return el("li", {}, el("time", {}, annotationTime(annotation)), el("span", {}, annotation.text), el("span", { class: "quiet" }, scopeLabel(annotation)), edit);
  }
}
