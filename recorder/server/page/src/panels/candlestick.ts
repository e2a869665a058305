/** The first, highest, lowest and last value of each bucket. */

import { el } from "../base/dom.js";
import { formatCount, formatDuration, formatValue } from "../base/format.js";
import { formatExactTime, isoTime, parseTime, SECOND } from "../base/time.js";
import { color } from "../charts/colors.js";
import { marksOf } from "../charts/marks.js";
import { Plot } from "../charts/plot.js";
import { valueAxis } from "../charts/scale.js";
import { tooltipRow } from "../charts/tooltip.js";
import { resolveNumbers } from "../data/fields.js";
import { seriesId, type SeriesId } from "../data/lines.js";
import { rankSeries } from "../data/ranking.js";
import { classify } from "../data/result.js";
import { aligned, bucket, finite, micros, numberOf, queryRows, rowsOf, stepFor } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";
import type { LoadRequest, PanelData, PanelKind } from "./kind.js";
import { runStatement } from "./statement.js";

const PRICES = ["open", "high", "low", "close"] as const;
type Candle = Record<(typeof PRICES)[number] | "time", number>;

interface Candles extends PanelData {
  candles: Candle[];
  step: number;
  unit: string;
  series: SeriesId[];
}

const PIXELS_PER_CANDLE = 6;

function toCandle(time: number, prices: unknown[]): Candle[] {
  const [open, high, low, close] = prices.map(numberOf);
  return Number.isNaN(time) || open === undefined || high === undefined || low === undefined || close === undefined ? [] : [{ time, open, high, low, close }];
}

/** One field is a price; four are open, high, low and close. Of several series it takes the first by rank. */
async function fieldCandles(spec: PanelSpec, { range: shown, width, signal }: LoadRequest): Promise<Candles> {
  const columns = await resolveNumbers(spec.series);
  const [first] = columns;
  if (!first || ![1, PRICES.length].includes(columns.length) || columns.some(({ table }) => table.name !== first.table.name)) {
    throw new Error("A candlestick panel needs one field, or four of one table: open, high, low and close");
  }
  const step = stepFor(shown, width / PIXELS_PER_CANDLE);
  const range = aligned(shown, step);
  const { series: [tags], total } = await rankSeries(first, { range, rank: spec.rank ?? "highest", limit: 1, signal });
  const prices = ["first", "max", "min", "last"].map((aggregate, at) => `${aggregate}(${finite((columns[at] ?? first).sql)}) AS _${PRICES[at] ?? ""}`);
  const rows = tags ? await queryRows(`SELECT ${micros(bucket(step))} AS _time, ${prices.join(", ")} ${rowsOf(first.table, tags, range)} GROUP BY ${bucket(step)} ORDER BY _time`, signal) : [];
  const candles = rows.flatMap((row) => toCandle(Number(row["_time"]), PRICES.map((name) => row[`_${name}`])));
  const note = tags && total > 1 ? `${Object.values(tags).join(" ")}, 1 of ${formatCount(total)} series` : undefined;
  return { candles, step, unit: first.unit, series: columns.map((it) => seriesId(it, tags ?? {})), isEmpty: candles.length === 0, note };
}

async function statementCandles(sql: string, unit: string, request: LoadRequest): Promise<Candles> {
  const [result, data] = await runStatement(sql, request, { time: true });
  const [{ time = 0 }, prices] = [classify(result), PRICES.map((name) => result.columns.indexOf(name))];
  if (!data.isEmpty && prices.includes(-1)) {
    throw new Error("A candlestick panel needs the columns open, high, low and close");
  }
  const candles = result.rows.flatMap((row) => toCandle(parseTime(row[time]), prices.map((at) => row[at]))).sort((a, b) => a.time - b.time);
  const gaps = candles.slice(1).map((it, at) => it.time - (candles[at]?.time ?? 0)).filter((gap) => gap > 0);
  const step = gaps.reduce((a, b) => Math.min(a, b), gaps[0] ?? SECOND);
  return { ...data, candles, step, unit, series: [], range: data.range && { ...data.range, to: data.range.to + step } };
}

export const candlestick: PanelKind<Candles> = {
  height: 5,
  load: (spec, request) => (spec.sql === undefined ? fieldCandles(spec, request) : statementCandles(spec.sql, spec.unit ?? "", request)),
  hasTimeAxis: true,
  rows: ({ candles }) => ({ columns: ["time", ...PRICES], rows: candles.map((it) => [isoTime(it.time), ...PRICES.map((name) => it[name])]) }),
  seriesTimes: ({ candles }) => [candles.map(({ time }) => time)],
  render({ axes }, actions, signal) {
    const plot = new Plot(actions, signal);
    return {
      element: el("div", { class: "stack" }, plot.element),
      draw({ candles, step, unit, series }, range, marks) {
        const [min, max] = [candles.reduce((a, { low }) => Math.min(a, low), Infinity), candles.reduce((a, { high }) => Math.max(a, high), -Infinity)];
        const format = (value: number | undefined): string => formatValue(value, unit, (max - min) / 10);
        plot.show({
          x: range,
          left: valueAxis(candles.flatMap(({ low, high }) => [low, high]), unit, axes?.left),
          marks: marksOf(marks, series, series.map(() => "mark")),
          description: `${String(candles.length)} candles of ${formatDuration(step / SECOND)}, from ${format(min)} to ${format(max)}. Last: ${format(candles.at(-1)?.close)}`,
          paint({ ctx, x, y }) {
            for (const { time, open, high, low, close } of candles) {
              const middle = Math.round(x(time + step / 2));
              const half = Math.max(0, Math.min(10, Math.floor((x(time + step) - x(time)) * 0.35)));
              ctx.fillStyle = color(close >= open ? "good" : "mark");
              ctx.fillRect(middle, y(high), 1, y(low) - y(high));
              ctx.fillRect(middle - half, y(Math.max(open, close)), 2 * half + 1, Math.max(1, Math.abs(y(open) - y(close))));
            }
          },
          tooltip(time) {
            const candle = candles.find((it) => it.time <= time && time < it.time + step);
            return candle ? [el("p", {}, `${formatExactTime(candle.time)}, ${formatDuration(step / SECOND)}`), ...PRICES.map((name) => tooltipRow(name, format(candle[name])))] : [];
          },
        });
      },
    };
  },
};
