/** The share menu: a link, a short link, a board file, a standalone HTML file, or Rerun. */

import { button, download, el } from "../base/dom.js";
import { withMenu } from "../base/menu.js";
import { errorMessage, request, token } from "../base/server.js";
import type { Range } from "../base/time.js";
import { boardName, yaml } from "../view/boards.js";
import { shortLink } from "../view/links.js";
import { timeToSave, type View } from "../view/view.js";

/** `view` and `range` give what is shown now. `snapshot` saves that as one page. */
export function shareMenu(view: () => View, range: () => Range, snapshot: () => void, signal: AbortSignal): HTMLElement {
  const rerun = el("a", { href: "rerun/", target: "_blank", hidden: true }, "Open in Rerun");
  const updateRerunLink = (): void => {
    const { from, to } = range();
    const data = new URL("api/v1/recording.rrd", document.baseURI);
    data.search = new URLSearchParams({ from: `${String(Math.floor(from))}000`, to: `${String(Math.ceil(to))}000` }).toString();
    rerun.href = `rerun/?${new URLSearchParams({ url: data.href }).toString()}`;
    if (token.get()) {
      document.cookie = `tidewire_token=${encodeURIComponent(token.get())}; path=${data.pathname}; SameSite=Strict; Max-Age=600`;
    }
  };
  // Compute the time range at the click.
  for (const event of ["click", "auxclick", "contextmenu"]) {
    rerun.addEventListener(event, updateRerunLink);
  }
  return withMenu(button("Share", () => undefined), () => {
    // Not every server includes the Rerun viewer.
    if (rerun.hidden) {
      request("rerun/sw.js", undefined, signal).then(() => { rerun.hidden = false; }, () => undefined);
    }
    return [
      copyItem("Copy link", () => Promise.resolve(location.href)),
      copyItem("Copy short link", () => shortLink(signal)),
      button("Download as a page", snapshot),
      button("Download as a board file", () => { downloadBoard(view()); }),
      rerun,
    ];
  });
}

function downloadBoard(view: View): void {
  download(`${view.board ?? boardName(view.title)}.yaml`, yaml({ ...view, time: timeToSave(view) }), "application/yaml");
}

function copyItem(label: string, link: () => Promise<string>): HTMLElement {
  const fail = (error: unknown): void => { item.replaceChildren(el("p", { role: "status", class: "problem" }, errorMessage(error) || "The server is unreachable")); };
  const item: HTMLElement = el("div", {}, button(label, () => void link().then((url) => copy(url, item), fail)));
  return item;
}

async function copy(url: string, item: HTMLElement): Promise<void> {
  try {
    await navigator.clipboard.writeText(url);
    item.replaceChildren(el("p", { role: "status" }, "Link copied"));
  } catch {
    // The clipboard API needs HTTPS or localhost.
    const text = el("input", { value: url, readonly: true, "aria-label": "Link" });
    item.replaceChildren(text);
    text.select();
  }
}
