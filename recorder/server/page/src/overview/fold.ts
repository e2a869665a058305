/** Sections whose content is replaced in place, and that are hidden while they have none. */

import { el, patch } from "../base/dom.js";
import { formatCount } from "../base/format.js";

export function fill(section: HTMLElement, content: Node[]): void {
  section.hidden = content.length === 0;
  patch(section, ...content);
}

/** A section that is folded until the user opens it. Its content is made only while it is open. */
export class Fold {
  private readonly note = el("small", {});
  private readonly body = el("div", {});
  private content: () => Node[] = () => [];
  readonly element: HTMLDetailsElement;

  constructor(title: string) {
    this.element = el("details", { class: "card fold", hidden: true, ontoggle: () => { this.draw(); } }, el("summary", {}, title, " ", this.note), this.body);
  }

  /** It is hidden if `count` is 0. */
  show(count: number, content: () => Node[]): void {
    this.element.hidden = count === 0;
    this.note.textContent = formatCount(count);
    this.content = content;
    this.draw();
  }

  private draw(): void {
    patch(this.body, ...(this.element.open ? this.content() : []));
  }
}
