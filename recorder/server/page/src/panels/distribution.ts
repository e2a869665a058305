/** Histograms, and heatmaps, which are a histogram for each bucket of time. */

import { el, patch } from "../base/dom.js";
import { formatCount, formatValue } from "../base/format.js";
import { formatExactTime, isoTime } from "../base/time.js";
import { color, seriesColor } from "../charts/colors.js";
import { Plot } from "../charts/plot.js";
import { type Axis, valueAxis } from "../charts/scale.js";
import { swatch, tooltipRow } from "../charts/tooltip.js";
import { type Bins, binsFor, type Cell, countCells, queryBins, queryCells, sumCells } from "../data/bins.js";
import { resolveNumbers } from "../data/fields.js";
import { seriesId, seriesLabels, valueRange } from "../data/lines.js";
import { resultLines } from "../data/result.js";
import { aligned, type Rows, stepFor } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";
import type { LoadRequest, PanelData, PanelKind } from "./kind.js";
import { runStatement } from "./statement.js";

interface Distribution extends PanelData {
  bins: Bins;
  unit: string;
  step: number;
  series: { label: string; cells: Cell[] }[];
}

const MAX_BINS = 60;
const PIXELS_PER_BUCKET = 5;
const NO_BINS: Bins = { start: 0, width: 1, count: 1 };
/** The heatmap's colours, from rare to frequent: those of Viridis, which stay ordered in grey and for colour-blind readers. */
const HEAT = [[68, 1, 84], [59, 82, 139], [33, 145, 140], [94, 201, 98], [253, 231, 37]];

async function load(spec: PanelSpec, request: LoadRequest): Promise<Distribution> {
  const hasTime = spec.type === "heatmap";
  const stepOf = (range = request.range): number | undefined => (hasTime ? stepFor(range, request.width / PIXELS_PER_BUCKET) : undefined);
  if (spec.sql !== undefined) {
    const [result, data] = await runStatement(spec.sql, request, { time: hasTime, numbers: 1 });
    const { lines } = resultLines(result, spec.sql, spec.unit, Infinity);
    const bins = lines.length > 0 ? binsFor(...valueRange(lines), MAX_BINS, lines.every(({ lows }) => lows.every(Number.isInteger))) : NO_BINS;
    const step = stepOf(data.range);
    const series = [...Map.groupBy(lines, ({ field }) => field)].map(([label, own]) => ({ label, cells: countCells(own.flatMap((it) => it.times), own.flatMap((it) => it.lows), bins, step) }));
    return { ...data, bins, unit: spec.unit ?? "", step: step ?? 0, series };
  }
  const columns = await resolveNumbers(spec.series);
  const step = stepOf();
  const range = aligned(request.range, step ?? 1);
  const bins = await queryBins(columns, range, MAX_BINS, request.signal);
  const labels = seriesLabels(columns.map((it) => seriesId(it, it.ref.tags)));
  const series = bins ? await Promise.all(columns.map(async (it, at) => ({ label: labels[at] ?? "", cells: sumCells(await queryCells(it, range, bins, step, request.signal)) }))) : [];
  return { isEmpty: !bins, bins: bins ?? NO_BINS, unit: columns[0]?.unit ?? "", step: step ?? 0, series };
}

const edge = ({ start, width }: Bins, bin: number): number => start + bin * width;
const binAxis = ({ bins, unit }: Distribution): Axis => ({ min: bins.start, max: edge(bins, bins.count), unit });
const binAt = ({ start, width }: Bins, value: number): number => Math.floor((value - start) / width);
const binLabel = ({ bins, unit }: Distribution, bin: number): string => [bin, bin + 1].map((it) => formatValue(edge(bins, it), unit, 10 * bins.width)).join(" to ");
const mostOf = (cells: Cell[]): number => cells.reduce((max, { count }) => Math.max(max, count), 1);
const sumOf = (cells: Cell[]): number => cells.reduce((sum, { count }) => sum + count, 0);

function describe(data: Distribution): string {
  return `${formatCount(sumOf(data.series.flatMap(({ cells }) => cells)))} values from ${[0, data.bins.count].map((it) => formatValue(edge(data.bins, it), data.unit)).join(" to ")}`;
}

function rows({ bins, step, series }: Distribution): Rows {
  const hasTime = step > 0;
  const all = series.flatMap(({ label, cells }) => cells.map((cell) => ({ label, ...cell }))).sort((a, b) => a.time - b.time || a.bin - b.bin);
  // The edges are round numbers, apart from the error of their sum.
  const edges = (bin: number): number[] => [bin, bin + 1].map((it) => Number(edge(bins, it).toPrecision(14)));
  return {
    columns: [...(hasTime ? ["time"] : []), "series", "from", "to", "count"],
    rows: all.map(({ time, label, bin, count }) => [...(hasTime ? [isoTime(time)] : []), label, ...edges(bin), count]),
  };
}

export const histogram: PanelKind<Distribution> = {
  height: 4,
  load,
  rows,
  render({ axes }, _, signal) {
    const plot = new Plot({}, signal);
    const key = el("p", { class: "key" });
    return {
      element: el("div", { class: "stack" }, plot.element, key),
      draw(data) {
        const { bins, series } = data;
        patch(key, ...series.map(({ label, cells }, at) => el("span", {}, swatch(seriesColor(at)), `${label}: ${formatCount(sumOf(cells))} values`)));
        plot.show({
          x: binAxis(data),
          left: valueAxis([0, 1, mostOf(series.flatMap(({ cells }) => cells))], "", axes?.left),
          description: `A histogram of ${describe(data)}`,
          paint({ ctx, x, y, height }) {
            ctx.globalAlpha = series.length > 1 ? 0.6 : 0.85;
            series.forEach(({ cells }, at) => {
              ctx.fillStyle = color(seriesColor(at));
              for (const { bin, count } of cells) {
                const [left, top] = [x(edge(bins, bin)), Math.min(height - 1, y(count))];
                ctx.fillRect(left, top, Math.max(1, x(edge(bins, bin + 1)) - left - 1), height - top);
              }
            });
          },
          tooltip: (value) => [
            el("p", {}, binLabel(data, binAt(bins, value))),
            ...series.map(({ label, cells }, at) => tooltipRow(label, formatCount(cells.find(({ bin }) => bin === binAt(bins, value))?.count ?? 0), seriesColor(at))),
          ],
        });
      },
    };
  },
};

function heat(share: number): string {
  const at = Math.min(share, 0.999) * (HEAT.length - 1);
  const [from = [], to = []] = HEAT.slice(Math.floor(at));
  return `rgb(${from.map((it, channel) => (it + ((to[channel] ?? 0) - it) * (at % 1)).toFixed(0)).join(" ")})`;
}

export const heatmap: PanelKind<Distribution> = {
  height: 5,
  load,
  rows,
  hasTimeAxis: true,
  render(_, actions, signal) {
    const plot = new Plot(actions, signal);
    const key = el("p", { class: "key" });
    const ramp = `background: linear-gradient(to right, ${HEAT.map((it) => `rgb(${it.join(" ")})`).join(", ")})`;
    return {
      element: el("div", { class: "stack" }, plot.element, key),
      draw(data, range) {
        const { bins, step } = data;
        const cells = data.series.length === 1 ? (data.series[0]?.cells ?? []) : sumCells(data.series.flatMap((it) => it.cells));
        const most = mostOf(cells);
        // Sparse values fill the time until the next bucket that has any.
        const times = [...new Set(cells.map(({ time }) => time))].sort((a, b) => a - b);
        const pitch = times.length > 1 ? times.slice(1).reduce((min, time, at) => Math.min(min, time - (times[at] ?? 0)), Infinity) : step;
        patch(key, el("span", {}, "1", el("span", { class: "ramp", style: ramp }), `${formatCount(most)} values per cell`));
        plot.show({
          x: range,
          left: binAxis(data),
          description: `A heatmap of ${describe(data)}`,
          paint({ ctx, x, y }) {
            for (const { time, bin, count } of cells) {
              const [left, top] = [Math.round(x(time)), Math.round(y(edge(bins, bin + 1)))];
              // A logarithmic scale, so that rare values show beside frequent ones.
              ctx.fillStyle = heat(0.15 + (0.85 * Math.log(count)) / Math.log(Math.max(2, most)));
              ctx.fillRect(left, top, Math.max(1, Math.round(x(time + pitch)) - left), Math.max(1, Math.round(y(edge(bins, bin))) - top));
            }
          },
          tooltip(time, value) {
            const cell = cells.find((it) => it.bin === binAt(bins, value) && it.time <= time && time < it.time + pitch);
            return cell ? [el("p", {}, formatExactTime(cell.time)), tooltipRow(binLabel(data, cell.bin), formatCount(cell.count))] : [];
          },
        });
      },
    };
  },
};
