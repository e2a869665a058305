/** Finds the fields and series that a detector names. */

import { columnOf, type FieldRef } from "./fields.js";
import type { Signal } from "./incidents.js";
import type { SeriesId } from "./lines.js";
import { findTable, type Table } from "./schema.js";
import type { Tags } from "./sql.js";

/** The part of a signal's name before a field's, which names its series; `undefined` if it is of another field. */
function seriesPart(name: string, field: string): string | undefined {
  return `/${name}`.endsWith(`/${field}`) ? name.slice(0, Math.max(0, name.length - field.length - 1)) : undefined;
}

/** A detector calls a series `a/b` by the values of its keys, or `host=a,core=b`. */
function seriesTags(part: string, keys: string[]): Tags {
  if (part === "") {
    return {};
  }
  const starts = keys.map((key) => ({ key, at: `,${part}`.indexOf(`,${key}=`) })).filter(({ at }) => at >= 0).sort((a, b) => a.at - b.at);
  if (starts.length > 0) {
    return Object.fromEntries(starts.map(({ key, at }, index) => [key, part.slice(at + key.length + 1, (starts[index + 1]?.at ?? part.length + 1) - 1)]));
  }
  const own = keys.filter((key) => key !== "point");
  const values = own.length === 1 ? [part] : part.split("/");
  return values.length === own.length ? Object.fromEntries(own.map((key, at) => [key, values[at] ?? ""])) : {};
}

/** A detector leaves out the participant's id or the process id with which a collection point may end. */
function isPointOf(machine: string, point: string): boolean {
  return point.startsWith(machine) && /^(|\/[0-9a-f]{8}|[-_]\d[\d_-]{2,})$/.test(point.slice(machine.length));
}

/** Whether a signal of a collection point is this series. A signal without a name stands for all fields of its topic. */
export function isSignalOf({ topic, name }: Signal, point: string, { table, field, tags }: SeriesId): boolean {
  const part = name === "" ? "" : seriesPart(name, field);
  if (topic !== table || part === undefined || (point !== "" && !isPointOf(point, tags["point"] ?? point))) {
    return false;
  }
  return Object.entries(seriesTags(part, Object.keys(tags))).every(([key, value]) => tags[key] === value);
}

export function signalField(table: Table, name: string, point: string): FieldRef | undefined {
  // The field is the longest ending of the name that the table has.
  const endings = [name, ...[...name.matchAll(/\//g)].map(({ index }) => name.slice(index + 1))];
  const field = endings.find((it) => columnOf(table, { table: table.name, field: it, tags: {} }));
  const tags: Tags = point !== "" && table.tags.includes("point") ? { point } : {};
  return field === undefined ? undefined : { table: table.name, field, tags: { ...seriesTags(seriesPart(name, field) ?? "", table.tags), ...tags } };
}

/** The field of a signal, if this server has it. */
export async function findSignal({ topic, name }: Signal, point: string): Promise<FieldRef | undefined> {
  const table = await findTable(topic);
  return table && signalField(table, name, point);
}
