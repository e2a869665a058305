/** The card with the graph, its filter and its mismatches. */

import { el, patch, scrolling } from "../../base/dom.js";
import { plural } from "../../base/format.js";
import type { Counters } from "../counters.js";
import { fill } from "../fold.js";
import { drawGraph } from "./draw.js";
import { describeMismatch, type Graph, MAX_TOPICS, visiblePart } from "./graph.js";
import { type Layout, layOut, shapeOf } from "./layout.js";

const MAX_LISTED_MISMATCHES = 50;

export class GraphCard {
  private readonly search = el("input", { type: "search", placeholder: "Filter by node or topic", "aria-label": "Filter the graph by node or topic", oninput: () => { this.draw(); } });
  private readonly links = el("span", { class: "links" });
  private readonly picture = scrolling("Graph of nodes and topics");
  private readonly notes = el("div", {});
  readonly element = el("section", { class: "card graph", hidden: true }, el("div", { class: "head" }, el("h2", {}, "Graph"), this.links, this.search), this.picture, this.notes);
  private shown: { graph: Graph; counters: Counters } | undefined;
  /** It is kept while only rates and states change. */
  private placed: { shape: string; layout: Layout } | undefined;
  private focus: string | undefined;

  constructor() {
    const onFocus = ({ type, target }: Event): void => {
      const isEntering = type === "pointerover" || type === "focusin";
      const id = isEntering && target instanceof Element ? target.closest<SVGElement>("[data-id]")?.dataset["id"] : undefined;
      if (id !== this.focus) {
        this.focus = id;
        this.draw();
      }
    };
    ["pointerover", "pointerleave", "focusin", "focusout"].forEach((type) => { this.picture.addEventListener(type, onFocus); });
  }

  show(graph: Graph | undefined, counters: Counters, links: HTMLElement[]): void {
    patch(this.links, ...links);
    if (graph && graph !== this.shown?.graph) {
      this.shown = { graph, counters };
      this.draw();
    }
  }

  private draw(): void {
    if (!this.shown) {
      return;
    }
    const { graph, counters } = this.shown;
    const part = visiblePart(graph, this.search.value.trim());
    const shape = shapeOf(part);
    const isFirst = this.picture.clientWidth === 0;
    if (shape !== this.placed?.shape) {
      this.placed = { shape, layout: layOut(part) };
    }
    const isLarge = graph.topics.length > MAX_TOPICS;
    const isPartial = isLarge || part.topics.length < graph.topics.length || part.nodes.length < graph.nodes.length;
    this.element.hidden = graph.topics.length === 0 && graph.nodes.length < 2;
    this.element.classList.toggle("large", isLarge);
    this.search.hidden = !isPartial && this.search.value === "";
    patch(this.picture, drawGraph(part, this.placed.layout, counters, this.focus));
    const mismatch = this.picture.querySelector(".topic.mismatch");
    if (isFirst && mismatch) {
      this.picture.scrollLeft += mismatch.getBoundingClientRect().left - innerWidth / 2;
    }
    const counts = `${String(part.topics.length)} of ${plural(graph.topics.length, "topic")} and ${String(part.nodes.length)} of ${plural(graph.nodes.length, "node")}`;
    fill(this.notes, [
      ...(isPartial ? [el("p", { class: "quiet" }, `${counts}${isLarge ? ", without what recorders read" : ""}. The filter finds the others.`)] : []),
      ...graph.mismatches.slice(0, MAX_LISTED_MISMATCHES).map((it) => el("p", { class: "problem" }, describeMismatch(it, graph))),
    ]);
  }
}
