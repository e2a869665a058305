/** Snapshots: a board with its data as one HTML file that opens without the server. */

import { button, download, el } from "../base/dom.js";
import { request } from "../base/server.js";
import { currentZone, formatRange, formatTime, type Range, setZone } from "../base/time.js";
import type { Annotation } from "../data/annotations.js";
import type { Mark } from "../data/marks.js";
import type { PanelData } from "../panels/kind.js";
import { Panel } from "../panels/panel.js";
import { type PanelSpec, type View, withVariables } from "../view/view.js";
import { Grid, placeOf } from "./grid.js";

/** The data embedded in a snapshot. */
export interface Snapshot {
  title: string;
  range: Range;
  zone: string;
  taken: string;
  panels: { spec: PanelSpec; data?: PanelData | undefined }[];
  marks: Mark[];
  annotations: Annotation[];
}

const ID = "snapshot";

/** The embedded data, if this page is a snapshot. */
export function embeddedSnapshot(): Snapshot | undefined {
  const text = document.getElementById(ID)?.textContent;
  return text ? (JSON.parse(text) as Snapshot) : undefined;
}

/** Downloads the dashboard and the data of each panel as one file. */
export async function saveSnapshot(view: View, range: Range, data: (PanelData | undefined)[], { marks, annotations }: Pick<Snapshot, "marks" | "annotations">): Promise<void> {
  const [style = "", script = ""] = await Promise.all(["page/style.css", "page/app.js"].map(async (path) => (await request(path)).text()));
  const taken = new Date().toISOString();
  const content: Snapshot = {
    title: view.title,
    range,
    annotations,
    zone: currentZone(),
    taken,
    panels: view.panels.map((spec, at) => ({ spec: withVariables(spec, view.variables), data: data[at] })),
    marks: marks.map((mark) => ({ ...mark, url: "" })),
  };
  // User-supplied names may contain `</script>`.
  const json = JSON.stringify(content).replace(/</g, "\\u003c");
  const code = script.replace(/<\/script/gi, "<\\/script").replace(/<!--/g, "\\x3c!--");
  const title = [view.title, "Tidewire", taken].filter(Boolean).join(", ").replace(/&/g, "&amp;").replace(/</g, "&lt;");
  const page = [
    `<!doctype html>\n<html lang="en"><head><meta charset="utf-8"><title>${title}</title>`,
    `<meta name="viewport" content="width=device-width, initial-scale=1">`,
    `<style>${style}</style></head><body><main id="page"></main>`,
    `<script id="${ID}" type="application/json">${json}</script><script type="module">${code}</script></body></html>\n`,
  ];
  download(`tidewire-${taken.slice(0, 19).replace(/:/g, "")}.html`, page.join(""), "text/html");
}

export function showSnapshot(root: HTMLElement, snapshot: Snapshot): void {
  const { signal } = new AbortController();
  setZone(snapshot.zone);
  const zoom = (range: Range): void => { panels.forEach((panel, at) => { panel.show(snapshot.panels[at]?.data, range); }); };
  const panels = snapshot.panels.map(({ spec }) => new Panel(spec, { zoom }, signal));
  const element = el("div", {});
  const when = el("span", { class: "quiet" }, `${formatRange(snapshot.range)}, taken ${formatTime(Date.parse(snapshot.taken) * 1000)}`);
  root.replaceChildren(el("div", { class: "toolbar" }, el("h1", {}, snapshot.title || "Tidewire"), when, button("Reset zoom", () => { zoom(snapshot.range); })), element);
  const grid = new Grid(element, undefined, signal);
  grid.batch(() => { panels.forEach((panel) => grid.add(panel.element, placeOf(panel.spec, panels.length === 1))); });
  panels.forEach((panel) => {
    panel.setAnnotations(snapshot.annotations);
    panel.setMarks(snapshot.marks);
  });
  zoom(snapshot.range);
}
