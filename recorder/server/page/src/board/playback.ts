/** The playback bar, which moves the cursor of all panels through a fixed range. */

import { button, el, select } from "../base/dom.js";
import { icon } from "../base/icons.js";
import { formatExactTime, type Range, SECOND } from "../base/time.js";
import { cursor } from "../charts/cursor.js";

const RATES = [0.1, 0.25, 0.5, 1, 2, 5, 10, 60, 600, 3600, 86_400];
/** The default rate plays a range in at most this time, but not in slow motion. */
const MAX_PLAY_TIME = 600 * SECOND;
const FRAME_MS = 50;
const SLIDER_STEPS = 1000;

export class Playback {
  private readonly toggle = button("", () => { this.setPlaying(this.timer === undefined); }, { class: "plain" });
  private readonly slider = el("input", { type: "range", min: "0", max: String(SLIDER_STEPS), value: "0", "aria-label": "Position" });
  private readonly clock = el("time", {});
  private readonly rate = select(RATES.map((it) => [String(it), `${String(it)}×`]), "1", () => undefined, { "aria-label": "Rate" });
  readonly element = el("div", { class: "playback", role: "group", "aria-label": "Playback" }, this.toggle, this.slider, this.clock, this.rate);
  private range: Range = { from: 0, to: 1 };
  private timer: number | undefined;

  constructor(signal: AbortSignal) {
    this.slider.addEventListener("input", () => {
      cursor.moveTo(this.range.from + ((this.range.to - this.range.from) * Number(this.slider.value)) / SLIDER_STEPS);
    });
    cursor.addEventListener("position", () => { this.showPosition(); }, { signal });
    signal.addEventListener("abort", () => { this.setRange(undefined); });
  }

  /** A live board has no range, and no playback. */
  setRange(range: Range | undefined): void {
    this.element.hidden = !range;
    this.range = range ?? this.range;
    this.setPlaying(false);
    this.rate.value = String(RATES.find((it) => it >= 1 && (this.range.to - this.range.from) / it <= MAX_PLAY_TIME) ?? RATES.at(-1));
    const { position = NaN } = cursor;
    cursor.moveTo(range && position >= range.from && position <= range.to ? position : undefined);
    this.showPosition();
  }

  private setPlaying(isPlaying: boolean): void {
    clearInterval(this.timer);
    this.timer = undefined;
    this.toggle.replaceChildren(icon(isPlaying ? "pause" : "play"));
    this.toggle.setAttribute("aria-label", isPlaying ? "Pause" : "Play");
    if (!isPlaying) {
      return;
    }
    const { from, to } = this.range;
    cursor.moveTo((cursor.position ?? to) >= to ? from : cursor.position);
    let before = performance.now();
    this.timer = setInterval(() => {
      const elapsed = performance.now() - before;
      before += elapsed;
      cursor.moveTo(Math.min(to, (cursor.position ?? from) + elapsed * 1000 * Number(this.rate.value)));
      if (cursor.position === to) {
        this.setPlaying(false);
      }
    }, FRAME_MS);
  }

  private showPosition(): void {
    const { from, to } = this.range;
    const position = cursor.position ?? to;
    this.slider.value = String((SLIDER_STEPS * (position - from)) / (to - from));
    this.clock.textContent = formatExactTime(position);
    this.slider.setAttribute("aria-valuetext", this.clock.textContent);
  }
}
