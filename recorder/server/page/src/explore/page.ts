/** The Explore page: the view that its URL describes, a saved board, a table, or the list of these. */

import { el } from "../base/dom.js";
import { errorMessage } from "../base/server.js";
import { SECOND, setZone } from "../base/time.js";
import { editPanel } from "../board/editor.js";
import { showBoard } from "../board/page.js";
import { dataExtent } from "../board/state.js";
import { loadBoard } from "../view/boards.js";
import { parseUrlTime, parseView, viewUrl } from "../view/url.js";
import { currentRange, EMPTY_VIEW, type PanelSpec, type View } from "../view/view.js";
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
      location.replace(viewUrl({ ...opened, ...(view.zone ? { zone: view.zone } : {}) }));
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
    const open = (panel: PanelSpec): void => {
      const first = { ...EMPTY_VIEW, panels: [panel] };
      whenLoaded(timeWithData(first, signal).then((time) => ({ ...first, time })), (it) => { location.hash = viewUrl(it); });
    };
    showStart(root, () => { editPanel({ type: "line", series: [] }, [], open, signal); }, signal);
  }
}

/** A saved board. The URL may set its time, its zone and, as `var.NAME`, its variables. */
async function savedView(name: string, parameters: URLSearchParams, signal: AbortSignal): Promise<View> {
  const board = await loadBoard(name, signal);
  const zone = parameters.get("zone");
  const variables = board.variables.map((it) => (parameters.has(`var.${it.name}`) ? { ...it, value: parameters.get(`var.${it.name}`) ?? "" } : it));
  return { ...board, ...(zone ? { zone } : {}), variables, time: parseUrlTime(parameters) ?? (await timeWithData(board, signal)) };
}

/** A view's time; but if that is live and its data has ended before, the end of the data. */
async function timeWithData({ time, panels }: View, signal: AbortSignal): Promise<View["time"]> {
  const data = typeof time === "number" ? await dataExtent(panels, signal) : undefined;
  if (typeof time !== "number" || !data || data.to >= currentRange(time).from) {
    return time;
  }
  return { from: Math.max(data.from, data.to - time * SECOND), to: data.to };
}
