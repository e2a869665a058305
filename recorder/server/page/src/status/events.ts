/** A live list of anomalies and alerts, newest first. */

import { eventList } from "../charts/events.js";
import { type Mark, parseMark, queryMarks } from "../charts/marks.js";
import { el, patch } from "../dom.js";
import { errorMessage } from "../server.js";
import { subscribe } from "../subscription.js";

/** Events kept in memory. They are merged into the list items. */
const MAX_EVENTS = 300;
const MAX_LIST_ITEMS = 30;
const RETRY_DELAY_MS = 5000;

export function liveEvents(signal: AbortSignal): HTMLElement {
  const list = el("ol", { class: "events" });
  let seen: Mark[] = [];
  let retryTimer = 0;
  const add = (found: Mark[]): void => {
    // An event may arrive twice, by subscription and by query. Its end time differs then if it is still active.
    const all = new Map([...seen, ...found].map((mark) => [JSON.stringify({ ...mark, to: 0 }), mark]));
    seen = [...all.values()].sort((a, b) => b.from - a.from).slice(0, MAX_EVENTS);
    const shown = eventList(seen, MAX_LIST_ITEMS);
    patch(list, ...(shown.length > 0 ? shown : [el("li", { class: "quiet" }, "none so far")]));
  };
  const read = async (): Promise<void> => {
    clearTimeout(retryTimer);
    try {
      add(await queryMarks(undefined, MAX_EVENTS, signal));
    } catch (error) {
      if (signal.aborted) {
        return;
      }
      if (seen.length === 0) {
        patch(list, el("li", { class: "problem" }, errorMessage(error)));
      }
      retryTimer = setTimeout(() => void read(), RETRY_DELAY_MS);
    }
  };
  void read();
  // Query on each connection, for the events missed while disconnected.
  subscribe(["anomaly", "alert"], ({ table, rows }) => { add(rows.map((row) => parseMark(table === "alert" ? "alert" : "anomaly", row))); }, signal, () => void read());
  return list;
}
