/** The dialog that saves a board on the server. */

import { labelled, openDialog } from "../base/dialog.js";
import { el } from "../base/dom.js";
import { RequestError } from "../base/server.js";
import { boardName, saveBoard } from "../view/boards.js";
import type { View } from "../view/view.js";

const PRECONDITION_FAILED = 412;

/** Calls `onSaved` with the board's name and title. A new title makes a new board. */
export function askToSave(view: View, onSaved: (board: string, title: string) => void, signal: AbortSignal): void {
  const input = el("input", { value: view.title, required: true, autofocus: true, pattern: ".*\\S.*" });
  let mayReplace = view.board;
  openDialog("Save the board", [labelled("Title", input)], "Save", async () => {
    const title = input.value.trim();
    const name = title === view.title && view.board !== undefined ? view.board : boardName(title);
    try {
      await saveBoard(name, { ...view, title }, name === mayReplace, signal);
    } catch (error) {
      if (error instanceof RequestError && error.status === PRECONDITION_FAILED) {
        mayReplace = name;
        throw new Error(`There is a board ${name} already. Change the title, or press Save again to replace it.`, { cause: error });
      }
      throw error;
    }
    onSaved(name, title);
  }, signal);
}
