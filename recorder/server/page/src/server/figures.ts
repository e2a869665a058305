/** What the metrics say of the server itself. */

import { type Child, el, scrolling, table } from "../base/dom.js";
import { formatCount, formatDuration, formatSi, plural } from "../base/format.js";
import type { Metrics } from "../overview/metrics.js";
import { note, tile } from "../overview/tiles.js";

/** The values of the label `work`, with their titles. */
const KINDS_OF_WORK = [
  ["journal_sync", "Journal sync"],
  ["raft_sync", "Raft log sync"],
  ["flush", "Flush"],
  ["compaction", "Compaction"],
  ["expiry", "Expiry"],
  ["tier_move", "Move to the tier"],
  ["scrub", "Scrub"],
  ["checksum", "Comparison of replicas"],
  ["snapshot", "Snapshot for a replica"],
  ["election", "Election"],
] as const;

export function resourceTiles(metrics: Metrics): HTMLElement[] {
  const value = (name: string): number => metrics.get(name) ?? 0;
  const size = (name: string): string => formatSi(value(name), "B");
  const lookups = value("cache_hits_total") + value("cache_misses_total");
  const hitRate = lookups > 0 ? `${((100 * value("cache_hits_total")) / lookups).toFixed(0)} %` : "none";
  return [
    tile("Memory", size("memory_bytes"), note(`up for ${formatDuration(Math.round(value("uptime_seconds")))}`)),
    tile("On disk", size("disk_bytes"), note(`${size("disk_free_bytes")} free`)),
    tile("Data files", formatCount(value("data_files")), note(`${formatCount(value("damaged_files"))} damaged`)),
    tile("Cache hits", hitRate, note(`of ${plural(lookups, "lookup")}`)),
    tile("Slow queries", formatCount(value("slow_queries_total")), note("see the log")),
  ];
}

/** The kinds of work that have run, or that fail. */
export function workTable(metrics: Metrics): HTMLElement {
  const rows = KINDS_OF_WORK.flatMap(([work, title]): Child[][] => {
    const value = (name: string): number => metrics.get(name, { work }) ?? 0;
    const runs = value("work_seconds_count");
    const isFailing = value("work_failing") > 0;
    if (runs === 0 && !isFailing) {
      return [];
    }
    const seconds = value("work_seconds_sum");
    const bytes = value("work_bytes_total");
    return [[
      isFailing ? el("strong", { class: "bad" }, `${title} fails`) : title,
      formatCount(runs),
      runs > 0 ? formatDuration(seconds / runs) : "",
      runs > 0 ? formatDuration(seconds) : "",
      bytes > 0 ? formatSi(bytes, "B") : "",
    ]];
  });
  if (rows.length === 0) {
    return el("p", { class: "quiet" }, "None has run yet.");
  }
  return scrolling("Background work", table("Background work", ["work", "runs", "mean time", "total time", "data"], rows));
}
