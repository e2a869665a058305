/** Completes tables, the columns of the statement's tables, keywords and functions. */

import { type Completion, type CompletionContext, type CompletionResult, insertCompletionText, pickedCompletion } from "@codemirror/autocomplete";
import type { EditorView } from "@codemirror/view";
import { allTables, type Table, tableTitle } from "../data/schema.js";
import { columnsOf } from "./columns.js";
import { FUNCTIONS, KEYWORDS, type Language, quoteName } from "./dialect.js";
import { type TableRef, typedAt } from "./statement.js";
import { tableNames } from "./table-names.js";

const SCHEMA_AGE_MS = 10_000;
const MIN_TYPED = 2;

function resolve({ name }: TableRef, tables: Table[]): Table | undefined {
  return tables.find((it) => it.name === name || it.alias === name) ?? tables.find((it) => it.name.toLowerCase() === name.toLowerCase());
}

export async function complete({ state, pos, explicit }: CompletionContext, language: Language): Promise<CompletionResult | null> {
  const text = state.doc.toString();
  const typed = typedAt(text, pos);
  if (!typed || /^\d+$/.test(text.slice(typed.from, pos))) {
    return null;
  }
  const { isQuoted, isTable, qualifier } = typed;
  // An open list takes the Enter key. So it does not open by itself for a short or new name, or for one that is complete.
  const isNew = pos - typed.from < MIN_TYPED || /\bas\s+$/i.test(text.slice(0, typed.from));
  if (!explicit && isNew && !isTable && !qualifier) {
    return null;
  }
  // Keywords are completed without a schema, too.
  const tables = await allTables(SCHEMA_AGE_MS).catch(() => []);
  const used = typed.tables.flatMap((ref) => {
    const table = resolve(ref, tables);
    return table ? [{ ...ref, table }] : [];
  });
  const owner = used.find(({ name, alias }) => (alias ?? name).toLowerCase() === qualifier?.name.toLowerCase());
  // A word before a dot that names no table is the start of a column's name, as in `accel.x`.
  const isMember = qualifier !== undefined && !owner && !isQuoted && !isTable;
  const start = isMember ? memberStart(text, pos, used.map(({ name, alias }) => alias ?? name)) : typed.from;

  /** The inserted text replaces the whole name with its quotes. The cursor ends `back` characters before its end. */
  const inserting = (insert: string, back = 0) => (view: EditorView, completion: Completion, _: number, to: number): void => {
    const change = insertCompletionText(view.state, insert, start, to + typed.to - pos);
    view.dispatch({ ...change, selection: { anchor: start + insert.length - back }, annotations: pickedCompletion.of(completion) });
  };
  const word = text.slice(start, pos);
  const isComplete = ({ label }: Completion): boolean => (label === word && quoteName(word) === word) || (label === word.toUpperCase() && KEYWORDS[language].includes(label));
  const result = (options: Completion[]): CompletionResult | null => (!explicit && options.some(isComplete) ? null : { from: start + Number(isQuoted), options });
  if (isTable) {
    const nameOf = await tableNames(tables, language);
    const option = (table: Table, label: string, insert: string): Completion => ({ label, detail: table.type ?? table.kind, apply: inserting(insert) });
    const wantsName = (table: Table): boolean => table.alias !== undefined && text.startsWith("rt/", start + Number(isQuoted));
    return result(tables.map((it) => (wantsName(it) ? option(it, it.name, quoteName(it.name, language)) : option(it, tableTitle(it), nameOf(it)))));
  }
  const sources = [...new Set((owner ? [owner] : used).map(({ table }) => table))];
  const columns = sources.flatMap((table) => columnsOf(table).map((it) => ({ ...it, table })));
  const names = [...Map.groupBy(columns, ({ name }) => name)].map(([name, same]): Completion => {
    const detail = [same[0]?.detail, ...(sources.length > 1 ? [same.map(({ table }) => tableTitle(table)).join(", ")] : [])].join(" · ");
    return { label: name, detail, boost: 2, apply: inserting(quoteName(name, language)) };
  });
  if (qualifier) {
    return result(names);
  }
  const aliases = used.flatMap(({ alias, table }): Completion[] => (alias ? [{ label: alias, detail: tableTitle(table), apply: inserting(quoteName(alias, language)) }] : []));
  const functions = FUNCTIONS[language].map((signature): Completion => {
    const [label = "", rest = ""] = signature.split(/(\(.*)/);
    return { label, detail: rest, apply: text[typed.to] === "(" ? inserting(label) : inserting(`${label}()`, rest.startsWith("()") ? 0 : 1) };
  });
  const keywords = KEYWORDS[language].map((label): Completion => ({ label, boost: 1, apply: inserting(label) }));
  return result([...names, ...aliases, ...(isQuoted ? [] : [...functions, ...keywords])]);
}

/** Where `accel.x` begins in `a.accel.x`, if `a` is one of `tables`. */
function memberStart(text: string, cursor: number, tables: string[]): number {
  const path = /[\p{L}\p{N}_][\p{L}\p{N}_.]*$/u.exec(text.slice(Math.max(0, cursor - 200), cursor))?.[0] ?? "";
  const [first = ""] = path.split(".");
  return cursor - path.length + (tables.some((it) => it.toLowerCase() === first.toLowerCase()) ? first.length + 1 : 0);
}
