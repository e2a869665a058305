/** What a detector says that the signals of an incident did, and the values that its model expected. */

import type { Line } from "./lines.js";
import { findTable } from "./schema.js";
import { literal, queryRows } from "./sql.js";

const TOPIC = "incident_explanation";

export interface Explanation {
  topic: string;
  field: string;
  text: string;
  times: number[];
  expected: number[];
}

/** A list of a topic may come as JSON text. */
function numbers(list: unknown): number[] {
  const parsed: unknown = typeof list === "string" ? JSON.parse(list) : list;
  return Array.isArray(parsed) ? parsed.map(Number) : [];
}

/** The leading signal comes first. */
export async function queryExplanations(id: string, signal: AbortSignal): Promise<Explanation[]> {
  if (!(await findTable(TOPIC))) {
    return [];
  }
  // A review or a restart of the detector publishes an explanation again, without its values.
  const isCurrent = 'row_number() OVER (PARTITION BY "rank" ORDER BY cardinality(expected) > 0 DESC, time DESC) = 1';
  const rows = await queryRows(`SELECT topic, field, text, times_ns, expected FROM ${TOPIC} WHERE id = ${literal(id)} QUALIFY ${isCurrent} ORDER BY "rank"`, signal);
  return rows.map((row) => ({
    topic: String(row["topic"]),
    field: String(row["field"]),
    text: String(row["text"]),
    times: numbers(row["times_ns"]).map((ns) => ns / 1000),
    expected: numbers(row["expected"]),
  }));
}

/** The expected values, as a line beside the measured one. */
export function expectedLine(measured: Line, { times, expected }: Explanation): Line {
  return { ...measured, field: "expected", times, lows: expected, highs: expected, last: expected.at(-1) };
}
