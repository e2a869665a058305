/** Opens a topic or table, or the fields of it that an anomaly or alert names. */

import { now, type Range, SECOND } from "../base/time.js";
import { queryExtent } from "../data/extent.js";
import { allTables, MAX_AGE_ON_MISS_MS, requireTable, tableTitle } from "../data/schema.js";
import { signalField } from "../data/signals.js";
import { parseUrlTime } from "../view/url.js";
import { currentRange, EMPTY_VIEW, type View } from "../view/view.js";
import { defaultPanels } from "./defaults.js";

/** Data is taken to be live if its last row is at most this old; or a share of its whole time, up to a limit. */
const LIVE_SILENCE = { seconds: 30, share: 0.01, maxSeconds: 900 };
/** A live window is at least this multiple of the last row's age. */
const SILENCES_PER_WINDOW = 20;
const LIVE_WINDOWS = [60, 300, 900, 3600, 21_600, 86_400];
/** A live window has at least this many rows, if one of `LIVE_WINDOWS` does. */
const MIN_WINDOW_ROWS = 100;

/** The parameters are `table`, `field` and `tag.NAME`, and those of a time range. */
export async function tableView(name: string, parameters: URLSearchParams, signal: AbortSignal): Promise<View> {
  await allTables(MAX_AGE_ON_MISS_MS);
  const table = await requireTable(name);
  if (table.fields.length === 0) {
    throw new Error(`The type of ${name} is unknown, so it has no fields. Record it with --types and its IDL file.`);
  }
  const tags = Object.fromEntries([...parameters].flatMap(([key, value]) => (key.startsWith("tag.") && table.tags.includes(key.slice(4)) ? [[key.slice(4), value] as const] : [])));
  const time = parseUrlTime(parameters) ?? initialTime(await queryExtent([table], signal), table.rows);
  const series = parameters.getAll("field").flatMap((field) => signalField(table, field, "") ?? []).map((it) => ({ ...it, tags: { ...it.tags, ...tags } }));
  return { ...EMPTY_VIEW, title: tableTitle(table), time, panels: series.length > 0 ? [{ type: "line", series }] : await defaultPanels(table, tags, currentRange(time), signal) };
}

/** The range of recorded data. For live data a window: short if it has only just started, and long if it is sparse. */
function initialTime(data: Range | undefined, rows = Infinity): View["time"] {
  if (!data) {
    return EMPTY_VIEW.time;
  }
  const [age, silence] = [(now() - data.from) / SECOND, (now() - data.to) / SECOND];
  if (age < 0 || Math.abs(silence) > Math.max(LIVE_SILENCE.seconds, Math.min(LIVE_SILENCE.share * age, LIVE_SILENCE.maxSeconds))) {
    return data;
  }
  const wanted = Math.min(age, Math.max(EMPTY_VIEW.time as number, SILENCES_PER_WINDOW * silence, (age * MIN_WINDOW_ROWS) / rows));
  return LIVE_WINDOWS.find((seconds) => seconds >= wanted) ?? Math.ceil(wanted);
}
