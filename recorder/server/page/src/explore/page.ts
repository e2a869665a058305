/** The Explore page: the view that its URL describes, a saved board, a table, or the list of these. */

import { el } from "../base/dom.js";
import { errorMessage } from "../base/server.js";
import { setZone } from "../base/time.js";
import { editPanel } from "../board/editor.js";
import { showBoard } from "../board/page.js";
import { loadBoard } from "../view/boards.js";
import { parseUrlTime, parseView, viewUrl } from "../view/url.js";
import { EMPTY_VIEW, liveWindowOf, type PanelSpec, type View } from "../view/view.js";
import { tableView } from "./open.js";
import { showStart } from "./start.js";

/** Shows the page until `signal` aborts. */
export function explorePage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  const view = parseView(parameters);
  const table = parameters.get("table");
  const whenLoaded = (loading: Promise<View>, show: (view: View) => void): void => {
    root.replaceChildren(el("p", { class: "quiet" }, "Loading …"));
    loading.then((loaded) => { signal.throwIfAborted(); show(loaded); }).catch((error: unknown) => {
      if (!signal.aborted) {
        root.replaceChildren(el("p", { role: "alert", class: "problem" }, errorMessage(error)), el("a", { href: "#/look" }, "All boards, topics and tables"));
      }
    });
  };
  if (table !== null) {
    whenLoaded(tableView(table, parameters, signal), (opened) => {
      // Replace the history entry, so that Back skips this URL.
      location.replace(viewUrl({ ...opened, compare: view.compare, ...(view.zone ? { zone: view.zone } : {}) }));
    });
  } else if (view.panels.length > 0) {
    showBoard(root, view, signal);
  } else if (view.board !== undefined) {
    whenLoaded(savedView(view.board, parameters, signal), (saved) => {
      if (saved.zone) {
        setZone(saved.zone);
      }
      showBoard(root, saved, signal);
    });
  } else {
    const open = (panel: PanelSpec): void => { location.hash = viewUrl({ ...EMPTY_VIEW, panels: [panel] }); };
    showStart(root, () => { editPanel({ type: "line", series: [] }, [], open, signal); }, signal);
  }
}

/** A saved board. The URL may set its time, zone, comparison, full screen and, as `var.NAME`, its variables. */
async function savedView(name: string, parameters: URLSearchParams, signal: AbortSignal): Promise<View> {
  const board = await loadBoard(name, signal);
  const zone = parameters.get("zone");
  const variables = board.variables.map((it) => (parameters.has(`var.${it.name}`) ? { ...it, value: parameters.get(`var.${it.name}`) ?? "" } : it));
  const { compare, fullScreen } = parseView(parameters);
  return {
    ...board,
    ...(zone ? { zone } : {}),
    ...(parameters.has("compare") ? { compare } : {}),
    variables,
    fullScreen,
    time: parseUrlTime(parameters) ?? board.time,
    liveWindow: liveWindowOf(board),
  };
}
