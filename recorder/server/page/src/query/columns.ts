/** The columns of a table, as the editor and the schema tree list them. */

import { unitSymbol } from "../base/format.js";
import { unitOf } from "../data/fields.js";
import type { Table } from "../data/schema.js";

/** `detail` is the type, with the unit if there is one. */
export function columnsOf(table: Table): { name: string; detail: string }[] {
  return [
    { name: "time", detail: "time" },
    ...table.tags.map((name) => ({ name, detail: "tag" })),
    ...table.fields.map((it) => ({ name: it.name, detail: [it.type, unitSymbol(unitOf(table, it))].filter(Boolean).join(", ") })),
  ];
}
