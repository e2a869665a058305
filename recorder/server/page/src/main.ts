/** The dashboard's entry point: routes by URL fragment. */

import { chartsPage } from "./charts/page.js";
import { showSnapshot } from "./charts/snapshot-page.js";
import { embeddedSnapshot } from "./charts/snapshot.js";
import { el } from "./dom.js";
import { queryPage } from "./query/page.js";
import { request, type RequestError, serverEvents, token } from "./server.js";
import { statusPage } from "./status/page.js";

const PAGES: Record<string, (root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal) => void> = { now: statusPage, look: chartsPage, ask: queryPage };

const root = document.querySelector<HTMLElement>("#page") ?? document.body;
const connectionStatus = document.querySelector<HTMLElement>("#link");
let currentPage = new AbortController();
let heading = "";
/** The name of the server's recording. */
let recording = "";

function updateTitle(): void {
  document.title = [heading, recording, "Tidewire"].filter(Boolean).join(" · ");
}

/** Fetches the name of the recording, which may require a token. */
async function loadRecordingName(): Promise<void> {
  const response = await request("health");
  recording = ((await response.json()) as { recording?: string }).recording ?? "";
  document.querySelector("h1")?.replaceChildren("Tidewire", ...(recording ? [" ", el("span", { class: "quiet" }, recording)] : []));
  updateTitle();
}

function route(): void {
  const [name = "", parameters = ""] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  const page = PAGES[name] ?? statusPage;
  currentPage.abort();
  currentPage = new AbortController();
  for (const entry of document.querySelectorAll("nav a")) {
    const isCurrent = entry.getAttribute("href") === `#/${PAGES[name] ? name : "now"}`;
    entry.setAttribute("aria-current", isCurrent ? "page" : "false");
  }
  const all = new URLSearchParams(parameters);
  heading = all.get("title") ?? document.querySelector("nav [aria-current=page]")?.textContent ?? "";
  updateTitle();
  page(root, all, currentPage.signal);
}

/** Prompts for a token after a 401, or for one with more permissions after a 403. */
function promptForToken(error: RequestError): void {
  if (root.querySelector(".enter")) {
    return;
  }
  const input = el("input", { type: "password", required: true, autocomplete: "current-password" });
  const submit = (event: Event): void => {
    event.preventDefault();
    token.set(input.value.trim());
    route();
    void loadRecordingName().catch(() => undefined);
  };
  // The current token may still be enough for the rest of the page.
  const isForbidden = error.status === 403;
  const form = el(
    "form",
    { class: "enter", onsubmit: submit },
    ...(token.get() || isForbidden ? [el("p", { role: "alert", class: "problem" }, error.message)] : []),
    el("p", {}, "This server requires a token. Its administrator can create one: ", el("code", {}, "tidewire token add NAME -d FOLDER --read")),
    el("label", {}, "Token ", input),
    el("button", {}, "Continue"),
  );
  if (isForbidden) {
    root.prepend(form);
  } else {
    currentPage.abort();
    root.replaceChildren(form);
    input.focus();
  }
}

serverEvents.addEventListener("token", (event) => { promptForToken((event as CustomEvent<RequestError>).detail); });
serverEvents.addEventListener("away", () => { connectionStatus?.replaceChildren("The server is unreachable. Reconnecting …"); });
serverEvents.addEventListener("there", () => { connectionStatus?.replaceChildren(); });
const embedded = embeddedSnapshot();
if (embedded) {
  showSnapshot(root, embedded);
} else {
  addEventListener("hashchange", route);
  route();
  void loadRecordingName().catch(() => undefined);
}
