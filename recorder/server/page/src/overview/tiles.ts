/** The headline figures: rates while data arrives, and else the contents of the recording. */

import { type Child, el } from "../base/dom.js";
import { formatCount, formatDuration, formatSi } from "../base/format.js";
import { formatRange, SECOND } from "../base/time.js";
import { sparkline } from "../charts/sparkline.js";
import { extent, type Table, withoutReviews } from "../data/schema.js";
import { formatRate, historyRange } from "./counters.js";
import { type Metrics, seriesKey } from "./metrics.js";
import type { Status } from "./status.js";

export const tile = (title: string, text: string, more: Child = ""): HTMLElement => el("div", {}, el("dt", {}, title), el("dd", {}, el("strong", {}, text || "…"), more));
export const note = (text: string): HTMLElement => el("small", {}, text);

export function tiles(status: Status, metrics: Metrics, tables: Table[]): HTMLElement[] {
  const { counters, recentRows, listed, isLive, graph } = status;
  const size = (name: string): string => formatSi(metrics.get(name) ?? 0, "B");
  const rate = (title: string, name: string, kind: Table["kind"]): HTMLElement => {
    const { from } = historyRange();
    const active = tables.filter((it) => it.kind === kind && (it.to ?? Infinity) >= from);
    // Only the listed tables are counted.
    const history = counters.history(seriesKey(name), active.every((it) => listed.includes(it)) ? recentRows.sum(active) : undefined);
    return tile(title, formatRate(counters.rate(seriesKey(name))), sparkline(history, { fromZero: true }));
  };
  const points = rate("Points over HTTP", "points_stored_total", "table");
  const disk = tile("On disk", size("disk_bytes"), note(`${size("disk_free_bytes")} free`));
  const count = tile("Topics and tables", formatCount(tables.length));
  if (isLive) {
    return [
      ...(graph?.live || metrics.get("samples_total") ? [rate("Samples", "samples_total", "topic")] : []),
      ...(metrics.get("points_stored_total") ? [points] : []),
      count,
      tile("Not on disk yet", formatCount(metrics.get("lag") ?? 0), note("samples and batches")),
      disk,
      tile("Memory", size("memory_bytes"), note(`up for ${formatDuration(Math.round(metrics.get("uptime_seconds") ?? 0))}`)),
    ];
  }
  const counted = tables.map((it) => status.allRows.complete(it));
  const range = extent(withoutReviews(counted));
  const rows = counted.reduce((sum, it) => sum + (it.rows ?? 0), 0);
  const isComplete = counted.every((it) => it.rows !== undefined);
  return [
    ...(range ? [tile("Time span", formatDuration((range.to - range.from) / SECOND), note(formatRange(range)))] : []),
    count,
    ...(rows > 0 ? [tile("Rows", formatCount(rows), isComplete ? "" : note("or more"))] : []),
    disk,
    // Rows with old times.
    ...(counters.rate(seriesKey("points_stored_total")) ? [points] : []),
  ];
}
