/** Keeps a board's panels on its time range. A live board moves with the clock, and is held on its data when that stops. */

import { button, el } from "../base/dom.js";
import { childController, poll } from "../base/poll.js";
import { serverEvents } from "../base/server.js";
import { formatRecentTime, now, type Range, SECOND } from "../base/time.js";
import type { View } from "../view/view.js";
import { allowedSilence, queryNewest } from "./newest.js";
import type { Panels } from "./panels.js";
import { dataExtent, type ViewState } from "./state.js";

/** A live board moves on by about this part of its range, within these limits. */
const LIVE_STEPS = 200;
const LIVE_INTERVAL_MS = { min: 250, perPanel: 50, max: 10_000 };
const CHECK_INTERVAL_MS = 2000;
/** A server behind a broken link gives no error for minutes, so the board stops moving once a check has waited this long. */
const MAX_CHECK_WAIT_MS = 5000;

export class TimeFollower {
  private readonly noticeText = el("span", { role: "status" });
  /** Says that the board is held, so that nobody takes old values for current ones. */
  readonly notice = el("p", { class: "held", hidden: true }, this.noticeText, button("Show up to now", () => { this.followClock(); }));
  private following: AbortController;
  private newest = -Infinity;
  /** The user has asked for the present although the data has ended by this time. */
  private dismissedEnd = -Infinity;
  private checkStartedAt = Infinity;
  private isServerAway = false;

  /** `onJump` is called when the range has changed otherwise than by moving with the clock. */
  constructor(
    private readonly state: ViewState,
    private readonly panels: Panels,
    private readonly onJump: () => void,
    private readonly signal: AbortSignal,
  ) {
    this.following = childController(signal);
    serverEvents.addEventListener("away", () => {
      this.isServerAway = true;
      state.held = state.range;
    }, { signal });
    serverEvents.addEventListener("there", () => {
      this.isServerAway = false;
      this.restart();
    }, { signal });
  }

  /** Loads all panels anew. `before` is the view that the user has just changed. */
  restart(before?: View): void {
    this.following.abort();
    this.following = childController(this.signal);
    const { time } = this.state.view;
    if (typeof time !== "number") {
      this.dismissedEnd = -Infinity;
      this.show(undefined);
      return;
    }
    // Who narrows a moving board wants to see the present, even if that is empty.
    const wasMoving = typeof before?.time === "number" && this.state.isMoving;
    if (wasMoving && Number.isFinite(this.newest)) {
      this.dismissedEnd = Math.max(this.dismissedEnd, now() - time * SECOND);
    }
    void this.followLive(time * SECOND, this.following.signal);
  }

  /** Other panels or variables may show data that ends earlier. */
  forgetNewest(): void {
    this.newest = -Infinity;
  }

  private followClock(): void {
    this.dismissedEnd = this.state.range.to;
    this.restart();
  }

  private async followLive(window: number, signal: AbortSignal): Promise<void> {
    await this.check(window, true, signal);
    const { min, perPanel, max } = LIVE_INTERVAL_MS;
    const interval = (): number => Math.min(max, Math.max(min, perPanel * this.panels.all.length, window / 1000 / LIVE_STEPS));
    poll(interval, () => { this.advance(signal); }, signal);
    poll(CHECK_INTERVAL_MS, () => this.check(window, false, signal), signal);
  }

  /** Panels move one after the other, so that no frame draws them all and their queries do not queue. */
  private advance(signal: AbortSignal): void {
    this.panels.all.forEach((panel, at) => setTimeout(() => {
      if (!signal.aborted && this.state.isMoving && performance.now() - this.checkStartedAt < MAX_CHECK_WAIT_MS) {
        panel.advance(this.state.range);
      }
    }, at * LIVE_INTERVAL_MS.perPanel));
  }

  private async check(window: number, isFirst: boolean, signal: AbortSignal): Promise<void> {
    if (this.isServerAway) {
      return;
    }
    this.checkStartedAt = performance.now();
    // The panels report what is wrong with their tables.
    const held = await this.rangeToHold(window, isFirst, signal).catch(() => (isFirst ? undefined : this.state.held));
    this.checkStartedAt = Infinity;
    if (!signal.aborted && !this.isServerAway && (isFirst || held !== this.state.held)) {
      this.show(held);
    }
  }

  /** The last window of the data, if that has stopped. While the panels show recent rows, this takes no query. */
  private async rangeToHold(window: number, isFirst: boolean, signal: AbortSignal): Promise<Range | undefined> {
    const specs = this.panels.all.map(({ spec }) => spec);
    const seriesTimes = isFirst ? [] : this.panels.all.flatMap((panel) => panel.seriesTimes());
    const recent = now() - allowedSilence(window, seriesTimes);
    const known = Math.max(this.newest, ...seriesTimes.map((times) => times.at(-1) ?? -Infinity));
    const { held } = this.state;
    // A held board reads nothing itself, so only a query can show that the data goes on.
    const newest = await queryNewest(specs, known, Math.max(recent, held?.to ?? recent), signal);
    // The user may have changed the panels meanwhile.
    if (specs.some((spec, at) => spec !== this.panels.all[at]?.spec)) {
      return held;
    }
    this.newest = newest;
    // A range does not include its end.
    const to = newest + 1;
    const isStillStopped = held?.to === to;
    if (newest <= this.dismissedEnd || (newest >= recent && !isStillStopped)) {
      return undefined;
    }
    if (isStillStopped && !isFirst) {
      return held;
    }
    // A run that is shorter than the window fills the board.
    const start = (await dataExtent(specs, signal))?.from ?? -Infinity;
    return { from: Math.max(to - window, Math.min(start, to - SECOND)), to };
  }

  private show(held: Range | undefined): void {
    this.state.held = held;
    this.notice.hidden = !held;
    this.noticeText.textContent = held ? `The data ends at ${formatRecentTime(held.to)}. The board stays there until more arrives.` : "";
    this.panels.load();
    this.onJump();
  }
}
