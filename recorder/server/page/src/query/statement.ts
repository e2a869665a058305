/** Reads a statement that may be incomplete: its tables, the name at the cursor, and the place of an error. */

import { isReserved } from "./dialect.js";

interface Token {
  kind: "word" | "quoted" | "string" | "comment" | "other";
  /** Without the quotes of a name. */
  text: string;
  from: number;
  to: number;
  /** Whether a name in quotes lacks its last one. */
  isOpen: boolean;
}

export interface TableRef {
  name: string;
  alias?: string;
}

/** The name that is being typed. */
export interface Typed {
  /** Where it begins, before its quote. */
  from: number;
  /** Where it ends, after its quote. */
  to: number;
  isQuoted: boolean;
  isTable: boolean;
  /** The word before a dot, which may be a table's alias or a struct. */
  qualifier?: { name: string; from: number };
  /** The tables of the statement around it. */
  tables: TableRef[];
}

const TOKEN = /(--.*|\/\*[^]*?(?:\*\/|$))|('(?:[^']|'')*'?)|"((?:[^"]|"")*)("?)|([\p{L}\p{N}_]+)|\S/gu;
/** They end the list of tables. */
const CLAUSES = /^(select|where|group|order|having|limit|qualify|window|union|except|intersect|settings)$/;

function tokenize(text: string): Token[] {
  return [...text.matchAll(TOKEN)].map(({ 0: all, 1: comment, 2: string, 3: quoted, 4: closing, 5: word, index }) => ({
    kind: comment ? "comment" : string ? "string" : quoted !== undefined ? "quoted" : word ? "word" : "other",
    text: quoted?.replaceAll('""', '"') ?? all,
    from: index,
    to: index + all.length,
    isOpen: closing === "",
  }));
}

const isName = (token: Token | undefined): token is Token => token?.kind === "word" || token?.kind === "quoted";
const isSign = (token: Token | undefined, sign: string): boolean => token?.kind === "other" && token.text === sign;
const keyword = (token: Token | undefined): string => (token?.kind === "word" ? token.text.toLowerCase() : "");

/** The indexes at which a table's name is expected. */
function tablePlaces(tokens: Token[]): number[] {
  // For each open bracket, whether it is in a list of tables. `FROM` means something else in `extract(…)`.
  const levels = [{ isQuery: true, isInList: false }];
  return tokens.flatMap((token, at) => {
    const level = levels.at(-1) ?? { isQuery: true, isInList: false };
    const word = keyword(token);
    if (isSign(token, "(")) {
      levels.push({ isQuery: false, isInList: false });
    } else if (isSign(token, ")") && levels.length > 1) {
      levels.pop();
    } else if (CLAUSES.test(word)) {
      Object.assign(level, { isQuery: true, isInList: false });
    } else if (word === "join" || word === "describe" || (word === "from" && level.isQuery && keyword(tokens[at - 1]) !== "distinct")) {
      level.isInList = true;
      return [at + 1];
    }
    return level.isInList && isSign(token, ",") ? [at + 1] : [];
  });
}

function tableAt(tokens: Token[], start: number): TableRef[] {
  const parts: string[] = [];
  let at = start;
  for (let token = tokens[at]; isName(token); token = tokens[at]) {
    parts.push(token.text);
    const end = ++at;
    // InfluxQL has `database..table`.
    while (isSign(tokens[at], ".")) {
      at += 1;
    }
    if (at === end) {
      break;
    }
  }
  const alias = tokens[keyword(tokens[at]) === "as" ? at + 1 : at];
  return parts.length === 0 ? [] : [{ name: parts.join("."), ...(isName(alias) && !isReserved(keyword(alias)) ? { alias: alias.text } : {}) }];
}

/** The code of the one statement at a position. */
function statementAt(text: string, position: number): Token[] {
  const tokens = tokenize(text).filter(({ kind }) => kind !== "comment");
  const start = tokens.findLastIndex((it) => isSign(it, ";") && it.to <= position) + 1;
  const end = tokens.findIndex((it) => isSign(it, ";") && it.from >= position);
  return tokens.slice(start, end < 0 ? undefined : end);
}

/** Nothing in a string or comment, or right after a name in quotes. */
export function typedAt(text: string, cursor: number): Typed | undefined {
  const [before, after] = [text.slice(0, cursor), text.slice(cursor)];
  const last = tokenize(before).findLast(({ to }) => to === cursor);
  if (last && (last.kind === "string" || last.kind === "comment" || (last.kind === "quoted" && !last.isOpen))) {
    return undefined;
  }
  const isQuoted = last?.kind === "quoted";
  const isClosed = isQuoted && after.split('"').length % 2 === 0;
  const to = cursor + (isClosed ? after.indexOf('"') + 1 : (/^[\p{L}\p{N}_]*/u.exec(after)?.[0].length ?? 0));
  const expectsTable = (at: number): boolean => {
    const tokens = statementAt(text.slice(0, at), at);
    return tablePlaces(tokens).includes(tokens.length);
  };
  const startOf = (characters: RegExp): number => (isQuoted ? last.from : cursor - (characters.exec(before.slice(-200))?.[0].length ?? 0));
  // A table's name may be typed without the quotes that it needs.
  const tableStart = startOf(/[\p{L}\p{N}_./-]*$/u);
  const isTable = expectsTable(tableStart);
  const from = isTable ? tableStart : startOf(/[\p{L}\p{N}_]*$/u);
  const tokens = statementAt(`${text.slice(0, from)} ${text.slice(to)}`, from);
  const dot = tokens.findIndex((it) => isSign(it, ".") && it.to === from);
  const owner = tokens[dot - 1];
  const tables = tablePlaces(tokens).flatMap((at) => tableAt(tokens, at));
  return { from, to, isQuoted, isTable, tables, ...(isName(owner) ? { qualifier: { name: owner.text, from: owner.from } } : {}) };
}

/** The part of a statement that an error's message names: by line and column, or as an unknown name. */
export function errorPlace(text: string, message: string): { from: number; to: number } | undefined {
  const tokens = tokenize(text).filter(({ kind }) => kind !== "comment");
  const name = /no (?:column|topic or table|function) "(.+?)"(?:[ ;]|$)|function '(.+?)'/i.exec(message)?.slice(1).find(Boolean)?.toLowerCase();
  if (name !== undefined) {
    const spelled = (at: number): Token[] => {
      const end = tokens.findIndex((it, index) => index > at && !((index - at) % 2 === 1 ? isSign(it, ".") : isName(it)));
      return tokens.slice(at, end < 0 ? undefined : end);
    };
    const paths = tokens.flatMap((it, at) => (isName(it) ? [spelled(at)] : []));
    const found = paths.find((path) => path.map((it) => it.text).join("").toLowerCase() === name) ?? paths.find(([first]) => first?.text.toLowerCase() === name)?.slice(0, 1);
    return found && { from: found[0]?.from ?? 0, to: found.at(-1)?.to ?? 0 };
  }
  const [, line, column] = /line:? (\d+), column:? (\d+)/i.exec(message) ?? [];
  if (line === undefined) {
    return /syntax error/.test(message) ? tokens.at(-1) : undefined;
  }
  const lines = text.split("\n");
  // The server counts code points.
  const position = [...lines.slice(0, Number(line) - 1), Array.from(lines[Number(line) - 1] ?? "").slice(0, Number(column) - 1).join("")].join("\n").length;
  return tokens.find(({ to }) => to > position) ?? tokens.at(-1);
}
