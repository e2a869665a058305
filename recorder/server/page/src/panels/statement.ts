/** Panels that show the result of an SQL statement. */

import { formatCount } from "../base/format.js";
import { classify, MAX_PANEL_ROWS, queryPanel, resultRange, usesRange } from "../data/result.js";
import type { Rows } from "../data/sql.js";
import type { LoadRequest, PanelData } from "./kind.js";

const PIXELS_PER_STEP = 3;

/** Runs a statement, and checks that its result has the columns that the panel needs. */
export async function runStatement(sql: string, { range, width, signal }: LoadRequest, needs: { time?: boolean; numbers?: number } = {}): Promise<[Rows, PanelData]> {
  const result = await queryPanel(sql, range, width / PIXELS_PER_STEP, signal);
  const { time, numbers } = classify(result);
  const isEmpty = result.rows.length === 0;
  if (!isEmpty && needs.time && time === undefined) {
    throw new Error("This panel needs a column of times: select one, or show the result as a table");
  }
  if (!isEmpty && numbers.length < (needs.numbers ?? 0)) {
    throw new Error(`This panel needs ${needs.numbers === 1 ? "a column" : "two columns"} of numbers: select them, or show the result as a table`);
  }
  const note = result.rows.length >= MAX_PANEL_ROWS ? `only the first ${formatCount(MAX_PANEL_ROWS)} rows` : undefined;
  return [result, { isEmpty, note, range: usesRange(sql) ? undefined : resultRange(result) }];
}
