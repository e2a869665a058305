/** The YAML of a rule that watches what a panel shows. */

import { type Column, isNumeric } from "../data/fields.js";
import { substitute } from "../data/result.js";
import { machineTags } from "../data/schema.js";
import { groupBy, hasTags, identifier, literal } from "../data/sql.js";

export interface ThresholdRule {
  column: Column;
  /** An aggregate function of SQL. */
  aggregate: string;
  /** An interval of SQL, such as `5 minutes`. */
  window: string;
  operator: string;
  threshold: string;
  pendingFor: string;
  every: string;
}

/** A name for the result's value that no tag has. */
function valueName({ table }: Column): string {
  let name = "value";
  while (table.tags.includes(name)) {
    name += "_";
  }
  return name;
}

export function queryOf({ column, aggregate, window }: ThresholdRule): string {
  const { table, ref, sql } = column;
  const tags = machineTags(table).map(identifier);
  const value = isNumeric(column) ? `${aggregate}(${sql})` : `CAST(last(${sql}) AS VARCHAR)`;
  const conditions = [`time > now() - INTERVAL '${window}'`, hasTags(table, ref.tags)].filter((it) => it !== "true");
  return `SELECT ${[...tags, `${value} AS ${valueName(column)}`].join(", ")} FROM ${table.sql}\nWHERE ${conditions.join(" AND ")} ${groupBy(tags)}`.trim();
}

export function conditionOf({ column, operator, threshold }: ThresholdRule): string {
  return `${valueName(column)} ${operator} ${isNumeric(column) ? String(Number(threshold)) : literal(threshold)}`;
}

/** Braces in a name must not become placeholders. */
const inTemplate = (text: string): string => text.replace(/[{}]/g, "$&$&");

const block = (text: string): string => `|-\n${text.trim().replace(/^/gm, "  ")}`;

export function thresholdYaml(rule: ThresholdRule): string {
  const { column, operator, threshold } = rule;
  // Two more decimals than the threshold has show by how much it was crossed.
  const decimals = Math.min(2 + (threshold.split(".")[1]?.length ?? 0), 17);
  const value = `{${valueName(column)}${column.type === "float" || rule.aggregate === "avg" ? `:.${String(decimals)}` : ""}}`;
  const reading = `${inTemplate(column.ref.field)} is ${value} ${inTemplate(column.unit)}`.trim();
  const lines = [
    `query: ${block(queryOf(rule))}`,
    `when: ${JSON.stringify(conditionOf(rule))}`,
    `by: ${JSON.stringify(machineTags(column.table))}`,
    `for: ${rule.pendingFor}`,
    `every: ${rule.every}`,
    `text: ${JSON.stringify(isNumeric(column) ? `${reading} (${operator} ${threshold})` : reading)}`,
  ];
  return `${lines.join("\n")}\n`;
}

/** The start of a rule for a panel's own statement. */
export function statementYaml(statement: string): string {
  const range = new Map([["from", "(now() - INTERVAL '5 minutes')"], ["to", "now()"], ["step", "INTERVAL '5 minutes'"]]);
  return `query: ${block(substitute(statement, range))}\n# Each row of the result that meets this condition is an alert.\nwhen: COLUMN > 0\nfor: 0s\n`;
}
