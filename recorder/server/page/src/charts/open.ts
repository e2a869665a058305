/** Opens a topic or table, or the fields of it that an anomaly or alert names. */

import { extent } from "./data.js";
import { allFields } from "./schema.js";
import { tagValues } from "./tags.js";
import { currentRange, type FieldRef, type View, viewUrl } from "./view.js";

/** Charts that a topic is opened with. */
const DEFAULT_CHARTS = 6;

const MIN_LIVE_SECONDS = 60;

/** The parameters are `table`, `field` and `tag.NAME`. Without fields there is a chart for each of the first ones. */
export async function openTable(table: string, parameters: URLSearchParams, view: View, signal: AbortSignal): Promise<void> {
  const all = [...((await allFields(signal)).get(table)?.keys() ?? [])];
  if (all.length === 0) {
    throw new Error(`There is no topic or table ${table} with values`);
  }
  const named = parameters.getAll("field");
  const wanted = [...parameters].flatMap(([key, value]): [string, string][] => (key.startsWith("tag.") ? [[key.slice(4), value]] : []));
  const known = named.length + wanted.length > 0 ? await tagValues(table, currentRange(view.time), {}, signal) : new Map<string, string[]>();
  const tags = Object.fromEntries(wanted.filter(([key, value]) => known.get(key)?.includes(value)));
  const picks = named.flatMap((name): FieldRef[] => {
    const field = all.filter((field) => `/${name}`.endsWith(`/${field}`)).sort((a, b) => b.length - a.length)[0];
    return field === undefined ? [] : [{ table, field, tags: { ...seriesTags(name.slice(0, -field.length - 1), known), ...tags } }];
  });
  if (picks.length > 0) {
    location.replace(viewUrl({ ...view, charts: [picks] }));
    return;
  }
  const charts = all.slice(0, DEFAULT_CHARTS).map((field): FieldRef[] => [{ table, field, tags }]);
  const time = parameters.has("from") ? view.time : await initialTime(charts, view, signal);
  // Replace the history entry, so that Back skips this URL.
  location.replace(viewUrl({ ...view, time, charts }));
}

/** The tags of a series that a detector calls `a/b` by the values of its keys, or `host=a,core=b`. */
function seriesTags(name: string, known: Map<string, string[]>): Record<string, string> {
  const matches = (key: string, value: string): boolean => `/${name}/`.includes(`/${value}/`) || `,${name},`.includes(`,${key}=${value},`);
  const found = [...known].map(([key, values]) => [key, values.find((value) => matches(key, value))]);
  return Object.fromEntries(found.filter(([, value]) => value !== undefined)) as Record<string, string>;
}

/** The data's own range if it is outside the view; otherwise a live window, narrowed if the data has only just started. */
async function initialTime(charts: FieldRef[][], view: View, signal: AbortSignal): Promise<View["time"]> {
  const dataRange = await extent(charts.flat().slice(0, 1), signal);
  const { from, to } = currentRange(view.time);
  if (dataRange && (dataRange.to < from || dataRange.from > to)) {
    return dataRange;
  }
  return Math.min(Math.max((to - (dataRange?.from ?? from)) / 1e6, MIN_LIVE_SECONDS), (to - from) / 1e6);
}
