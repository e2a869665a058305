/** One incident: its signals by rank, its snapshots, the similar earlier one, and its review. */

import { button, el, patch } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { childController, poll } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import { formatTime, now, type Range, SECOND } from "../base/time.js";
import { setTitle } from "../base/title.js";
import { markLabel } from "../charts/marks.js";
import { expectedLine, type Explanation, queryExplanations } from "../data/explanations.js";
import { type Incident, incidentUrl, queryIncidents, review, type Verdict } from "../data/incidents.js";
import { around, incidentMark, queryMarks } from "../data/marks.js";
import { findSignal } from "../data/signals.js";
import { Panel } from "../panels/panel.js";
import type { SeriesData } from "../panels/series.js";
import { viewUrl } from "../view/url.js";
import { EMPTY_VIEW, type PanelSpec } from "../view/view.js";
import { Cameras, RobotRequests } from "./robot.js";
import { describeSnapshot } from "./snapshots.js";
import { durationOf, statusBadge } from "./table.js";

const REFRESH_INTERVAL_MS = 2000;
const MAX_CHARTED_SIGNALS = 6;
const MAX_LISTED_SIGNALS = 20;

async function load(id: string, signal: AbortSignal): Promise<Incident | undefined> {
  return (await queryIncidents({ id }, signal)).incidents[0];
}

/** The time around an incident, but not the future. */
function rangeOf(incident: Incident): Range {
  const { from, to } = around(incident);
  return { from, to: incident.to < now() ? Math.min(to, now()) : to };
}

export function showIncident(root: HTMLElement, id: string, signal: AbortSignal): void {
  const errorBox = el("p", { role: "alert", class: "problem" });
  const [head, ranks, similarHead] = [el("div", { class: "toolbar" }), el("div", {}), el("div", {})];
  const explore = el("a", {}, "Open in Explore");
  const [charts, similarCharts] = [new SignalCharts(MAX_CHARTED_SIGNALS, signal), new SignalCharts(1, signal)];
  const similar = el("section", { class: "card" }, el("h3", {}, "Similar earlier incident"), similarHead, similarCharts.element);
  const sentences = el("div", {});
  const explanationCard = el("section", { class: "card", hidden: true }, el("h3", {}, "At its worst"), sentences);
  const snapshotList = el("div", {});
  const snapshotCard = el("section", { class: "card", hidden: true }, el("h3", {}, "Snapshots"), snapshotList);
  const [requests, cameras] = [new RobotRequests(signal), new Cameras(signal)];
  const note = el("textarea", { rows: "2", "aria-label": "Note", placeholder: "Note" });
  let shownNote = "";
  const show = (incident: Incident): void => {
    const title = markLabel(incidentMark(incident));
    const facts = `${formatTime(incident.from)}, for ${durationOf(incident)}${incident.score === null ? "" : `, ${incident.score.toFixed(1)} times the threshold`}`;
    setTitle(title);
    patch(head, el("h2", {}, title), statusBadge(incident), el("span", { class: "quiet" }, facts), el("code", { class: "quiet end" }, incident.id));
    patch(ranks, rankedSignals(incident));
    // What the user is typing stays.
    note.value = note.value === shownNote ? incident.note : note.value;
    shownNote = incident.note;
  };
  const side = el("div", {}, explanationCard, el("section", { class: "card" }, el("h3", {}, "Signals, by their share"), ranks, explore), cameras.element, snapshotCard, requests.element, reviewForm(id, note, show, signal), similar);
  const layout = el("div", { class: "incident", hidden: true }, side, charts.element);
  root.replaceChildren(head, errorBox, layout);
  poll(REFRESH_INTERVAL_MS, async () => {
    try {
      const { incidents, snapshots = [] } = await queryIncidents({ id }, signal);
      const incident = incidents[0];
      if (!incident) {
        throw new Error(`There is no incident ${id}`);
      }
      layout.hidden = false;
      show(incident);
      snapshotCard.hidden = snapshots.length === 0;
      patch(snapshotList, ...snapshots.map(describeSnapshot));
      const explanations = await queryExplanations(id, signal);
      explanationCard.hidden = explanations.length === 0;
      patch(sentences, ...explanations.map(({ text }) => el("p", {}, text)));
      const panels = await charts.show(incident, explanations);
      explore.href = viewUrl({ ...EMPTY_VIEW, time: rangeOf(incident), panels });
      const earlier = incident.similar ? await load(incident.similar, signal) : undefined;
      patch(similarHead, ...describeSimilar(incident, earlier));
      await similarCharts.show(earlier);
      await Promise.all([requests.show(incident), cameras.show(incident, snapshots)]);
      errorBox.textContent = "";
    } catch (error) {
      errorBox.textContent = errorMessage(error);
    }
  }, signal);
}

function rankedSignals({ fields }: Incident): HTMLElement {
  const start = Math.min(...fields.map(({ from }) => from));
  const isStaggered = fields.some(({ from }) => from > start);
  const items = fields.slice(0, MAX_LISTED_SIGNALS).map(({ topic, name, share, from }) =>
    el(
      "li",
      {},
      el("span", {}, `${topic} ${name} `, ...(isStaggered ? [from === start ? el("span", { class: "badge" }, "first") : el("small", {}, `${formatDuration((from - start) / SECOND)} later`)] : [])),
      el("strong", {}, `${(100 * share).toFixed(0)} %`),
      el("span", { class: "share", style: `width: ${(100 * share).toFixed(1)}%` }),
    ),
  );
  return el("ol", { class: "signals" }, ...items);
}

function describeSimilar({ similar, similarity }: Incident, earlier: Incident | undefined): HTMLElement[] {
  if (!earlier) {
    return [el("p", { class: "quiet" }, similar ? `${similar}, which is not in this recording` : "None resembles this one.")];
  }
  return [
    el("p", {}, el("a", { href: incidentUrl(earlier.id) }, markLabel(incidentMark(earlier))), " ", statusBadge(earlier)),
    el("p", { class: "quiet" }, `${formatTime(earlier.from)}, for ${durationOf(earlier)}, ${(100 * similarity).toFixed(0)} % alike`),
    ...(earlier.note ? [el("blockquote", {}, earlier.note)] : []),
  ];
}

function reviewForm(id: string, note: HTMLTextAreaElement, show: (incident: Incident) => void, signal: AbortSignal): HTMLElement {
  const [status, errorBox] = [el("p", { role: "status", class: "quiet" }), el("p", { role: "alert", class: "problem" })];
  const send = async (verdict: Verdict): Promise<void> => {
    [status.textContent, errorBox.textContent] = ["Saving …", ""];
    try {
      const { incident, confirmed } = await review(id, verdict, note.value.trim(), signal);
      show(incident);
      const effect = confirmed ? "The detector will not report the same again." : "No detector has confirmed it, so the same may be reported again.";
      status.textContent = verdict === "normal" ? `Marked as normal. ${effect}` : "Acknowledged.";
    } catch (error) {
      [status.textContent, errorBox.textContent] = ["", errorMessage(error) || "Not saved: the server is unreachable"];
    }
  };
  const buttons = [button("Acknowledge", () => void send("acknowledged"), { class: "primary" }), button("Mark as normal", () => void send("normal"))];
  return el("section", { class: "card review" }, el("h3", {}, "Review"), note, el("div", { class: "controls" }, ...buttons), status, errorBox);
}

/** Adds the expected values to a line panel that has just loaded its signal. */
function drawExpected(panel: Panel | undefined, explanation: Explanation | undefined, range: Range): void {
  const data = panel?.data as SeriesData | undefined;
  const measured = data?.numbers.lines[0];
  if (panel && measured && explanation) {
    const both: SeriesData = { ...data, numbers: { ...data.numbers, lines: [measured, expectedLine(measured, explanation)] } };
    panel.show(both, range);
  }
}

/** A chart for each of an incident's strongest signals. */
class SignalCharts {
  readonly element = el("div", { class: "signal-charts" });
  private panels: Panel[] = [];
  private lifetime: AbortController | undefined;
  private shown = { specs: "", range: "" };

  constructor(
    private readonly limit: number,
    private readonly signal: AbortSignal,
  ) {}

  async show(incident: Incident | undefined, explanations: Explanation[] = []): Promise<PanelSpec[]> {
    const found = await Promise.all((incident?.fields ?? []).slice(0, this.limit).map((it) => findSignal(it, incident?.point ?? "")));
    const specs = found.filter((it) => it !== undefined).map((ref): PanelSpec => ({ type: "line", series: [ref] }));
    const range = incident && rangeOf(incident);
    const next = { specs: JSON.stringify([specs, incident?.id]), range: JSON.stringify([range, explanations]) };
    if (next.specs !== this.shown.specs) {
      this.lifetime?.abort();
      const { signal } = (this.lifetime = childController(this.signal));
      const zoom = (time: Range): void => { location.hash = viewUrl({ ...EMPTY_VIEW, time, panels: specs }); };
      this.panels = specs.map((spec) => new Panel(spec, { zoom }, signal));
      const none = incident && specs.length === 0 ? [el("p", { class: "quiet" }, "This recording does not have the incident's signals.")] : [];
      this.element.replaceChildren(...this.panels.map(({ element }) => element), ...none);
    }
    if (incident && range && (next.specs !== this.shown.specs || next.range !== this.shown.range)) {
      const own = incidentMark(incident);
      const [all] = await Promise.all([queryMarks(range, this.signal), ...this.panels.map((panel) => panel.load(range))]);
      incident.fields.filter((_, at) => found[at]).forEach(({ topic, name }, at) => {
        drawExpected(this.panels[at], explanations.find((it) => it.topic === topic && it.field === name), range);
      });
      this.panels.forEach((panel) => { panel.setMarks([{ ...own, ...all.find(({ url }) => url === own.url), strength: Number.MAX_VALUE }, ...all.filter(({ url }) => url !== own.url)]); });
    }
    this.shown = next;
    return specs;
  }
}
