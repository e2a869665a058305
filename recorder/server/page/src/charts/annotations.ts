/** Annotations on a chart: a line or a shade behind the data, and a flag with the text. */

import { el, patch } from "../base/dom.js";
import { type Annotation, annotationTime } from "../data/annotations.js";
import { color } from "./colors.js";
import type { Area } from "./marks.js";

const FLAG_PIXELS = { min: 12, max: 180, height: 18 };
const SHADE_OPACITY = 0.12;

export class AnnotationLayer {
  readonly element = el("div", { class: "flags" });
  private flagged: Annotation[] = [];

  constructor(edit: ((annotation: Annotation) => void) | undefined) {
    this.element.addEventListener("click", ({ target }) => {
      const annotation = this.flagged[[...this.element.children].findIndex((flag) => flag === target)];
      if (annotation) {
        edit?.(annotation);
      }
    });
  }

  /** `all` has the latest first. `corner` is the lower left corner of the row of flags, within the plot. */
  show(all: Annotation[], area: Area, corner: { left: number; bottom: number }): void {
    const visible = all.filter(({ from, to = from }) => area.x(to) >= 0 && area.x(from) <= area.width);
    paint(visible, area);
    const top = corner.bottom - FLAG_PIXELS.height;
    const flags: HTMLElement[] = [];
    this.flagged = [];
    // Each flag ends where the next begins. The board lists those that get no room.
    let end = area.width + FLAG_PIXELS.min;
    for (const annotation of visible) {
      const left = Math.max(0, area.x(annotation.from));
      const width = Math.min(FLAG_PIXELS.max, end - left);
      if (width >= FLAG_PIXELS.min) {
        const style = `left: ${(corner.left + left).toFixed(0)}px; top: ${top.toFixed(0)}px; max-width: ${width.toFixed(0)}px`;
        flags.push(el("button", { type: "button", style, title: `${annotation.text}\n${annotationTime(annotation)}` }, annotation.text));
        this.flagged.push(annotation);
        end = left;
      }
    }
    patch(this.element, ...flags);
  }
}

function paint(annotations: Annotation[], { ctx, x, width, height }: Area): void {
  const edges = new Path2D();
  const shades = new Path2D();
  for (const { from, to = from } of annotations) {
    const left = Math.max(-1, Math.round(x(from)));
    const right = Math.min(width, Math.round(x(to)));
    shades.rect(left, 0, right - left, height);
    edges.rect(left, 0, 1, height);
    edges.rect(right, 0, 1, height);
  }
  ctx.fillStyle = color("annotation");
  ctx.globalAlpha = SHADE_OPACITY;
  ctx.fill(shades);
  ctx.globalAlpha = 1;
  ctx.fill(edges);
}
