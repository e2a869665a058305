/** The dialog that saves a board on the server. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { RequestError } from "../base/server.js";
import { formatRange } from "../base/time.js";
import { boardName, listBoards, type Replaces, saveBoard } from "../view/boards.js";
import { timeToSave, type View } from "../view/view.js";

const PRECONDITION_FAILED = 412;

/** What this tab has saved last of each board, and the versions that led to it. Back may return to those, and that is no conflict. */
const ownSaves = new Map<string, { latest: string; earlier: Set<string> }>();

function baseVersion({ board = "", version }: View): string | undefined {
  const own = ownSaves.get(board);
  return version !== undefined && own?.earlier.has(version) ? own.latest : version;
}

function noteSave(name: string, replaced: Replaces, latest: string): void {
  const own = ownSaves.get(name);
  const base = typeof replaced === "object" ? [replaced.version] : [];
  ownSaves.set(name, { latest, earlier: new Set([...base, ...(own && base.includes(own.latest) ? own.earlier : [])]) });
}

async function titleOfCopy(title: string, signal: AbortSignal): Promise<string> {
  const taken = new Set((await listBoards(signal)).map(({ name }) => name));
  // The mark comes first, since a long title is cut short in its name.
  const candidates = Array.from({ length: taken.size + 1 }, (_, at) => `Copy ${at > 0 ? `${String(at + 1)} ` : ""}of ${title}`);
  return candidates.find((it) => !taken.has(boardName(it))) ?? title;
}

export interface SavedBoard {
  board: string;
  version: string;
  title: string;
  time: View["time"];
}

/** A new title makes a new board. A board that someone else has changed meanwhile stays, and this one becomes a copy. */
export function askToSave(view: View, onSaved: (saved: SavedBoard) => void, signal: AbortSignal): void {
  const input = el("input", { value: view.title, required: true, autofocus: true, pattern: ".*\\S.*" });
  // A live board that is zoomed in stays live, unless the user picks the dates.
  const times = [...new Set([timeToSave(view), view.time])];
  const timeList = select(times.map((time, at) => [String(at), describeTime(time)]), "0", () => undefined);
  let confirmedName: string | undefined;
  openDialog("Save the board", [labelled("Title", input), labelled("Opens with", timeList)], "Save", async () => {
    const title = input.value.trim();
    const time = times[timeList.selectedIndex] ?? view.time;
    const name = title === view.title && view.board !== undefined ? view.board : boardName(title);
    const base = name === view.board ? baseVersion(view) : undefined;
    const replaces = base === undefined ? (name === confirmedName ? "any" : "none") : { version: base };
    try {
      const version = await saveBoard(name, { ...view, title, time }, replaces, signal);
      noteSave(name, replaces, version);
      onSaved({ board: name, version, title, time });
    } catch (error) {
      if (!(error instanceof RequestError && error.status === PRECONDITION_FAILED)) {
        throw error;
      }
      if (base !== undefined) {
        input.value = await titleOfCopy(title, signal);
        throw new Error("Someone has changed or deleted this board since you opened it. Press Save again to keep yours as a copy.", { cause: error });
      }
      confirmedName = name;
      throw new Error(`There is a board ${name} already. Change the title, or press Save again to replace it.`, { cause: error });
    }
  }, signal);
}

function describeTime(time: View["time"]): string {
  return typeof time === "number" ? `The last ${formatDuration(time)}, live` : `Fixed dates: ${formatRange(time)}`;
}
