/** A panel as a PNG file. The browser lays out a copy of it inside an SVG image, so every type of panel looks as on the page. */

import { el, svg } from "../base/dom.js";
import { shownTheme } from "../base/theme.js";

const CAPTION_PIXELS = 24;
/** The picture grows by up to so much for the rows of a legend or table that are scrolled out of view. */
const MAX_EXTRA_PIXELS = 2000;
/** XML cannot hold these characters, but a tag's value can. */
const INVALID_IN_XML = /[^\t\n\r\x20-\uFFFD]/g;

export async function panelPicture(panel: HTMLElement, caption: string): Promise<Blob> {
  const scrolled = [...panel.querySelectorAll(".legend, .key, .scroll")].map((it) => it.scrollHeight - it.clientHeight);
  const width = panel.offsetWidth;
  const height = panel.offsetHeight + CAPTION_PIXELS + Math.min(MAX_EXTRA_PIXELS, Math.max(0, ...scrolled));
  const copy = stillCopy(panel);
  copy.append(el("small", { style: `height: ${String(CAPTION_PIXELS)}px` }, caption));
  const image = new Image();
  image.src = `data:image/svg+xml,${encodeURIComponent(svgDocument(copy, width, height))}`;
  await image.decode();
  const canvas = new OffscreenCanvas(Math.round(width * devicePixelRatio), Math.round(height * devicePixelRatio));
  canvas.getContext("2d")?.drawImage(image, 0, 0, canvas.width, canvas.height);
  return canvas.convertToBlob({ type: "image/png" });
}

/** A cloned canvas is blank, so each becomes an image. */
function stillCopy(panel: HTMLElement): HTMLElement {
  const copy = panel.cloneNode(true) as HTMLElement;
  const blanks = copy.querySelectorAll("canvas");
  panel.querySelectorAll("canvas").forEach((canvas, at) => {
    blanks[at]?.replaceWith(el("img", { src: canvas.toDataURL(), width: String(canvas.clientWidth), height: String(canvas.clientHeight) }));
  });
  return copy;
}

function svgDocument(content: HTMLElement, width: number, height: number): string {
  const size = { width: String(width), height: String(height) };
  const rules = [...document.styleSheets].flatMap((sheet) => [...sheet.cssRules].map((rule) => rule.cssText));
  const body = el("body", { class: "picture", style: `height: ${size.height}px` }, content);
  const root = svg("svg", { ...size, "data-theme": shownTheme() }, svg("style", {}, rules.join("\n")), svg("foreignObject", size, body));
  return new XMLSerializer().serializeToString(root).replace(INVALID_IN_XML, "").toWellFormed();
}
