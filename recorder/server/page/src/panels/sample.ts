/** The latest sample as it is, with all its fields. */

import { el, patch, scrolling } from "../base/dom.js";
import { formatCell, formatCount, formatSi, unitSymbol } from "../base/format.js";
import { formatExactTime, parseTime } from "../base/time.js";
import { cursor } from "../charts/cursor.js";
import { unitOf } from "../data/fields.js";
import { latestRow } from "../data/latest.js";
import { requireTable } from "../data/schema.js";
import { identifier } from "../data/sql.js";
import type { PanelData, PanelKind } from "./kind.js";
import { runStatement } from "./statement.js";

interface Sample extends PanelData {
  time?: number;
  /** Names with their values. */
  entries: [string, string][];
}

const MAX_VALUE_CHARS = 2000;

function shortened(value: unknown): string {
  const text = formatCell(value);
  return text.length <= MAX_VALUE_CHARS ? text : `${text.slice(0, MAX_VALUE_CHARS)}… (${Array.isArray(value) ? `${formatCount(value.length)} elements` : `${formatCount(text.length)} characters`})`;
}

export const sample: PanelKind<Sample> = {
  height: 5,
  followsPlayback: true,
  async load({ series: [ref], sql }, request) {
    if (sql !== undefined || !ref) {
      const [{ columns, rows: [row] }, { isEmpty }] = await runStatement(sql ?? "", request);
      return { isEmpty, entries: columns.map((name, at) => [name, shortened(row?.[at])]) };
    }
    const table = await requireTable(ref.table);
    const fields = table.fields.map(({ name, type }) => (type === "bytes" ? `length(encode(${identifier(name)}, 'hex')) / 2 AS ${identifier(name)}` : identifier(name)));
    const row = await latestRow(table, ref.tags, [...table.tags.map(identifier), ...fields], cursor.position ?? request.range.to, request.signal);
    if (!row) {
      return { isEmpty: true, entries: [] };
    }
    const values = table.fields.filter(({ name }) => row[name] !== null).map((field): [string, string] => {
      const value = row[field.name];
      return [field.name, field.type === "bytes" ? formatSi(Number(value), "B") : `${shortened(value)} ${unitSymbol(unitOf(table, field))}`.trimEnd()];
    });
    return { isEmpty: false, time: parseTime(row["time"]), entries: [...table.tags.map((tag): [string, string] => [tag, formatCell(row[tag])]), ...values] };
  },
  render() {
    const list = el("dl", { class: "sample" });
    return {
      element: scrolling("Sample", list),
      draw({ time, entries }) {
        const all = time === undefined ? entries : [["time", formatExactTime(time)], ...entries];
        patch(list, ...all.flatMap(([name = "", value = ""]) => [el("dt", {}, name), el("dd", {}, value)]));
      },
    };
  },
};
