/** Fetching a range of a robot's recording: the dialog, and the progress of requests. */

import { labelled, openDialog } from "../base/dialog.js";
import { button, type Child, el, select } from "../base/dom.js";
import { formatSi, plural } from "../base/format.js";
import { formatTime, parseZoneTime, type Range, SECOND } from "../base/time.js";
import { type FetchRequest, queryFleet, requestRange } from "../data/fleet.js";

/** Asks which robot, times and topics to fetch, beginning with those given, and makes the request. */
export function askToFetch(robots: string[], chosen: string | undefined, range: Range, onRequested: () => void, signal: AbortSignal): void {
  const robot = select(robots.map((name) => [name, name]), chosen ?? robots[0] ?? "", () => undefined);
  const from = el("input", { required: true, value: formatTime(range.from) });
  const to = el("input", { required: true, value: formatTime(Math.ceil(range.to / SECOND) * SECOND) });
  const topics = el("input", { placeholder: "All that do not arrive live" });
  const submit = async (): Promise<void> => {
    const times = { from: parseZoneTime(from.value), to: parseZoneTime(to.value) };
    if (!Number.isFinite(times.from) || !Number.isFinite(times.to)) {
      throw new Error("Write times as 2026-11-22 10:00:00");
    }
    await requestRange(robot.value, times, topics.value.split(/[\s,]+/).filter(Boolean), signal);
    onRequested();
  };
  const fields = [labelled("Robot", robot), labelled("From", from), labelled("To", to), labelled("Topics", topics)];
  openDialog("Fetch from a robot", fields, "Fetch", submit, signal);
}

/** A button that appears if the recording has robots. `robots` are those of the charts, of which the first is proposed. */
export function fetchButton(shown: () => { robots: string[]; range: Range }, signal: AbortSignal): HTMLElement {
  let known: string[] = [];
  const open = (): void => {
    const { robots, range } = shown();
    askToFetch(known, robots.find((robot) => known.includes(robot)), range, () => { location.hash = "#/fleet"; }, signal);
  };
  const opener = button("Fetch from robot", open, { hidden: true });
  queryFleet(signal).then(({ robots }) => {
    known = robots.map(({ robot }) => robot);
    opener.hidden = known.length === 0;
  }, () => undefined);
  return opener;
}

export function describeProgress({ state, bytes, samples, expected_bytes, missing }: FetchRequest): Child[] {
  const arrived = formatSi(bytes, "B");
  const expected = expected_bytes ?? bytes;
  const progress = {
    waiting: ["waiting for the robot"],
    receiving: [el("progress", { max: String(expected), value: String(bytes), "aria-label": "Arrived" }), ` ${arrived} of ${formatSi(expected, "B")}`],
    done: [`fetched ${plural(samples, "sample")}, ${arrived}`],
    cancelled: [`cancelled after ${arrived}`],
  }[state];
  return [...progress, ...missing.map((text) => el("div", { class: "quiet" }, text))];
}
