/** The share menu: a link, a board, a standalone HTML file, or Rerun. */

import { el } from "../dom.js";
import { request, token } from "../server.js";
import { yaml } from "./board.js";
import { currentRange, type View } from "./view.js";

/** Makes the browser download a file. */
export function download(name: string, content: BlobPart, type: string): void {
  const address = URL.createObjectURL(new Blob([content], { type }));
  el("a", { href: address, download: name }).click();
  setTimeout(() => {
    URL.revokeObjectURL(address);
  }, 60_000);
}

/** `snapshot` saves what is shown as one page. */
export function shareMenu(view: View, snapshot: () => void, signal: AbortSignal): HTMLElement {
  const button = (text: string, click: (event: Event) => void): HTMLElement => el("button", { type: "button", onclick: click }, text);
  const copy = async (event: Event): Promise<void> => {
    const pressed = event.target as HTMLElement;
    try {
      await navigator.clipboard.writeText(location.href);
      pressed.textContent = "Link copied";
    } catch {
      // The clipboard API needs HTTPS or localhost.
      const link = el("input", { value: location.href, readonly: true, "aria-label": "Link" });
      pressed.replaceWith(link);
      link.select();
    }
  };
  const title = el("input", { value: view.title, placeholder: "Name", "aria-label": "Name of the board" });
  const board = (): void => {
    const name = title.value.trim() || "Board";
    download(`${name.replace(/[^\p{L}\p{N}]+/gu, "-").toLowerCase()}.yaml`, yaml({ ...view, title: name }), "application/yaml");
  };
  const rerun = el("a", { class: "button", href: "rerun/", target: "_blank", hidden: true }, "Open in Rerun");
  const updateRerunLink = (): void => {
    const { from, to } = currentRange(view.time);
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
  // Not every server includes the Rerun viewer.
  void request("rerun/sw.js", undefined, signal).then(() => { rerun.hidden = false; }, () => undefined);
  return el(
    "details",
    { class: "share" },
    el("summary", {}, "Share"),
    el(
      "div",
      { class: "controls" },
      button("Copy link", (event) => void copy(event)),
      button("Save as a page", snapshot),
      el("span", {}, title, " ", button("Save as a board", board)),
      rerun,
    ),
  );
}
