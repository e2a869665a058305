/** A board: panels over one time range, live or recorded. */

import { button, el, patch } from "../base/dom.js";
import { childController, poll } from "../base/poll.js";
import { errorMessage, serverEvents } from "../base/server.js";
import { setTitle } from "../base/title.js";
import { type Mark, queryMarks } from "../data/marks.js";
import { searchEvents } from "../explore/search.js";
import type { Match } from "../explore/matches.js";
import { eventSection } from "../incidents/events.js";
import type { Panel } from "../panels/panel.js";
import { boardUrl } from "../view/url.js";
import { currentRange, type PanelSpec, type View } from "../view/view.js";
import { editPanel, withBoundTags } from "./editor.js";
import { Panels } from "./panels.js";
import { Playback } from "./playback.js";
import { askToSave } from "./save.js";
import { shareMenu } from "./share.js";
import { saveSnapshot } from "./snapshot.js";
import { ViewState } from "./state.js";
import { timeControls } from "./time-controls.js";
import { addVariable, variableControls } from "./variables.js";

/** A live board moves on by about this part of its range, within these limits. */
const LIVE_STEPS = 200;
const LIVE_INTERVAL_MS = { min: 250, perPanel: 50, max: 10_000 };
const MARKS_INTERVAL_MS = 2000;

/** Shows a view until `signal` aborts. */
export function showBoard(root: HTMLElement, view: View, signal: AbortSignal): void {
  const state = new ViewState(view);
  const errorBox = el("p", { role: "alert", class: "problem" });
  const report = (problem: string): void => { errorBox.textContent = signal.aborted ? "" : problem; };
  const fail = (error: unknown): void => { report(errorMessage(error)); };
  const [toolbar, gridElement, events, playback] = [el("div", { class: "toolbar" }), el("div", {}), el("section", {}), new Playback(signal)];
  root.replaceChildren(toolbar, errorBox, gridElement, events, playback.element);
  const panels = new Panels(gridElement, state, report, signal);
  const placed = (): PanelSpec[] => panels.placedSpecs();
  const current = (): View => ({ ...state.view, panels: placed() });
  const append = (spec: PanelSpec): void => {
    state.change({ panels: [...placed(), spec] });
    panels.all.at(-1)?.element.scrollIntoView({ block: "nearest" });
  };

  let marks: Mark[] = [];
  const loadMarks = async (signal: AbortSignal): Promise<void> => {
    const range = currentRange(state.view.time);
    try {
      marks = await queryMarks(range, signal);
      // A live panel draws them with its next update.
      panels.all.forEach((panel) => { panel.setMarks(marks, typeof state.view.time !== "number"); });
      patch(events, ...eventSection(marks, state.view.panels.flatMap(({ series }) => series.map(({ table }) => table))));
    } catch (error) {
      report(signal.aborted ? "" : errorMessage(error));
    }
  };
  /** Ends with the time range. */
  let following = childController(signal);
  const followTime = (): void => {
    following.abort();
    following = childController(signal);
    const { time } = state.view;
    const own = following.signal;
    playback.setRange(typeof time === "number" ? undefined : time);
    panels.load();
    if (typeof time === "number") {
      const { min, perPanel, max } = LIVE_INTERVAL_MS;
      const advance = (panel: Panel): void => {
        if (!own.aborted) {
          panel.advance(currentRange(time));
        }
      };
      poll(() => Math.min(max, Math.max(min, perPanel * panels.all.length, (time * 1000) / LIVE_STEPS)), () => {
        // One after the other, so that no frame draws them all and their queries do not queue.
        panels.all.forEach((panel, at) => setTimeout(() => { advance(panel); }, at * perPanel));
      }, own);
      poll(MARKS_INTERVAL_MS, () => loadMarks(own), own);
    } else {
      void loadMarks(own);
    }
  };

  const [heading, status] = [el("h2", {}), el("span", { role: "status", class: "quiet" })];
  const showTitle = (): void => {
    heading.textContent = state.view.title || "Explore";
    setTitle(heading.textContent);
  };
  const onSaved = (board: string, title: string): void => {
    state.change({ board, title });
    history.replaceState(null, "", boardUrl(board));
    status.textContent = "Saved";
  };
  toolbar.append(
    heading,
    variableControls(state, placed, signal),
    status,
    el(
      "div",
      { class: "controls end" },
      timeControls(state, fail, signal),
      button("Add panel", () => { editPanel({ type: "line", series: [] }, state.view.variables, append, signal); }),
      button("Add variable", () => void addVariable(state, placed, signal).catch(fail)),
      shareMenu(current, () => void saveSnapshot(current(), panels.all.map(({ data }) => data), marks).catch(fail), signal),
      button("Save", () => { askToSave(current(), onSaved, signal); }, { class: "primary" }),
    ),
  );
  state.onChange((before) => {
    errorBox.textContent = status.textContent = "";
    showTitle();
    const added = panels.update(state.view);
    added.forEach((panel) => { panel.setMarks(marks); });
    if (before.time === state.view.time) {
      panels.load(added);
    } else {
      followTime();
    }
  });
  // A field that the user finds is added to this board.
  searchEvents.addEventListener("field", (event) => {
    const { table, field = "" } = (event as CustomEvent<Match>).detail;
    event.preventDefault();
    append({ type: "line", series: [withBoundTags({ table: table.name, field, tags: {} }, table.tags, state.view.variables)] });
  }, { signal });
  serverEvents.addEventListener("there", followTime, { signal });
  showTitle();
  panels.update(view);
  followTime();
}
