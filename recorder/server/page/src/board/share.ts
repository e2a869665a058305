/** The share menu: a link, a board file, a standalone HTML file, or Rerun. */

import { button, download, el } from "../base/dom.js";
import { request, token } from "../base/server.js";
import { boardName, yaml } from "../view/boards.js";
import { currentRange, type View } from "../view/view.js";

/** `view` gives the view as it is now. `snapshot` saves what is shown as one page. */
export function shareMenu(view: () => View, snapshot: () => void, signal: AbortSignal): HTMLElement {
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(location.href);
      link.textContent = "Link copied";
    } catch {
      // The clipboard API needs HTTPS or localhost.
      const text = el("input", { value: location.href, readonly: true, "aria-label": "Link" });
      link.replaceChildren(text);
      text.select();
    }
  };
  const link = el("div", {});
  const rerun = el("a", { href: "rerun/", target: "_blank", hidden: true }, "Open in Rerun");
  const updateRerunLink = (): void => {
    const { from, to } = currentRange(view().time);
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
  const saveFile = (): void => { download(`${view().board ?? boardName(view().title)}.yaml`, yaml(view()), "application/yaml"); };
  const ontoggle = (): void => {
    link.replaceChildren(button("Copy link", () => void copy()));
    // Not every server includes the Rerun viewer.
    if (menu.open && rerun.hidden) {
      request("rerun/sw.js", undefined, signal).then(() => { rerun.hidden = false; }, () => undefined);
    }
  };
  const items = el("div", {}, link, button("Download as a page", snapshot), button("Download as a board file", saveFile), rerun);
  const menu = el("details", { class: "menu", ontoggle }, el("summary", {}, "Share"), items);
  document.addEventListener("pointerdown", ({ target }) => { menu.open &&= target instanceof Node && menu.contains(target); }, { signal });
  document.addEventListener("keydown", ({ key }) => { menu.open &&= key !== "Escape"; }, { signal });
  return menu;
}
