/** The values that series had when a range began. A setpoint that was last written a week ago still holds. */

import type { Range } from "../base/time.js";
import type { Column, ColumnGroup } from "./fields.js";
import { hasStopped } from "./shape.js";
import { groupBy, hasTags, micros, numberOf, queryRows, rowsOf, tagColumns, type Tags, tagsOfRow } from "./sql.js";

export interface Reading {
  time: number;
  value: number;
  /** The times of its series' last few rows until then. */
  history?: number[];
}

/** So many rows tell a sensor that has died from a value that is seldom written. */
const HISTORY_ROWS = 8;

export class ValuesBefore {
  private readonly known = new Map<Column, Map<string, Promise<Reading | undefined>>>();
  private readonly earlier: Range;
  private readonly signal: AbortSignal;

  /** Unless `keepsStale`, a sampled series that has stopped has no value. */
  constructor(from: number, private readonly keepsStale: boolean, signal: AbortSignal) {
    this.earlier = { from: -Infinity, to: from };
    // Warnings about the time before the range are not the panel's.
    this.signal = AbortSignal.any([signal]);
  }

  of(column: Column, tags: Tags): Promise<Reading | undefined> {
    const ofColumn = this.known.get(column) ?? new Map<string, Promise<Reading | undefined>>();
    const reading = ofColumn.get(JSON.stringify(tags)) ?? this.read(column, tags);
    this.known.set(column, ofColumn.set(JSON.stringify(tags), reading));
    return reading;
  }

  /** The series of a group that are not among `present` but have a value, unless they are more than `room`. */
  async absentSeries({ table, tags, columns }: ColumnGroup, present: Tags[], room: number): Promise<Tags[]> {
    const { columns: selected, keys } = tagColumns(table);
    if (room <= 0 || (table.from ?? -Infinity) >= this.earlier.to || (keys.length === 0 && present.length > 0)) {
      return [];
    }
    const statement = `SELECT ${[...selected, "max(time) AS _time"].join(", ")} ${rowsOf(table, tags, this.earlier)} ${groupBy(keys)} LIMIT ${String(present.length + room + 1)}`;
    const names = new Set(present.map((it) => JSON.stringify(it)));
    const absent = (await queryRows(statement, this.signal)).map((row) => tagsOfRow(table, row)).filter((it) => !names.has(JSON.stringify(it)));
    if (absent.length > room) {
      return [];
    }
    const readings = await Promise.all(absent.map((series) => Promise.all(columns.map((column) => this.of(column, series)))));
    return absent.filter((_, at) => readings[at]?.some(Boolean));
  }

  private async read({ table, ref, sql }: Column, tags: Tags): Promise<Reading | undefined> {
    if ((table.from ?? -Infinity) >= this.earlier.to) {
      return undefined;
    }
    const rows = rowsOf(table, ref.tags, this.earlier, hasTags(table, tags), `${sql} IS NOT NULL`);
    const history = await queryRows(`SELECT ${micros("time")} AS _time, ${sql} AS _value ${rows} ORDER BY time DESC LIMIT ${String(HISTORY_ROWS)}`, this.signal);
    const times = history.map((row) => Number(row["_time"])).reverse();
    const [time, value] = [times.at(-1), numberOf(history[0]?.["_value"])];
    return time === undefined || value === undefined || (!this.keepsStale && hasStopped(times, this.earlier.to)) ? undefined : { time, value, history: times };
  }
}
