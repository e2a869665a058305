/** Short links, which the server keeps with the recording. */

import { el } from "../base/dom.js";
import { errorMessage, getJson, request } from "../base/server.js";

const PATH = "api/v1/links";
/** The punctuation of JSON is half of a view's URL, and means the same without its escapes. */
const NEEDLESS_ESCAPES = /%(22|2C|2F|3A|5B|5D|7B|7D)/g;

/** A short URL of the page as it is now. */
export async function shortLink(signal: AbortSignal): Promise<string> {
  const fragment = location.hash.replace(NEEDLESS_ESCAPES, decodeURIComponent);
  const response = await request(PATH, JSON.stringify({ fragment }), signal);
  const { id } = (await response.json()) as { id: string };
  return new URL(`#/go?id=${id}`, location.href).href;
}

/** Goes on to where a short link leads. Back skips the short link. */
export function shortLinkPage(root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal): void {
  root.replaceChildren(el("p", { class: "quiet" }, "Loading …"));
  resolve(parameters.get("id"), signal).then((url) => { location.replace(url); }, (error: unknown) => {
    if (!signal.aborted) {
      root.replaceChildren(el("p", { role: "alert", class: "problem" }, errorMessage(error)), el("a", { href: "#/look" }, "All boards, topics and tables"));
    }
  });
}

async function resolve(id: string | null, signal: AbortSignal): Promise<URL> {
  if (!id) {
    throw new Error("This short link has no id: check that it was copied whole");
  }
  const url = new URL(location.href);
  url.hash = (await getJson<{ fragment: string }>(PATH, { id }, signal)).fragment;
  return url;
}
