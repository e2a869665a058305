/** Marks on a chart: a shade behind the data, and a label that names the machine and the kind. */

import { el, patch } from "../base/dom.js";
import { formatTime } from "../base/time.js";
import type { SeriesId } from "../data/lines.js";
import { concerns, type Mark, narrowed } from "../data/marks.js";
import { color } from "./colors.js";
import { swatch } from "./tooltip.js";

/** A mark with the colour of the series that it concerns. */
export interface ShownMark {
  mark: Mark;
  color: string;
}

export interface Area {
  ctx: CanvasRenderingContext2D;
  width: number;
  height: number;
  x: (time: number) => number;
}

const MIN_MARK_PIXELS = 2;
const SHADE_OPACITY = 0.13;
/** An estimate of a label's width, for keeping labels apart. */
const LABEL_PIXELS = { perCharacter: 6.3, fixed: 26, max: 260 };

/** The marks that concern any of some series. */
export function marksOf(marks: Mark[], series: SeriesId[], colors: string[]): ShownMark[] {
  return marks.flatMap((mark) => {
    const concerned = series.flatMap((it, at) => (concerns(mark, it) ? [{ it, color: mark.signals.length > 0 ? (colors[at] ?? "") : "warning" }] : []));
    // The fields of one series share a mark.
    const bySeries = Map.groupBy(concerned, ({ it }) => (mark.signals.length > 0 ? JSON.stringify([it.table, it.tags]) : ""));
    return [...bySeries.values()].flatMap(([first]) => (first ? narrowed(mark, first.it).map((it) => ({ mark: it, color: first.color })) : []));
  });
}

function span({ from, to, isActive }: Mark, { x, width }: Area): [number, number] {
  return [Math.max(0, x(from)), isActive ? width : Math.min(width, Math.max(x(from) + MIN_MARK_PIXELS, x(to)))];
}

/** All marks are one shape, so that they get no darker where they overlap. */
export function paintMarks(area: Area, marks: ShownMark[]): void {
  const { ctx, height } = area;
  const spans = marks.map(({ mark }) => span(mark, area)).filter(([left, right]) => left < right);
  ctx.fillStyle = color("mark");
  for (const [opacity, depth] of [[SHADE_OPACITY, height], [1, 2]] as const) {
    ctx.globalAlpha = opacity;
    ctx.beginPath();
    spans.forEach(([left, right]) => { ctx.rect(left, 0, right - left, depth); });
    ctx.fill();
  }
}

export const markLabel = ({ machine, kind }: Mark): string => [machine, kind].filter(Boolean).join(" · ");

export class MarkLabels {
  readonly element = el("div", { class: "marks" });

  /** `offset` is where the area begins. Where labels would overlap, the stronger mark gets one. */
  show(marks: ShownMark[], area: Area, offset: number): void {
    const taken: [number, number][] = [];
    const labels = marks.toSorted((a, b) => b.mark.strength - a.mark.strength).flatMap(({ mark, color }) => {
      const text = markLabel(mark);
      const width = Math.min(LABEL_PIXELS.max, LABEL_PIXELS.fixed + LABEL_PIXELS.perCharacter * text.length);
      const [from, to] = span(mark, area);
      const left = Math.max(0, Math.min(from, area.width - width));
      if (from >= to || taken.some(([first, last]) => left < last && left + width > first)) {
        return [];
      }
      taken.push([left, left + width]);
      const title = [text, mark.text, formatTime(mark.from)].filter(Boolean).join("\n");
      const style = `left: ${(offset + left).toFixed(0)}px; max-width: ${String(LABEL_PIXELS.max)}px`;
      return [el("a", { title, style, ...(mark.url ? { href: mark.url } : {}) }, swatch(color), text)];
    });
    patch(this.element, ...labels);
  }
}
