/** A board: panels over one time range, live or recorded. */

import { robotOf } from "../data/fleet.js";
import { fetchButton } from "../fleet/fetch.js";
import { button, el } from "../base/dom.js";
import { errorMessage } from "../base/server.js";
import { setTitle } from "../base/title.js";
import { searchEvents } from "../explore/search.js";
import type { Match } from "../explore/matches.js";
import { boardUrl } from "../view/url.js";
import type { PanelSpec, View } from "../view/view.js";
import { compareList } from "./compare.js";
import { editPanel, withBoundTags } from "./editor.js";
import { TimeFollower } from "./live.js";
import { Overlays } from "./overlays.js";
import { Panels } from "./panels.js";
import { Playback } from "./playback.js";
import { askToSave, type SavedBoard } from "./save.js";
import { shareMenu } from "./share.js";
import { saveSnapshot } from "./snapshot.js";
import { ViewState } from "./state.js";
import { timeControls } from "./time-controls.js";
import { addVariable, variableControls } from "./variables.js";

/** Shows a view until `signal` aborts. */
export function showBoard(root: HTMLElement, view: View, signal: AbortSignal): void {
  const state = new ViewState(view);
  const errorBox = el("p", { role: "alert", class: "problem" });
  const report = (problem: string): void => { errorBox.textContent = signal.aborted ? "" : problem; };
  const fail = (error: unknown): void => { report(errorMessage(error)); };
  const toolbar = el("div", { class: "toolbar" });
  const gridElement = el("div", {});
  const playback = new Playback(signal);
  playback.setRange(undefined);
  root.replaceChildren(toolbar, errorBox, gridElement, playback.element);
  const panels = new Panels(gridElement, state, report, signal);
  const placed = (): PanelSpec[] => panels.placedSpecs();
  const current = (): View => ({ ...state.view, panels: placed() });
  const append = (spec: PanelSpec): void => {
    state.change({ panels: [...placed(), spec] });
    panels.all.at(-1)?.element.scrollIntoView({ block: "nearest" });
  };

  const overlays = new Overlays(state, panels, fail, signal);
  const follower = new TimeFollower(state, panels, () => {
    playback.setRange(state.isMoving ? undefined : state.range);
    report("");
    overlays.restart();
  }, signal);
  gridElement.before(follower.notice);
  gridElement.after(overlays.element);

  const [heading, status] = [el("h2", {}), el("span", { role: "status", class: "quiet" })];
  const showTitle = (): void => {
    heading.textContent = state.view.title || "Explore";
    setTitle(heading.textContent);
  };
  const onSaved = ({ board, version, title, time }: SavedBoard): void => {
    state.change({ board, version, title, liveWindow: typeof time === "number" ? time : undefined });
    if (time === state.view.time && state.view.fullScreen === undefined) {
      history.replaceState(null, "", boardUrl(board));
    }
    status.textContent = "Saved";
  };
  toolbar.append(
    heading,
    variableControls(state, placed, signal),
    status,
    el(
      "div",
      { class: "controls end" },
      exitFullScreenButton(state, signal),
      timeControls(state, fail, signal),
      compareList(state, signal),
      button("Add panel", () => { editPanel({ type: "line", series: [] }, state.view.variables, append, signal); }),
      button("Add variable", () => void addVariable(state, placed, signal).catch(fail)),
      fetchButton(() => ({ robots: state.view.panels.flatMap(({ series }) => series.map(({ tags }) => robotOf(tags["point"] ?? ""))), range: state.range }), signal),
      shareMenu(current, () => state.range, () => void saveSnapshot(current(), state.range, panels.all.map(({ data }) => data), overlays).catch(fail), signal),
      button("Save", () => { askToSave(current(), onSaved, signal); }, { class: "primary" }),
    ),
  );
  state.onChange((before) => {
    errorBox.textContent = status.textContent = "";
    showTitle();
    const added = panels.update(state.view);
    overlays.show();
    if (added.length > 0 || before.panels.length !== state.view.panels.length) {
      follower.forgetNewest();
    }
    if (before.time === state.view.time) {
      panels.load(before.compare === state.view.compare ? added : panels.all);
    } else {
      follower.restart(before);
    }
  });
  // A field that the user finds is added to this board.
  searchEvents.addEventListener("field", (event) => {
    const { table, field = "" } = (event as CustomEvent<Match>).detail;
    event.preventDefault();
    append({ type: "line", series: [withBoundTags({ table: table.name, field, tags: {} }, table.tags, state.view.variables)] });
  }, { signal });
  showTitle();
  panels.update(view);
  follower.restart();
}

/** It shows while a panel fills the window. Escape presses it, unless that closes a dialog or a menu. */
function exitFullScreenButton(state: ViewState, signal: AbortSignal): HTMLElement {
  const exit = button("Exit full screen", () => { state.change({ fullScreen: undefined }); }, { "aria-keyshortcuts": "Escape" });
  const show = (): void => { exit.hidden = !state.view.panels[state.view.fullScreen ?? -1]; };
  addEventListener("keydown", ({ key }) => {
    if (key === "Escape" && !exit.hidden && !document.querySelector("dialog[open], :popover-open")) {
      exit.click();
    }
  }, { signal });
  state.onChange(show);
  show();
  return exit;
}
