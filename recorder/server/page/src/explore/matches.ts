/** Finds tables, fields and tag values by words. */

import { columnOf, isDiscrete, isNumeric, listElements } from "../data/fields.js";
import { allTables, isEventTable, type Table, tagValues } from "../data/schema.js";

export interface Match {
  kind: "table" | "field" | "tag";
  table: Table;
  field?: string;
  tag?: string;
  value?: string;
}

const MAX_TAG_VALUES = 50;
/** The lists of at most so many tables are read for their elements. */
const MAX_TABLES_WITH_LISTS = 40;
const SCHEMA_AGE_MS = 5000;
const ELEMENTS_AGE_MS = 30_000;

const elements = new Map<string, { at: number; fields: Promise<string[]> }>();

function elementsOf(table: Table, signal: AbortSignal): Promise<string[]> {
  let entry = elements.get(table.name);
  if (!entry || performance.now() - entry.at > ELEMENTS_AGE_MS) {
    const forget = (): string[] => (elements.delete(table.name), []);
    entry = { at: performance.now(), fields: listElements(table, signal).then((lists) => lists.flatMap(({ fields }) => fields), forget) };
    elements.set(table.name, entry);
  }
  return entry.fields;
}

/** How well a word matches a name: as the whole, as a whole part, at the start of a part, anywhere, or not at all. */
function score(name: string, word: string): number {
  const text = name.toLowerCase();
  const at = text.indexOf(word);
  const isBorder = (index: number): boolean => !/[\p{L}\p{N}]/u.test(text[index] ?? "");
  return at < 0 ? 0 : text === word || text === `/${word}` ? 8 : isBorder(at - 1) ? (isBorder(at + word.length) ? 6 : 4) : 2;
}

/** The best matches first. Each word must occur in a match's own name or in that of its table. */
export async function findMatches(text: string, signal: AbortSignal): Promise<Match[]> {
  const typed = text.split(/\s+/).filter(Boolean);
  const words = typed.map((word) => word.toLowerCase());
  const tables = await allTables(SCHEMA_AGE_MS);
  const tableScore = ({ name, alias = "" }: Table, word: string): number => Math.max(score(name, word), score(alias, word));
  const isNamed = (table: Table): boolean => words.some((word) => tableScore(table, word) > 0);
  const withLists = tables.filter((it) => !isEventTable(it) && it.fields.some(({ type }) => type === "list")).sort((a, b) => Number(isNamed(b)) - Number(isNamed(a)));
  const [lists, values] = await Promise.all([
    Promise.all(withLists.slice(0, MAX_TABLES_WITH_LISTS).map(async (table) => [table, await elementsOf(table, signal)] as const)),
    words.length > 0 ? tagValues({ search: words.at(-1) ?? "", limit: MAX_TAG_VALUES }, signal) : [],
  ]);
  const elementFields = new Map(lists);
  const tagsByTable = Map.groupBy(values, ({ table }) => table);
  const candidates = tables.flatMap((table): Match[] => {
    // Any element can be typed, also one that the newest sample lacks.
    const typedElements = typed.filter((field) => field.endsWith("]") && columnOf(table, { table: table.name, field, tags: {} }));
    const own = table.fields.filter((it) => isNumeric(it) || isDiscrete(it)).map(({ name }) => name);
    return [
      { kind: "table", table },
      ...[...new Set([...(elementFields.get(table) ?? []), ...own, ...typedElements])].map((field): Match => ({ kind: "field", table, field })),
      ...(tagsByTable.get(table.name) ?? []).map(({ tag, value }): Match => ({ kind: "tag", table, tag, value })),
    ];
  });
  const scored = candidates.flatMap((match) => {
    const name = match.field ?? match.value;
    // A field that matches only by its table comes after that table.
    const scores = words.map((word) => Math.max(tableScore(match.table, word) * (name === undefined ? 1 : 0.2), name === undefined ? 0 : score(name, word) * 0.95));
    const total = scores.reduce((a, b) => a + b, words.length === 0 && name === undefined ? 1 : 0);
    return scores.includes(0) ? [] : [{ match, total: total * (isEventTable(match.table) ? 0.5 : 1) }];
  });
  return scored.sort((a, b) => b.total - a.total).map(({ match }) => match);
}
