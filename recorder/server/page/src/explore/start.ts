/** What the Explore page shows before anything is chosen: boards, topics and tables. */

import { openDialog } from "../base/dialog.js";
import { button, el } from "../base/dom.js";
import { plural } from "../base/format.js";
import { iconButton } from "../base/icons.js";
import { errorMessage } from "../base/server.js";
import { allTables, MAX_AGE_ON_MISS_MS } from "../data/schema.js";
import { type BoardEntry, deleteBoard, listBoards, parseBoard } from "../view/boards.js";
import { boardUrl, viewUrl } from "../view/url.js";
import { tableList } from "./tables.js";

export function showStart(root: HTMLElement, newBoard: () => void, signal: AbortSignal): void {
  const errorBox = el("p", { role: "alert", class: "problem" });
  const fail = (error: unknown): void => { errorBox.textContent = errorMessage(error); };
  const boards = el("ul", { class: "boards" });
  const tables = el("div", {});
  const card = ({ name, board, error }: BoardEntry): HTMLElement => {
    const title = board?.title || name;
    const remove = (): void => {
      openDialog(`Delete ${title}?`, [el("p", {}, "The board is deleted for all users. Its data stays.")], "Delete", async () => {
        await deleteBoard(name, signal);
        await showBoards();
      }, signal);
    };
    const content = board
      ? el("a", { href: boardUrl(name) }, el("strong", {}, title), el("span", { class: "quiet" }, plural(board.panels.length, "panel")))
      : el("pre", { class: "problem" }, error ?? name);
    return el("li", { class: board ? "" : "invalid" }, content, iconButton("close", `Delete ${title}`, remove));
  };
  const showBoards = async (): Promise<void> => {
    const all = (await listBoards(signal)).sort((a, b) => Number(!a.board) - Number(!b.board));
    boards.replaceChildren(...all.map(card));
  };
  const input = el("input", { type: "file", accept: ".yaml,.yml", hidden: true });
  input.addEventListener("change", () => {
    for (const file of input.files ?? []) {
      parseBoard(file, signal).then((view) => { location.hash = viewUrl(view); }, fail);
    }
    input.value = "";
  });
  const actions = el("div", { class: "controls end" }, button("Open a board file", () => { input.click(); }), input, button("New board", newBoard, { class: "primary" }));
  root.replaceChildren(
    el("div", { class: "toolbar" }, el("h2", {}, "Boards"), actions),
    errorBox,
    boards,
    el("section", { class: "card" }, el("h2", {}, "Topics and tables"), tables),
  );
  showBoards().catch(fail);
  const none = el("p", {}, "There is no data yet. ", el("a", { href: "#/now" }, "Overview"), " shows how to send some.");
  allTables(MAX_AGE_ON_MISS_MS).then((all) => { tables.replaceChildren(...(all.length > 0 ? tableList(all) : [none])); }, fail);
}
