/** The Fleet page: the robots of an office, its requests to them, and the snapshots that they have left out. */

import { button, type Child, el, patch, scrolling, table } from "../base/dom.js";
import { formatCount, formatDuration, formatSi } from "../base/format.js";
import { poll } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import { formatRecentTime, now, SECOND } from "../base/time.js";
import { cancelRequest, type FetchRequest, type Fleet, type LeftOut, NANOS_PER_MICRO, queryFleet, rangeOf, requestRange, type Robot } from "../data/fleet.js";
import { askToFetch, describeProgress } from "./fetch.js";

const POLL_INTERVAL_MS = 2000;
const MAX_ROWS = 50;
const PROPOSED_SECONDS = 60;

/** Shows the page until `signal` aborts. */
export function fleetPage(root: HTMLElement, _: URLSearchParams, signal: AbortSignal): void {
  const [problem, refusal] = [el("p", { role: "alert", class: "problem" }), el("p", { role: "alert", class: "problem" })];
  const content = el("div", { class: "overview fleet" });
  let fleet: Fleet = { robots: [], requests: [], left_out: [] };

  const refresh = async (): Promise<void> => {
    try {
      fleet = await queryFleet(signal);
      patch(content, ...sections(fleet));
      problem.textContent = "";
    } catch (error) {
      problem.textContent = errorMessage(error);
    }
  };
  // The rows are patched in place, so a button says what it is for instead of having a handler.
  const act = async ({ robot, cancel, snapshot }: DOMStringMap): Promise<void> => {
    const leftOut = fleet.left_out.find(({ id }) => id === snapshot);
    if (robot !== undefined) {
      const offsetMs = fleet.robots.find((it) => it.robot === robot)?.clock_offset_ms ?? 0;
      const present = now() + (offsetMs / 1000) * SECOND;
      const range = { from: present - PROPOSED_SECONDS * SECOND, to: present };
      askToFetch(fleet.robots.map((it) => it.robot), robot, range, () => void refresh(), signal);
    } else if (cancel !== undefined) {
      await cancelRequest(cancel, signal);
    } else if (leftOut) {
      await requestRange(leftOut.site, rangeOf(leftOut), [], signal);
    }
    await refresh();
  };
  content.addEventListener("click", ({ target }) => {
    if (target instanceof HTMLButtonElement) {
      refusal.textContent = "";
      act(target.dataset).catch((error: unknown) => { refusal.textContent = errorMessage(error); });
    }
  });
  root.replaceChildren(problem, refusal, content);
  poll(POLL_INTERVAL_MS, refresh, signal);
}

function sections({ robots, requests, left_out }: Fleet): HTMLElement[] {
  if (robots.length === 0) {
    return [el("section", { class: "card" }, el("p", {}, "No robot has connected to this recording. ", el("code", {}, "tidewire init fleet"), " writes the launch files of an office and its robots."))];
  }
  const card = (title: string, head: string[], rows: Child[][]): HTMLElement[] =>
    rows.length === 0 ? [] : [el("section", { class: "card" }, el("h2", {}, title), scrolling(title, table(title, head, rows)))];
  return [
    ...card("Robots", ["robot", "link", "last contact", "backlog", "clock offset", "version", "free disk", "today", "open incidents", "action"], robots.map(robotRow)),
    ...card("Requests", ["robot", "from", "lasts", "topics", "progress", "action"], requests.slice(-MAX_ROWS).reverse().map(requestRow)),
    ...card("Left out", ["robot", "from", "lasts", "trigger", "size", "why", "action"], left_out.slice(-MAX_ROWS).reverse().map(leftOutRow)),
  ];
}

const action = (label: string, key: string, value: string): HTMLElement => button(label, () => undefined, { [`data-${key}`]: value });

function robotRow(it: Robot): Child[] {
  const link = el("span", { class: it.link === "up" ? "badge" : "badge bad" }, it.link);
  const twins = it.twins > 0 ? [" ", el("span", { class: "badge bad" }, "a second robot uses this name")] : [];
  return [
    it.robot,
    el("span", {}, link, ...twins),
    it.last_contact_ns === null ? "never" : formatRecentTime(it.last_contact_ns / NANOS_PER_MICRO),
    formatCount(it.backlog),
    `${it.clock_offset_ms < 0 ? "−" : ""}${formatDuration(Math.abs(it.clock_offset_ms) / 1000)}`,
    it.version ?? "",
    it.free_bytes === null ? "" : formatSi(it.free_bytes, "B"),
    formatSi(it.bytes_today, "B"),
    it.open_incidents > 0 ? el("a", { href: "#/incidents" }, it.open_incidents) : 0,
    action("Fetch …", "robot", it.robot),
  ];
}

function rangeCells(it: FetchRequest | LeftOut): Child[] {
  const { from, to } = rangeOf(it);
  return [it.site, formatRecentTime(from), formatDuration((to - from) / SECOND)];
}

function requestRow(it: FetchRequest): Child[] {
  const isOpen = it.state === "waiting" || it.state === "receiving";
  return [...rangeCells(it), it.topics.join(", ") || "all", el("div", {}, ...describeProgress(it)), isOpen ? action("Cancel", "cancel", it.id) : ""];
}

function leftOutRow(it: LeftOut): Child[] {
  return [...rangeCells(it), it.trigger ?? "", formatSi(it.bytes, "B"), it.why, action("Fetch", "snapshot", it.id)];
}
