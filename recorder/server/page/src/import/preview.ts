/** Shows how the server reads a file, or why it cannot. */

import { button, type Child, el, scrolling, table } from "../base/dom.js";
import { formatCell, plural } from "../base/format.js";
import type { ImportControls } from "./controls.js";
import type { Imported, Preview } from "./request.js";

const MAX_SHOWN_COLUMNS = 50;
/** The month is a word, so that a swapped day and month catches the eye. */
const DAY_FORMAT = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeZone: "UTC" });

/** A message names options of the command line. Here `--zone` becomes the name of its control, and `--zone UTC` a button that sets it. */
export function withControls(message: string, controls: ImportControls): Child[] {
  return message.split(/(`--[^`]+`)/).map((part) => {
    const [, option = "", quoted] = /^`--([a-z-]+)(?: (.+))?`$/.exec(part) ?? [];
    const label = controls.labelOf(option);
    if (label === undefined) {
      return part;
    }
    if (quoted === undefined || ["COLUMN", "NAME", "WORD", "ZONE"].includes(quoted)) {
      return el("strong", {}, label);
    }
    const value = quoted.replace(/^'(.*)'$/, "$1");
    return button(`${label}: ${value}`, () => { controls.set(option, value); });
  });
}

export function previewContent({ tables, notes, preview }: Imported, isExcerpt: boolean, controls: ImportControls): HTMLElement[] {
  const remarks = notes.map((note) => el("p", { class: "quiet" }, ...withControls(note, controls)));
  if (!preview) {
    return [scrolling("Topics", table("Topics", ["topic", "messages"], tables.map(({ name, rows }) => [name, rows]))), ...remarks];
  }
  const counts = tables.map(({ name, rows }) => `${plural(rows, "row")} for the table ${name}`).join(", ");
  const summary = isExcerpt ? "This preview reads only the first and the last lines of the file." : `The file has ${counts}.`;
  const facts = Object.entries(preview.reading).filter(([name]) => ["format", "time", "zone"].includes(name));
  const reading = facts.map(([name, fact]) => el("p", { class: "quiet" }, `${name}: `, ...withControls(fact, controls)));
  return [el("p", {}, summary), firstRows(preview), ...reading, ...remarks];
}

function firstRows({ columns, tags, rows }: Preview): HTMLElement {
  const titles = columns.slice(1, MAX_SHOWN_COLUMNS).map((name) => (tags.includes(name) ? `${name} (tag)` : name));
  const cells = rows.map((row) => [spelledTime(String(row[0])), ...row.slice(1, MAX_SHOWN_COLUMNS).map((value) => formatCell(value))]);
  return scrolling("First rows", table("First rows", ["time (UTC)", ...titles], cells));
}

function spelledTime(isoTime: string): string {
  const [day = "", clock = ""] = isoTime.split(/[TZ]/);
  return `${DAY_FORMAT.format(new Date(day))}, ${clock}`;
}
