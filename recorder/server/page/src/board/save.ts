/** The dialog that saves a board on the server. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { RequestError } from "../base/server.js";
import { formatRange } from "../base/time.js";
import { boardName, saveBoard } from "../view/boards.js";
import { timeToSave, type View } from "../view/view.js";

const PRECONDITION_FAILED = 412;

/** Calls `onSaved` with the board's name, title and time. A new title makes a new board. */
export function askToSave(view: View, onSaved: (board: string, title: string, time: View["time"]) => void, signal: AbortSignal): void {
  const input = el("input", { value: view.title, required: true, autofocus: true, pattern: ".*\\S.*" });
  // A live board that is zoomed in stays live, unless the user picks the dates.
  const times = [...new Set([timeToSave(view), view.time])];
  const timeList = select(times.map((time, at) => [String(at), describeTime(time)]), "0", () => undefined);
  let mayReplace = view.board;
  openDialog("Save the board", [labelled("Title", input), labelled("Opens with", timeList)], "Save", async () => {
    const title = input.value.trim();
    const time = times[timeList.selectedIndex] ?? view.time;
    const name = title === view.title && view.board !== undefined ? view.board : boardName(title);
    try {
      await saveBoard(name, { ...view, title, time }, name === mayReplace, signal);
    } catch (error) {
      if (error instanceof RequestError && error.status === PRECONDITION_FAILED) {
        mayReplace = name;
        throw new Error(`There is a board ${name} already. Change the title, or press Save again to replace it.`, { cause: error });
      }
      throw error;
    }
    onSaved(name, title, time);
  }, signal);
}

function describeTime(time: View["time"]): string {
  return typeof time === "number" ? `The last ${formatDuration(time)}, live` : `Fixed dates: ${formatRange(time)}`;
}
