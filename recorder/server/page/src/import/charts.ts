/** Links an imported table to a board that shows its machines side by side. */

import { el } from "../base/dom.js";
import { queryExtent } from "../data/extent.js";
import { requireTable, tableTitle } from "../data/schema.js";
import { groupBy, queryRows, rowsOf, tagColumns, type Tags, tagsOfRow } from "../data/sql.js";
import { defaultPanels } from "../explore/defaults.js";
import { viewUrl } from "../view/url.js";
import { EMPTY_VIEW, type PanelSpec } from "../view/view.js";

const MAX_PANELS = 24;

/** There is no link for one machine, or for more than fit on a board. */
export async function chartsLink(name: string, signal: AbortSignal): Promise<HTMLElement | undefined> {
  const table = await requireTable(name);
  const time = await queryExtent([table], signal);
  if (!time || table.tags.length === 0) {
    return undefined;
  }
  const { columns, aliases, keys } = tagColumns(table);
  const statement = `SELECT ${columns.join(", ")} ${rowsOf(table, {}, time)} ${groupBy(keys)} ORDER BY ${aliases.join(", ")} LIMIT ${String(MAX_PANELS + 1)}`;
  const machines = (await queryRows(statement, signal)).map((row) => tagsOfRow(table, row));
  if (machines.length < 2 || machines.length > MAX_PANELS) {
    return undefined;
  }
  const common = (await defaultPanels(table, {}, time, signal)).slice(0, Math.floor(MAX_PANELS / machines.length));
  const panels = common.flatMap((panel) => machines.map((tags) => ofMachine(panel, tags)));
  const href = viewUrl({ ...EMPTY_VIEW, title: tableTitle(table), time, panels });
  return el("a", { href }, `Show a chart for each ${table.tags.join(" and ")}`);
}

function ofMachine(panel: PanelSpec, tags: Tags): PanelSpec {
  const fields = panel.series.map(({ field }) => field).join(", ");
  const series = panel.series.map((field) => ({ ...field, tags }));
  return { ...panel, title: `${Object.values(tags).join(" ")}: ${fields}`, series };
}
