/** Axes, zooming and the cursor around a canvas that a panel paints. */

import uPlot from "uplot";
import { el } from "../base/dom.js";
import { themeEvents } from "../base/theme.js";
import { type Range, SECOND } from "../base/time.js";
import type { Annotation } from "../data/annotations.js";
import { AnnotationLayer } from "./annotations.js";
import { timeAxisOptions, valueAxisOptions, zoneDate } from "./axes.js";
import { cursor } from "./cursor.js";
import { MarkLabels, paintMarks, type ShownMark } from "./marks.js";
import { type Axis, shareOf, valueOfShare } from "./scale.js";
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
  /** Gives the annotations to draw. */
  annotations?: () => Annotation[];
  /** Edits an annotation, which may be a new one. */
  annotate?: (annotation: Annotation) => void;
}

const MIN_DRAG_PIXELS = 4;
/** The axis has no ticks finer than a millisecond. */
export const MIN_SPAN = 2000;
const MARK_LABEL_HEIGHT = 20;
const LAST_LABEL_MARGIN = 26;

const isTime = (x: Range | Axis): x is Range => "from" in x;
const asAxis = (x: Range | Axis): Axis => (isTime(x) ? { min: x.from, max: x.to } : x);
const bounds = ({ min, max, isLog }: Axis): number[] => (isLog ? [min, max].map(Math.log10) : [min, max]);
/** uPlot cannot change these properties of its axes. */
const axisKinds = ({ x, left, right }: Scene): string => [isTime(x), asAxis(x).isLog, left.isLog, right?.isLog].map(Boolean).join();

export class Plot {
  readonly element = el("div", { class: "plot" });
  private readonly cursorLine = el("div", { class: "cursor", hidden: true });
  private readonly labels = new MarkLabels();
  private readonly annotations: AnnotationLayer;
  /** Whether Ctrl or Cmd was down when the last click or drag began. */
  private isAnnotating = false;
  private plot: uPlot | undefined;
  private scene: Scene | undefined;
  /** The pointer's last move, while it is over the plot. */
  private pointer: PointerEvent | undefined;

  constructor(
    private readonly actions: TimeActions,
    signal: AbortSignal,
  ) {
    this.annotations = new AnnotationLayer(actions.annotate);
    const resized = new ResizeObserver(() => { this.redraw(); });
    resized.observe(this.element);
    themeEvents.addEventListener("change", () => { this.redraw(); }, { signal });
    cursor.watch(() => { this.placeCursor(); }, signal);
    signal.addEventListener("abort", () => {
      resized.disconnect();
      this.leave();
      this.plot?.destroy();
      this.scene = undefined;
    });
  }

  show(scene: Scene): void {
    if (this.scene && axisKinds(this.scene) !== axisKinds(scene)) {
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
    const corners: uPlot.AlignedData = [bounds(asAxis(scene.x)).map((it) => (isTime(scene.x) ? it / SECOND : it)), bounds(scene.left), bounds(scene.right ?? scene.left)];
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
      hooks: { draw: [(plot): void => { this.paint(plot); }], setSelect: [(plot): void => { this.useSelection(plot); }] },
    };
    const plot = new uPlot(options, corners, this.element);
    plot.ctx.canvas.setAttribute("role", "img");
    plot.over.append(this.cursorLine);
    this.element.append(this.labels.element, this.annotations.element);
    plot.over.addEventListener("pointerdown", ({ ctrlKey, metaKey }) => { this.isAnnotating = ctrlKey || metaKey; });
    plot.over.addEventListener("pointermove", (event) => {
      this.pointer = event;
      this.follow();
    });
    plot.over.addEventListener("pointerleave", () => { this.leave(); });
    // uPlot stops the click that ends a drag.
    plot.over.addEventListener("click", (event) => {
      if (hasTime && this.isAnnotating) {
        this.actions.annotate?.({ text: "", from: this.valuesAt(plot, event)[0] });
      } else if (hasTime) {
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
    const across = asAxis(scene.x);
    const canvas: Canvas = {
      ctx, width, height,
      x: (value) => width * shareOf(across, value),
      y: (value, side = "left") => height * (1 - shareOf(scene[side] ?? scene.left, value)),
    };
    ctx.save();
    ctx.setTransform(ratio, 0, 0, ratio, bbox.left, bbox.top);
    ctx.beginPath();
    ctx.rect(0, 0, width, height);
    ctx.clip();
    paintMarks(canvas, scene.marks ?? []);
    // Flags cover no data while the row for the labels of marks is free.
    const flagsBottom = bbox.top / ratio + (scene.marks?.length === 0 ? 0 : height);
    this.annotations.show(this.actions.annotations?.() ?? [], canvas, { left: bbox.left / ratio, bottom: flagsBottom });
    scene.paint(canvas);
    ctx.restore();
    this.labels.show(scene.marks ?? [], canvas, bbox.left / ratio);
    this.follow();
    this.placeCursor();
  }

  private valuesAt({ over }: uPlot, { clientX, clientY }: MouseEvent): [number, number] {
    const { left, bottom, width, height } = over.getBoundingClientRect();
    const { scene } = this;
    return scene ? [valueOfShare(asAxis(scene.x), (clientX - left) / width), valueOfShare(scene.left, (bottom - clientY) / height)] : [0, 0];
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

  private useSelection(plot: uPlot): void {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width > MIN_DRAG_PIXELS) {
      const from = plot.posToVal(left, "x") * SECOND;
      const to = plot.posToVal(left + width, "x") * SECOND;
      if (this.isAnnotating) {
        this.actions.annotate?.({ text: "", from, to });
      } else {
        this.actions.zoom?.({ from, to: Math.max(from + MIN_SPAN, to) });
      }
    }
  }
}
