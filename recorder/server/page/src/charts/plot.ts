/** Axes, zooming and the cursor around a canvas that a panel paints. */

import uPlot from "uplot";
import { el } from "../base/dom.js";
import { type Range, SECOND } from "../base/time.js";
import { type Axis, timeAxisOptions, valueAxisOptions, zoneDate } from "./axes.js";
import { colorScheme } from "./colors.js";
import { cursor } from "./cursor.js";
import { MarkLabels, paintMarks, type ShownMark } from "./marks.js";
import { hideTooltip, showTooltip } from "./tooltip.js";

/** The area inside the axes, in CSS pixels. */
export interface Canvas {
  ctx: CanvasRenderingContext2D;
  width: number;
  height: number;
  x: (value: number) => number;
  y: (value: number, side?: "left" | "right") => number;
}

export interface Scene {
  x: Range | Axis;
  left: Axis;
  right?: Axis | undefined;
  marks?: ShownMark[];
  /** What it shows, for screen readers. */
  description: string;
  paint: (canvas: Canvas) => void;
  /** The tooltip for a place, in the units of the axes. */
  tooltip?: (x: number, y: number) => Node[];
}

/** What the user can do with a time axis. */
export interface TimeActions {
  zoom?: (range: Range) => void;
  /** Moves playback to a time. */
  seek?: (time: number) => void;
}

const MIN_DRAG_PIXELS = 4;
/** The axis has no ticks finer than a millisecond. */
export const MIN_SPAN = 2000;
const MARK_LABEL_HEIGHT = 20;
const LAST_LABEL_MARGIN = 26;

const isTime = (x: Range | Axis): x is Range => "from" in x;
const bounds = (x: Range | Axis): [number, number] => (isTime(x) ? [x.from, x.to] : [x.min, x.max]);

export class Plot {
  readonly element = el("div", { class: "plot" });
  private readonly cursorLine = el("div", { class: "cursor", hidden: true });
  private readonly labels = new MarkLabels();
  private plot: uPlot | undefined;
  private scene: Scene | undefined;
  /** The pointer's last move, while it is over the plot. */
  private pointer: PointerEvent | undefined;

  constructor(
    private readonly actions: TimeActions,
    signal: AbortSignal,
  ) {
    const resized = new ResizeObserver(() => { this.redraw(); });
    resized.observe(this.element);
    colorScheme.addEventListener("change", () => { this.redraw(); }, { signal });
    cursor.watch(() => { this.placeCursor(); }, signal);
    signal.addEventListener("abort", () => {
      resized.disconnect();
      this.leave();
      this.plot?.destroy();
      this.scene = undefined;
    });
  }

  show(scene: Scene): void {
    if (this.scene && isTime(this.scene.x) !== isTime(scene.x)) {
      this.plot?.destroy();
      this.plot = undefined;
    }
    this.scene = scene;
    this.redraw();
  }

  redraw(): void {
    const { scene, element } = this;
    const size = { width: element.clientWidth, height: element.clientHeight };
    if (!scene || size.width === 0 || size.height === 0) {
      return;
    }
    // The data is only the corners, from which uPlot takes its scales.
    const corners: uPlot.AlignedData = [bounds(scene.x).map((it) => (isTime(scene.x) ? it / SECOND : it)), bounds(scene.left), bounds(scene.right ?? scene.left)];
    this.plot ??= this.create(scene, size, corners);
    if (this.plot.width !== size.width || this.plot.height !== size.height) {
      this.plot.setSize(size);
    }
    this.plot.setData(corners);
    this.plot.ctx.canvas.setAttribute("aria-label", scene.description);
  }

  private create(scene: Scene, size: { width: number; height: number }, corners: uPlot.AlignedData): uPlot {
    const hasTime = isTime(scene.x);
    const exact = { range: (_: uPlot, min: number, max: number): [number, number] => [min, max] };
    const unseen = { paths: () => null, points: { show: false } };
    const options: uPlot.Options = {
      ...size,
      padding: [() => (this.scene?.marks ? MARK_LABEL_HEIGHT : 8), () => (this.scene?.right ? 0 : LAST_LABEL_MARGIN), 0, 0],
      legend: { show: false },
      tzDate: zoneDate,
      cursor: { x: false, y: false, points: { show: false }, drag: { x: hasTime && this.actions.zoom !== undefined, y: false, setScale: false }, bind: { dblclick: () => null } },
      scales: { x: { time: hasTime, ...exact }, left: exact, right: exact },
      series: [{}, { scale: "left", ...unseen }, { scale: "right", ...unseen }],
      axes: [
        hasTime ? timeAxisOptions() : valueAxisOptions(() => this.scene?.x as Axis | undefined, "bottom"),
        valueAxisOptions(() => this.scene?.left, "left"),
        valueAxisOptions(() => this.scene?.right, "right"),
      ],
      hooks: { draw: [(plot): void => { this.paint(plot); }], setSelect: [(plot): void => { this.zoomToSelection(plot); }] },
    };
    const plot = new uPlot(options, corners, this.element);
    plot.ctx.canvas.setAttribute("role", "img");
    plot.over.append(this.cursorLine);
    this.element.append(this.labels.element);
    plot.over.addEventListener("pointermove", (event) => {
      this.pointer = event;
      this.follow();
    });
    plot.over.addEventListener("pointerleave", () => { this.leave(); });
    // uPlot stops the click that ends a drag.
    plot.over.addEventListener("click", (event) => {
      if (hasTime) {
        this.actions.seek?.(this.valuesAt(plot, event)[0]);
      }
    });
    return plot;
  }

  private paint({ ctx, bbox }: uPlot): void {
    const { scene } = this;
    if (!scene) {
      return;
    }
    const ratio = uPlot.pxRatio;
    const [width, height] = [bbox.width / ratio, bbox.height / ratio];
    const [from, to] = bounds(scene.x);
    const y = (value: number, side: "left" | "right" = "left"): number => {
      const { min, max } = scene[side] ?? scene.left;
      return (height * (max - value)) / (max - min);
    };
    const canvas: Canvas = { ctx, width, height, x: (value) => (width * (value - from)) / (to - from), y };
    ctx.save();
    ctx.setTransform(ratio, 0, 0, ratio, bbox.left, bbox.top);
    ctx.beginPath();
    ctx.rect(0, 0, width, height);
    ctx.clip();
    paintMarks(canvas, scene.marks ?? []);
    scene.paint(canvas);
    ctx.restore();
    this.labels.show(scene.marks ?? [], canvas, bbox.left / ratio);
    this.follow();
    this.placeCursor();
  }

  private valuesAt({ over }: uPlot, { clientX, clientY }: MouseEvent): [number, number] {
    const { left, bottom, width, height } = over.getBoundingClientRect();
    const [[from, to], [min, max]] = this.scene ? [bounds(this.scene.x), bounds(this.scene.left)] : [[0, 0], [0, 0]];
    return [from + ((to - from) * (clientX - left)) / width, min + ((max - min) * (bottom - clientY)) / height];
  }

  /** Moves the cursor and the tooltip to the pointer. */
  private follow(): void {
    const { plot, scene, pointer } = this;
    if (plot && scene && pointer) {
      const [x, y] = this.valuesAt(plot, pointer);
      if (isTime(scene.x)) {
        cursor.hover(x);
      }
      const content = scene.tooltip?.(x, y) ?? [];
      if (content.length > 0) {
        showTooltip(pointer, content);
      } else {
        hideTooltip();
      }
    }
  }

  private leave(): void {
    if (this.pointer) {
      this.pointer = undefined;
      cursor.hover(undefined);
      hideTooltip();
    }
  }

  private placeCursor(): void {
    const { x } = this.scene ?? {};
    const share = x && isTime(x) && cursor.time !== undefined ? (cursor.time - x.from) / (x.to - x.from) : -1;
    this.cursorLine.hidden = !(share >= 0 && share <= 1);
    this.cursorLine.style.translate = `${String((share * (this.plot?.bbox.width ?? 0)) / uPlot.pxRatio)}px`;
  }

  private zoomToSelection(plot: uPlot): void {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width > MIN_DRAG_PIXELS) {
      const from = plot.posToVal(left, "x") * SECOND;
      this.actions.zoom?.({ from, to: Math.max(from + MIN_SPAN, plot.posToVal(left + width, "x") * SECOND) });
    }
  }
}
