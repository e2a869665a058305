/** The charts page: selected fields, live or over any recorded range. */

import { el, patch } from "../dom.js";
import { errorMessage, serverEvents } from "../server.js";
import { subscribe } from "../subscription.js";
import { timeControls } from "./controls.js";
import { eventSection } from "./events.js";
import { replaceKeepingFocus } from "./focus.js";
import { appendLive } from "./live.js";
import { belongs, type Mark, queryMarks } from "./marks.js";
import { openTable } from "./open.js";
import { Panel } from "./panel.js";
import { fieldPicker } from "./picker.js";
import { shareMenu } from "./share.js";
import { singleFlight } from "./single-flight.js";
import { saveSnapshot } from "./snapshot.js";
import { startLists } from "./start.js";
import { currentRange, parseView, type View, viewUrl } from "./view.js";

/** How often live charts are queried again. Rows that arrive in between are appended. */
const RELOAD_INTERVAL_MS = 5000;
const MIN_FRAME_MS = 50;
const MAX_MARKS = 200;

/** Shows the view in the URL until `signal` aborts. */
export function chartsPage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  const view = parseView(parameters);
  const table = parameters.get("table");
  const navigate = (change: Partial<View>): void => {
    location.hash = viewUrl({ ...view, ...change });
  };
  const errorBox = el("p", { role: "alert", class: "problem" });
  const fail = (error: unknown): void => {
    if (!signal.aborted) {
      errorBox.textContent = errorMessage(error);
    }
  };
  let seen: Mark[] = [];
  const panels = view.charts.map((picks, at) => {
    const actions = {
      zoom: (time: View["time"]): void => { navigate({ time }); },
      choose: (picks: View["charts"][0]): void => { navigate({ charts: view.charts.with(at, picks) }); },
      remove: (): void => { navigate({ charts: view.charts.toSpliced(at, 1) }); },
    };
    return new Panel(picks, actions, signal);
  });
  const add = fieldPicker((pick, at) => {
    const charts = [...view.charts];
    charts[at] = [...(charts[at] ?? []), pick];
    navigate({ charts });
  }, panels.length, signal);
  const events = el("section", {});
  const saveCurrent = (): void => {
    void saveSnapshot(view, currentRange(view.time), panels.map((it) => it.lines), seen).catch(fail);
  };
  replaceKeepingFocus(
    root,
    ...(view.title ? [el("h2", { class: "title" }, view.title)] : []),
    ...(panels.length > 0 ? [timeControls(view, navigate), shareMenu(view, saveCurrent, signal)] : []),
    errorBox,
    ...panels.map((it) => it.element),
    events,
    add,
    ...(panels.length > 0 ? [] : startLists(signal)),
  );
  if (table !== null) {
    openTable(table, parameters, view, signal).catch(fail);
  }
  if (panels.length === 0) {
    return;
  }

  const draw = (): void => {
    if (!signal.aborted) {
      const range = currentRange(view.time);
      panels.forEach(({ chart, picks, lines }) => { chart.show(lines, range, seen.filter((mark) => belongs(mark, picks))); });
    }
  };
  const loadMarks = async (): Promise<void> => {
    const range = currentRange(view.time);
    try {
      seen = await queryMarks(range, MAX_MARKS, signal);
      patch(events, ...eventSection(seen.filter((mark) => panels.some(({ picks }) => belongs(mark, picks))), range));
      errorBox.textContent = "";
    } catch (error) {
      fail(error);
    }
  };
  // A slow or failing panel does not block the others.
  const loads = [...panels.map((it) => () => it.load(currentRange(view.time))), loadMarks].map((load) =>
    singleFlight(async () => {
      await load();
      draw();
    }),
  );
  const load = (force = true): void => {
    loads.forEach((it) => void it(force));
  };
  let width = 0;
  // The observer also fires once initially.
  const resized = new ResizeObserver(() => {
    if (root.clientWidth !== width) {
      width = root.clientWidth;
      load();
    }
  });
  resized.observe(root);
  signal.addEventListener("abort", () => {
    resized.disconnect();
    panels.forEach(({ chart }) => { chart.remove(); });
  });
  serverEvents.addEventListener("there", () => { load(); }, { signal });
  if (typeof view.time === "number") {
    const tables = [...new Set(view.charts.flat().map((pick) => pick.table))];
    subscribe(tables, (batch) => {
      // A hidden page is not reloaded, so its lines would only grow.
      if (!document.hidden) {
        panels.forEach((it) => { appendLive(it.lines, batch, currentRange(view.time).from / 1e6); });
      }
    }, signal);
    document.addEventListener("visibilitychange", () => {
      if (!document.hidden) {
        load();
      }
    }, { signal });
    every(RELOAD_INTERVAL_MS, () => { load(false); }, signal);
    // Redraw at most once per pixel of scrolling.
    every(Math.max(MIN_FRAME_MS, (view.time * 1000) / (panels[0]?.chart.width ?? 800)), draw, signal);
  }
}

/** Calls `call` periodically while the page is visible. */
function every(ms: number, call: () => void, signal: AbortSignal): void {
  const timer = setInterval(() => {
    if (!document.hidden) {
      call();
    }
  }, ms);
  signal.addEventListener("abort", () => {
    clearInterval(timer);
  });
}
