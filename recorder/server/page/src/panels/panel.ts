/** A panel: its title and controls around what its type draws. */

import { button, type Child, el, select } from "../base/dom.js";
import { formatCount } from "../base/format.js";
import { icon, iconButton } from "../base/icons.js";
import { childController, PAUSE_FACTOR } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import type { Range } from "../base/time.js";
import { cursor } from "../charts/cursor.js";
import type { ChartActions } from "../charts/lines.js";
import type { Mark } from "../data/marks.js";
import { type Rank, RANKS } from "../data/ranking.js";
import { warningsOf } from "../data/sql.js";
import { type PanelSpec, panelTitle } from "../view/view.js";
import type { PanelData, PanelKind, Renderer } from "./kind.js";
import { KINDS } from "./kinds.js";

/** What the user can do with a panel. It offers those that are set. */
export interface PanelActions extends ChartActions {
  edit?: () => void;
  remove?: () => void;
  rank?: (rank: Rank) => void;
  clearTag?: (tag: string) => void;
  jumpToData?: () => void;
}

const DEFAULT_WIDTH = 600;
const DEFAULT_HEIGHT = 300;
/** A chart is queried again when its width has changed by this factor. */
const RELOAD_WIDTH_FACTOR = 1.5;
/** For panels that read their whole range in each live update. */
const FULL_QUERY_PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 30_000;

export class Panel {
  readonly element: HTMLElement;
  data: PanelData | undefined;
  private readonly kind: PanelKind<PanelData>;
  private readonly renderer: Renderer<PanelData>;
  private readonly lifetime: AbortController;
  private readonly body = el("div", { class: "body" });
  private readonly notes = el("span", { class: "notes" });
  private readonly message = el("div", { class: "message" }, "Loading …");
  private readonly errorBox = el("p", { role: "alert", class: "problem" });
  private running: AbortController | undefined;
  private range: Range | undefined;
  private marks: Mark[] = [];
  private loadedWidth = 0;
  private loadedHeight = 0;
  /** When the next live update may start. */
  private pauseEnd = 0;
  private lastElapsed = 0;
  private isInView = true;
  private shownState = "";

  /** `fixedTags` are the filters that the user can clear. */
  constructor(
    readonly spec: PanelSpec,
    private readonly actions: PanelActions,
    signal: AbortSignal,
    fixedTags: [string, string][] = [],
  ) {
    this.lifetime = childController(signal);
    this.kind = KINDS[spec.type];
    this.renderer = this.kind.render(spec, actions, this.lifetime.signal);
    const title = panelTitle(spec);
    const { edit, remove, clearTag } = actions;
    const chip = ([tag, value]: [string, string]): HTMLElement =>
      el("button", { type: "button", class: "chip", "aria-label": `${tag}: ${value}. Show all`, title: `${tag}: ${value}`, onclick: () => clearTag?.(tag) }, el("span", {}, value || `no ${tag}`), icon("close"));
    const tools = [...(edit ? [iconButton("edit", `Edit ${title}`, edit)] : []), ...(remove ? [iconButton("close", `Remove ${title}`, remove)] : [])];
    const head = el("div", { class: "head" }, el("h3", { title }, title), ...fixedTags.map(chip), this.notes, el("span", { class: "tools" }, ...tools));
    this.body.append(this.renderer.element, this.message);
    this.element = el("article", { class: `panel ${spec.type}-panel`, "aria-label": title }, head, this.errorBox, this.body);
    this.observe();
  }

  private observe(): void {
    const { signal } = this.lifetime;
    const seen = new IntersectionObserver((entries) => { this.isInView = entries.at(-1)?.isIntersecting ?? true; });
    const resized = new ResizeObserver(() => {
      const { clientWidth, clientHeight } = this.element;
      const hasRoomForMore = this.spec.type === "state" && this.data?.note !== undefined && clientHeight > this.loadedHeight;
      if (this.range && this.loadedWidth > 0 && (hasRoomForMore || clientWidth > RELOAD_WIDTH_FACTOR * this.loadedWidth)) {
        void this.load(this.range);
      }
    });
    seen.observe(this.element);
    resized.observe(this.element);
    signal.addEventListener("abort", () => {
      seen.disconnect();
      resized.disconnect();
    });
    if (this.kind.followsPlayback) {
      cursor.addEventListener("position", () => void this.followPlayback(), { signal });
    }
  }

  /** Queries a range anew. */
  async load(range: Range): Promise<void> {
    await this.run(range, undefined);
  }

  /** Moves a live panel on. It skips the query while the last one runs, and for a while after a slow one. */
  advance(range: Range): void {
    this.range = range;
    if (this.isInView && !this.lifetime.signal.aborted && !this.running && performance.now() >= this.pauseEnd) {
      void this.run(range, this.data);
    } else if (this.isInView) {
      this.draw();
    }
  }

  /** Shows data that it has not queried itself. */
  show(data: PanelData | undefined, range: Range): void {
    [this.data, this.range] = [data, range];
    this.draw();
  }

  setMarks(marks: Mark[], drawsNow = true): void {
    this.marks = marks;
    if (drawsNow && !this.running) {
      this.draw();
    }
  }

  destroy(): void {
    this.lifetime.abort();
  }

  /** Loads the data at the position of playback, one query at a time. */
  private async followPlayback(): Promise<void> {
    for (let loaded: number | undefined = NaN; this.range && this.loadedWidth > 0 && !this.running && loaded !== cursor.position; ) {
      loaded = cursor.position;
      await this.run(this.range, this.data);
    }
  }

  private async run(range: Range, previous: PanelData | undefined): Promise<void> {
    this.running?.abort();
    const running = childController(this.lifetime.signal);
    [this.running, this.range, this.loadedWidth] = [running, range, this.element.clientWidth || DEFAULT_WIDTH];
    this.loadedHeight = this.element.clientHeight || DEFAULT_HEIGHT;
    this.element.setAttribute("aria-busy", String(previous === undefined));
    const startedAt = performance.now();
    let problem = "";
    try {
      const data = await this.kind.load(this.spec, { range, width: this.loadedWidth, height: this.loadedHeight, signal: running.signal }, previous);
      // Those of a live update's earlier rows still hold.
      const warning = [...warningsOf(running.signal)].join("\n") || (data.isIncremental ? previous?.warning : undefined);
      this.data = running.signal.aborted ? this.data : Object.assign(data, { warning });
    } catch (error) {
      problem = errorMessage(error);
    }
    if (!running.signal.aborted) {
      running.abort();
      this.running = undefined;
      this.pause(performance.now() - startedAt);
      this.element.setAttribute("aria-busy", "false");
      if (this.errorBox.textContent !== problem) {
        this.errorBox.textContent = problem;
      }
      this.body.hidden = problem !== "" && !this.data;
      this.draw();
    }
  }

  /** One slow query causes no pause, since the next may read only the newest rows. */
  private pause(elapsed: number): void {
    const factor = this.data?.isIncremental || this.kind.followsPlayback ? PAUSE_FACTOR : FULL_QUERY_PAUSE_FACTOR;
    this.pauseEnd = performance.now() + Math.min(MAX_PAUSE_MS, factor * Math.min(elapsed, this.lastElapsed));
    this.lastElapsed = elapsed;
  }

  private draw(): void {
    const { data, range } = this;
    if (data && range) {
      this.renderer.draw(data, data.range ?? range, this.marks);
      this.showState(data);
    }
  }

  /** Rebuilds the notes only on a change, so that an open drop-down list stays open. */
  private showState({ isEmpty, ranked, note, warning }: PanelData): void {
    const state = JSON.stringify([isEmpty, ranked, note, warning]);
    if (this.shownState === state) {
      return;
    }
    this.shownState = state;
    const { rank, jumpToData } = this.actions;
    const notes: Child[] = note ? [note] : [];
    if (ranked) {
      const order = this.spec.rank ?? "unusual";
      const choice = rank ? select(Object.entries(RANKS), order, (it) => { rank(it as Rank); }, { "aria-label": "Series to show" }) : RANKS[order];
      notes.push(el("span", {}, `${String(ranked.shown)} `, choice, ` of ${formatCount(ranked.total)}`));
    }
    if (warning) {
      notes.push(el("span", { class: "badge warning", role: "note", tabindex: "0", title: warning, "aria-label": warning }, "note"));
    }
    this.notes.replaceChildren(...notes.map((it) => (it instanceof Node ? it : el("span", {}, it))));
    this.message.hidden = !isEmpty;
    this.message.replaceChildren(this.spec.sql === undefined ? "No data in this range" : "No rows", ...(jumpToData && this.spec.sql === undefined ? [button("Jump to data", jumpToData)] : []));
  }
}
