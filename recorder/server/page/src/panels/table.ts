/** A table: the result of a statement, or one row per series with its statistics. */

import { type Child, el, patch, scrolling, table as htmlTable } from "../base/dom.js";
import { Decimal, formatCell, formatCount, formatValue } from "../base/format.js";
import { formatExactTime, parseTime } from "../base/time.js";
import { reachedColor } from "../charts/colors.js";
import { type ColumnGroup, groupColumns, isNumeric, resolve } from "../data/fields.js";
import { byTags, rankSeries } from "../data/ranking.js";
import { machineTags } from "../data/schema.js";
import { finite, groupBy, hasTags, queryRows, type Rows, rowsOf, tagColumns, type Tags, tagsOfRow } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";
import type { LoadRequest, PanelData, PanelKind } from "./kind.js";
import { rankedOf } from "./series.js";
import { runStatement } from "./statement.js";

interface TableData extends PanelData, Rows {
  /** The unit of each column. Numbers without one keep all their digits. */
  units: (string | null)[];
}

const MAX_SERIES_ROWS = 100;
const MAX_SHOWN_ROWS = 500;
/** Asks for six significant digits, so that prices differ. */
const SPREAD_SHARE = 1e-3;
const MAX_WITH_CENTS = 1e6;

export const table: PanelKind<TableData> = {
  height: 4,
  async load(spec, request) {
    if (spec.sql === undefined) {
      return seriesTable(spec, request);
    }
    const [{ columns, rows }, data] = await runStatement(spec.sql, request);
    const plain = rows.slice(0, MAX_SHOWN_ROWS).map((row) => row.map((value) => (typeof value === "number" || value instanceof Decimal ? Number(value) : formatCell(value))));
    const note = rows.length > MAX_SHOWN_ROWS ? `only the first ${formatCount(MAX_SHOWN_ROWS)} rows` : undefined;
    return { isEmpty: data.isEmpty, note, columns, rows: plain, units: columns.map(() => spec.unit ?? null) };
  },
  rows: (data) => data,
  render(spec) {
    const element = scrolling("Table");
    return {
      element,
      draw({ columns, rows, units }) {
        const cell = (value: unknown, at: number): Child => {
          const unit = units[at];
          const time = parseTime(value);
          return typeof value === "number" && typeof unit === "string" ? formatValue(value, unit, Math.min(SPREAD_SHARE * Math.abs(value), Math.abs(value) < MAX_WITH_CENTS ? 1 : Infinity)) : Number.isNaN(time) || String(value).length <= 10 ? formatCell(value) : formatExactTime(time);
        };
        const shown = htmlTable("Values", columns, rows.map((row) => row.map(cell)));
        rows.forEach((row, at) => {
          row.forEach((value, column) => {
            const level = reachedColor(typeof value === "number" ? value : undefined, spec.thresholds);
            shown.tBodies[0]?.rows[at]?.cells[column]?.classList.add(...(level ? [level] : []));
          });
        });
        patch(element, rows.length > 0 ? shown : el("div"));
      },
    };
  },
};

/** One field gets its last value, minimum, mean and maximum; several get their last values. */
async function seriesTable(spec: PanelSpec, request: LoadRequest): Promise<TableData> {
  const all = await Promise.all(spec.series.map(resolve));
  const statistics = all.length === 1 && all.every(isNumeric) ? ["last", "min", "avg", "max"] : ["last"];
  const groups = await Promise.all(groupColumns(all).map((group) => groupRows(group, statistics, spec, request)));
  const tags = [...new Set(all.flatMap((it) => machineTags(it.table)))];
  const values = groups.flatMap((group) => group.values);
  const columns = [...new Set(values.map(({ name }) => name))];
  // Series of different tables with the same tags share a row.
  const rows = [...Map.groupBy(values, (it) => JSON.stringify(tags.map((tag) => it.tags[tag] ?? "")))].map(([key, own]) => [
    ...(JSON.parse(key) as string[]),
    ...columns.map((column) => own.find(({ name }) => name === column)?.value ?? null),
  ]);
  return {
    columns: [...tags, ...columns],
    rows,
    units: [...tags.map(() => null), ...columns.map((column) => values.find(({ name }) => name === column)?.unit ?? "")],
    isEmpty: values.every(({ value }) => value === null),
    ranked: rankedOf({ shown: rows.length, total: Math.max(...groups.map(({ total }) => total)) }),
  };
}

interface Value {
  tags: Tags;
  name: string;
  unit: string;
  value: unknown;
}

async function groupRows({ table, tags, columns }: ColumnGroup, statistics: string[], spec: PanelSpec, { range, signal }: LoadRequest): Promise<{ values: Value[]; total: number }> {
  const numeric = columns.find(isNumeric);
  const ranking = numeric && (await rankSeries(numeric, { range, rank: spec.rank ?? "unusual", limit: MAX_SERIES_ROWS, byLast: true, signal }));
  const isCut = ranking !== undefined && ranking.total > ranking.series.length;
  const condition = isCut ? `(${ranking.series.map((it) => `(${hasTags(table, it)})`).join(" OR ")})` : "true";
  const series = tagColumns(table);
  const selected = columns.flatMap((it, at) => statistics.map((name) => `${name}(${it.type === "float" ? finite(it.sql) : it.sql}) AS _${name}${String(at)}`));
  const order = series.aliases.length > 0 ? `ORDER BY ${series.aliases.join(", ")}` : "";
  const rows = await queryRows(
    `SELECT *, count(*) OVER () AS _total FROM (SELECT ${[...series.columns, ...selected].join(", ")} ${rowsOf(table, tags, range, condition)} ${groupBy(series.keys)})
     ${order} LIMIT ${String(MAX_SERIES_ROWS)}`,
    signal,
  );
  const places = new Map(ranking?.series.map((it, at) => [JSON.stringify(it), at]));
  const placeOf = (it: Tags): number => (spec.rank || isCut ? (places.get(JSON.stringify(it)) ?? MAX_SERIES_ROWS) : 0);
  const sorted = rows.map((row) => ({ row, tags: tagsOfRow(table, row) })).sort((a, b) => placeOf(a.tags) - placeOf(b.tags) || byTags(a.tags, b.tags));
  const isAmbiguous = (field: string): boolean => spec.series.some((it) => it.field === field && ![table.name, table.alias].includes(it.table));
  const values = sorted.flatMap(({ row, tags }) =>
    columns.flatMap(({ ref: { field }, unit }, at) =>
      statistics.map((name) => ({
        tags, unit,
        name: statistics.length > 1 ? name.replace("avg", "mean") : isAmbiguous(field) ? `${table.name} ${field}` : field,
        value: row[`_${name}${String(at)}`],
      })),
    ),
  );
  return { values, total: Math.max(ranking?.total ?? 0, Number(rows[0]?.["_total"] ?? 0)) };
}
