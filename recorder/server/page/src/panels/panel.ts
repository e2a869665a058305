/** A panel: its title and controls around what its type draws. */

import { button, type Child, download, el, select } from "../base/dom.js";
import { formatCount } from "../base/format.js";
import { icon, iconButton } from "../base/icons.js";
import { menuItem, withMenu } from "../base/menu.js";
import { childController, PAUSE_FACTOR } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import { formatRange, type Range, zoneName } from "../base/time.js";
import { cursor } from "../charts/cursor.js";
import type { ChartActions } from "../charts/lines.js";
import { type Annotation, isInScope } from "../data/annotations.js";
import type { Mark } from "../data/marks.js";
import { type Rank, RANKS } from "../data/ranking.js";
import { warningsOf } from "../data/sql.js";
import { boardName } from "../view/boards.js";
import { type PanelSpec, panelTitle } from "../view/view.js";
import { csv } from "./csv.js";
import type { PanelData, PanelKind, Renderer } from "./kind.js";
import { KINDS } from "./kinds.js";
import { panelPicture } from "./picture.js";
import { runStatement } from "./statement.js";

/** What the user can do with a panel. It offers those that are set. */
export interface PanelActions extends ChartActions {
  edit?: () => void;
  remove?: () => void;
  toggleFullScreen?: () => void;
  createRule?: () => void;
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
  private annotations: Annotation[] = [];
  private shift: number | undefined;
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
    this.renderer = this.kind.render(spec, { ...actions, annotations: () => this.annotations }, this.lifetime.signal);
    const title = panelTitle(spec);
    const { edit, createRule, clearTag } = actions;
    const chip = ([tag, value]: [string, string]): HTMLElement =>
      el("button", { type: "button", class: "chip", "aria-label": `${tag}: ${value}. Show all`, title: `${tag}: ${value}`, onclick: () => clearTag?.(tag) }, el("span", {}, value || `no ${tag}`), icon("close"));
    const tools = [
      ...(createRule ? [iconButton("bell", "Create alert rule", createRule)] : []),
      ...(edit ? [iconButton("edit", `Edit ${title}`, edit)] : []),
      withMenu(iconButton("more", `Menu of ${title}`, () => undefined), () => this.menuItems()),
    ];
    const head = el("div", { class: "head" }, el("h3", { title }, title), ...fixedTags.map(chip), this.notes, el("span", { class: "tools" }, ...tools));
    this.body.append(this.renderer.element, this.message);
    this.element = el("article", { class: `panel ${spec.type}-panel`, "aria-label": title }, head, this.errorBox, this.body);
    this.observe();
  }

  private menuItems(): HTMLElement[] {
    const { toggleFullScreen, annotate, remove } = this.actions;
    const { data, range } = this;
    const fail = (error: unknown): void => { this.errorBox.textContent = errorMessage(error); };
    const items: HTMLElement[] = [];
    if (toggleFullScreen) {
      items.push(menuItem(this.element.closest(".full-screen") ? "Exit full screen" : "Full screen", toggleFullScreen));
    }
    if (data && range) {
      const shown = data.range ?? range;
      if (annotate && this.kind.hasTimeAxis) {
        items.push(menuItem("Add annotation", () => { annotate({ text: "", from: cursor.position ?? shown.to }); }));
      }
      // A snapshot has loaded nothing itself, and has no server to run a statement.
      if (this.spec.sql === undefined ? this.kind.rows : this.loadedWidth > 0) {
        items.push(menuItem("Download as CSV", () => void this.downloadCsv(data, range).catch(fail)));
      }
      items.push(menuItem("Download as PNG", () => void this.downloadPng().catch(fail)));
    }
    return remove ? [...items, menuItem("Remove panel", remove)] : items;
  }

  /** A statement runs again, since the panel keeps only the columns and digits that it draws. */
  private async downloadCsv(data: PanelData, range: Range): Promise<void> {
    const request = { range, width: this.loadedWidth, height: this.loadedHeight, signal: this.lifetime.signal };
    const rows = this.spec.sql === undefined ? this.kind.rows?.(data) : (await runStatement(this.spec.sql, request))[0];
    if (rows) {
      download(`${boardName(panelTitle(this.spec))}.csv`, csv(rows), "text/csv");
    }
  }

  private async downloadPng(): Promise<void> {
    const range = this.data?.range ?? this.range;
    const picture = await panelPicture(this.element, range ? `${formatRange(range)}, ${zoneName()}` : "");
    download(`${boardName(panelTitle(this.spec))}.png`, picture, picture.type);
  }

  private observe(): void {
    const { signal } = this.lifetime;
    const seen = new IntersectionObserver((entries) => { this.isInView = entries.at(-1)?.isIntersecting ?? true; });
    const resized = new ResizeObserver(() => {
      const { clientWidth, clientHeight } = this.element;
      const hasRoomForMore = this.spec.type === "state" && this.data?.note !== undefined && clientHeight > this.loadedHeight;
      if (this.range && this.loadedWidth > 0 && (hasRoomForMore || clientWidth > RELOAD_WIDTH_FACTOR * this.loadedWidth)) {
        void this.load(this.range, this.shift);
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

  /** Queries a range anew, and for comparison the one that is `shift` earlier. */
  async load(range: Range, shift?: number): Promise<void> {
    this.shift = shift;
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

  /** They appear when the panel is next drawn. */
  setAnnotations(all: Annotation[]): void {
    this.annotations = all.filter((it) => isInScope(it, this.spec.series));
  }

  /** A statement may make up its times, so they say nothing about when rows arrived. */
  seriesTimes(): number[][] {
    return this.data && this.spec.sql === undefined ? (this.kind.seriesTimes?.(this.data) ?? []) : [];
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
      const data = await this.kind.load(this.spec, { range, shift: this.shift, width: this.loadedWidth, height: this.loadedHeight, signal: running.signal }, previous);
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
  private showState({ isEmpty, showsEarlierValue = false, ranked, note, warning }: PanelData): void {
    const state = JSON.stringify([isEmpty, showsEarlierValue, ranked, note, warning]);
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
    this.notes.replaceChildren(...notes.map((it) => (it instanceof Node ? it : el("span", { title: String(it) }, it))));
    this.message.hidden = !isEmpty;
    this.message.classList.toggle("aside", showsEarlierValue);
    this.message.replaceChildren(this.spec.sql === undefined ? "No data in this range" : "No rows", ...(jumpToData && this.spec.sql === undefined ? [button("Jump to data", jumpToData)] : []));
  }
}
