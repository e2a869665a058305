/** What a board draws over its charts and lists below them: events and annotations. */

import { el, patch } from "../base/dom.js";
import { childController, poll } from "../base/poll.js";
import { type Annotation, isInScope, queryAnnotations } from "../data/annotations.js";
import { type Mark, queryMarks } from "../data/marks.js";
import { eventSection } from "../incidents/events.js";
import { annotationEvents, AnnotationList } from "./annotations.js";
import type { Panels } from "./panels.js";
import type { ViewState } from "./state.js";

const LIVE_INTERVAL_MS = 2000;

export class Overlays {
  readonly element = el("div", { class: "overlays" });
  marks: Mark[] = [];
  private allAnnotations: Annotation[] = [];
  private readonly events = el("section", {});
  private readonly list: AnnotationList;
  private loading: AbortController;

  constructor(
    private readonly state: ViewState,
    private readonly panels: Panels,
    private readonly fail: (error: unknown) => void,
    private readonly signal: AbortSignal,
  ) {
    this.list = new AnnotationList(signal);
    this.loading = childController(signal);
    this.element.append(this.events, this.list.element);
    annotationEvents.addEventListener("change", () => { this.restart(); }, { signal });
  }

  /** The annotations that concern a panel of the board. */
  get annotations(): Annotation[] {
    return this.allAnnotations.filter((it) => this.panels.all.some(({ spec }) => isInScope(it, spec.series)));
  }

  /** Loads those of the board's range, and on a live board keeps doing so. */
  restart(): void {
    this.loading.abort();
    this.loading = childController(this.signal);
    const { signal } = this.loading;
    if (typeof this.state.view.time === "number") {
      poll(LIVE_INTERVAL_MS, () => this.load(signal), signal);
    } else {
      void this.load(signal);
    }
  }

  show(drawsNow = true): void {
    for (const panel of this.panels.all) {
      panel.setAnnotations(this.allAnnotations);
      panel.setMarks(this.marks, drawsNow);
    }
    patch(this.events, ...eventSection(this.marks, this.state.view.panels.flatMap(({ series }) => series.map(({ table }) => table))));
    this.list.show(this.annotations);
  }

  private async load(signal: AbortSignal): Promise<void> {
    const { range } = this.state;
    const report = (error: unknown): undefined => {
      if (!signal.aborted) {
        this.fail(error);
      }
    };
    const [marks, annotations] = await Promise.all([queryMarks(range, signal).catch(report), queryAnnotations(range, signal).catch(report)]);
    if (!signal.aborted) {
      const hasNewAnnotations = JSON.stringify(annotations) !== JSON.stringify(this.allAnnotations);
      this.marks = marks ?? this.marks;
      this.allAnnotations = annotations ?? this.allAnnotations;
      // A moving panel draws its marks with its next update.
      this.show(hasNewAnnotations || !this.state.isMoving);
    }
  }
}
