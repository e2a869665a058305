/** Snapshots: charts saved as one HTML file that opens without the server. */

import { request } from "../server.js";
import type { Line } from "./data.js";
import type { Mark } from "./marks.js";
import { download } from "./share.js";
import type { Range, View } from "./view.js";

/** The data embedded in a snapshot. */
export interface Snapshot {
  view: View;
  taken: string;
  /** The lines of each chart. */
  lines: Line[][];
  marks: Mark[];
}

const ID = "snapshot";

/** The embedded data, if this page is a snapshot. */
export function embeddedSnapshot(): Snapshot | undefined {
  const text = document.getElementById(ID)?.textContent;
  return text ? (JSON.parse(text) as Snapshot) : undefined;
}

/** Downloads the dashboard and its current data as one file. */
export async function saveSnapshot(view: View, range: Range, lines: Line[][], marks: Mark[]): Promise<void> {
  const [style, script] = await Promise.all(
    ["page/style.css", "page/app.js"].map(async (path) => (await request(path)).text()),
  );
  const taken = new Date().toISOString();
  const content: Snapshot = { view: { ...view, time: range }, taken, lines, marks };
  // User-supplied names may contain `</script>`.
  const data = JSON.stringify(content).replace(/</g, "\\u003c");
  const code = (script ?? "").replace(/<\/script/gi, "<\\/script");
  const title = [view.title, "Tidewire", taken].filter(Boolean).join(", ").replace(/&/g, "&amp;").replace(/</g, "&lt;");
  const page = [
    `<!doctype html>\n<html lang="en"><head><meta charset="utf-8"><title>${title}</title>`,
    `<meta name="viewport" content="width=device-width, initial-scale=1">`,
    `<style>${style ?? ""}</style></head><body><main id="page"></main>`,
    `<script id="${ID}" type="application/json">${data}</script><script type="module">${code}</script></body></html>\n`,
  ];
  download(`tidewire-${taken.slice(0, 19).replace(/:/g, "")}.html`, page.join(""), "text/html");
}
