/** What an incident's robot has recorded: fetching it, and its cameras' frames. */

import { button, el, patch } from "../base/dom.js";
import { childController } from "../base/poll.js";
import { type Range, SECOND } from "../base/time.js";
import { queryFleet, rangeOf, robotOf } from "../data/fleet.js";
import type { Incident, Snapshot } from "../data/incidents.js";
import { findTable } from "../data/schema.js";
import { literal, queryRows, rowsOf } from "../data/sql.js";
import { askToFetch, describeProgress } from "../fleet/fetch.js";
import { hasImages } from "../panels/image.js";
import { Panel } from "../panels/panel.js";
import type { PanelSpec } from "../view/view.js";

/** A request is proposed for so many seconds around the incident's start. */
const SECONDS_BEFORE = 10;
const SECONDS_AFTER = 10;
const MAX_CAMERAS = 4;

/** The button to fetch the seconds of an incident, and the requests that cover some of them. */
export class RobotRequests {
  private readonly list = el("div", {});
  private open = (): void => undefined;
  readonly element = el("section", { class: "card", hidden: true }, el("h3", {}, "On the robot"), this.list, button("Fetch from robot", () => { this.open(); }));

  constructor(private readonly signal: AbortSignal) {}

  async show(incident: Incident): Promise<void> {
    const { robots, requests } = await queryFleet(this.signal);
    const robot = robotOf(incident.point);
    const range = { from: incident.from - SECONDS_BEFORE * SECOND, to: incident.from + SECONDS_AFTER * SECOND };
    this.open = () => { askToFetch([robot], robot, range, () => undefined, this.signal); };
    this.element.hidden = !robots.some((it) => it.robot === robot);
    const own = requests.filter((it) => it.site === robot && rangeOf(it).from <= incident.to && rangeOf(it).to >= range.from);
    patch(this.list, ...own.map((it) => el("div", { role: "status" }, ...describeProgress(it))));
  }
}

/** The frames that snapshots have of an incident, with a slider through their time. */
export class Cameras {
  private readonly slider = el("input", { type: "range", step: "1000", "aria-label": "Time of the frames", oninput: () => void this.load() });
  private readonly frames = el("div", {});
  readonly element = el("section", { class: "cameras", hidden: true }, this.frames, this.slider);
  private panels: Panel[] = [];
  private lifetime: AbortController | undefined;
  private shown = "";

  constructor(private readonly signal: AbortSignal) {}

  async show(incident: Incident, snapshots: Snapshot[]): Promise<void> {
    const arrived = snapshots.filter(({ samples }) => samples > 0);
    const key = JSON.stringify(arrived.map(({ id, samples }) => [id, samples]));
    if (key === this.shown || arrived.length === 0) {
      return;
    }
    const ranges = arrived.map(rangeOf);
    const range = { from: Math.min(...ranges.map(({ from }) => from)), to: Math.max(...ranges.map(({ to }) => to)) };
    const specs = await this.findCameras(arrived, range);
    const time = this.element.hidden ? incident.from + SECOND : Number(this.slider.value);

    this.lifetime?.abort();
    const { signal } = (this.lifetime = childController(this.signal));
    this.panels = specs.map((spec) => new Panel(spec, {}, signal));
    this.frames.replaceChildren(...this.panels.map(({ element }) => element));
    this.element.hidden = specs.length === 0;
    [this.slider.min, this.slider.max, this.slider.value] = [String(Math.floor(range.from)), String(Math.ceil(range.to)), String(time)];
    await this.load();
    // A table that has just been created may not be known yet.
    this.shown = specs.length > 0 ? key : "";
  }

  private async findCameras(snapshots: Snapshot[], range: Range): Promise<PanelSpec[]> {
    const site = snapshots[0]?.site ?? null;
    const ofSite = site === null ? [] : [`starts_with(point, ${literal(`${site}/`)})`];
    const specs: PanelSpec[] = [];
    for (const topic of new Set(snapshots.flatMap(({ topics }) => topics.map((it) => it.topic)))) {
      const table = await findTable(topic);
      const rows = table && hasImages(table) ? await queryRows(`SELECT DISTINCT point ${rowsOf(table, {}, range, ...ofSite)} ORDER BY point`, this.signal) : [];
      specs.push(...rows.map((row): PanelSpec => ({ type: "image", series: [{ table: topic, field: "", tags: { point: String(row["point"]) } }] })));
    }
    return specs.slice(0, MAX_CAMERAS);
  }

  private async load(): Promise<void> {
    const range = { from: Number(this.slider.min), to: Number(this.slider.value) };
    await Promise.all(this.panels.map((panel) => panel.load(range)));
  }
}
