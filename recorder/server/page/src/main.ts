/** The dashboard's entry point: routes by URL fragment. */

import { alertsPage } from "./alerts/page.js";
import { el } from "./base/dom.js";
import { getJson, type RequestError, serverEvents, token } from "./base/server.js";
import { themeList } from "./base/theme.js";
import { currentZone, LOCAL_ZONE, setZone, zoneEvents } from "./base/time.js";
import { setRecordingName, setTitle } from "./base/title.js";
import { embeddedSnapshot, showSnapshot } from "./board/snapshot.js";
import { forgetTables } from "./data/schema.js";
import { explorePage } from "./explore/page.js";
import { openMatch, searchBox } from "./explore/search.js";
import { fleetPage } from "./fleet/page.js";
import { incidentsPage } from "./incidents/page.js";
import { overviewPage } from "./overview/page.js";
import { queryPage } from "./query/page.js";
import { serverPage } from "./server/page.js";
import { shortLinkPage } from "./view/links.js";

/** Each shows itself in `root` until `signal` aborts. The keys are part of users' links. */
const PAGES = new Map<string, (root: HTMLElement, parameters: URLSearchParams, signal: AbortSignal) => void>([
  ["now", overviewPage],
  ["look", explorePage],
  ["incidents", incidentsPage],
  ["fleet", fleetPage],
  ["alerts", alertsPage],
  ["ask", queryPage],
  ["server", serverPage],
  ["go", shortLinkPage],
]);
const ZONE_STORAGE_KEY = "tidewire-zone";

const root = document.querySelector<HTMLElement>("#page") ?? document.body;
const connectionStatus = document.querySelector<HTMLElement>("#link");
let currentPage = new AbortController();

/** Fetches the name of the recording, which may require a token. */
async function loadRecordingName(): Promise<void> {
  const { recording = "" } = await getJson<{ recording?: string }>("health");
  document.querySelector("#recording")?.replaceChildren(recording);
  setRecordingName(recording);
}

function currentRoute(): [string, URLSearchParams] {
  const [name = "", parameters = ""] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  return [PAGES.has(name) ? name : "now", new URLSearchParams(parameters)];
}

function route(): void {
  const [name, parameters] = currentRoute();
  currentPage.abort();
  currentPage = new AbortController();
  for (const entry of document.querySelectorAll("nav a")) {
    entry.setAttribute("aria-current", entry.getAttribute("href") === `#/${name}` ? "page" : "false");
  }
  setTitle(document.querySelector("nav [aria-current=page]")?.textContent ?? "");
  setZone(parameters.get("zone") ?? localStorage.getItem(ZONE_STORAGE_KEY) ?? LOCAL_ZONE);
  PAGES.get(name)?.(root, parameters, currentPage.signal);
}

/** The choice of time zone. The browser remembers it, and a link or board may name another. */
function zoneList(): HTMLElement {
  const list = el("select", { "aria-label": "Time zone", title: "Time zone" });
  const option = (zone: string): HTMLElement => el("option", { value: zone }, zone === LOCAL_ZONE ? "Browser time" : zone);
  zoneEvents.addEventListener("change", () => {
    const zone = currentZone();
    if (list.value !== zone) {
      list.replaceChildren(...[...new Set([LOCAL_ZONE, "UTC", zone, ...Intl.supportedValuesOf("timeZone")])].map(option));
      list.value = zone;
    }
  });
  list.addEventListener("change", () => {
    const [name, parameters] = currentRoute();
    localStorage.setItem(ZONE_STORAGE_KEY, list.value);
    parameters.set("zone", list.value);
    history.replaceState(null, "", `#/${name}?${parameters.toString()}`);
    route();
  });
  return list;
}

function headerSearch(): HTMLElement {
  const box = searchBox("Search tables, fields and tags", openMatch, new AbortController().signal);
  addEventListener("keydown", (event) => {
    const [target] = event.composedPath();
    const isTyping = target instanceof HTMLElement && (target.isContentEditable || target.matches("input, textarea, select"));
    if (event.key === "/" && !isTyping) {
      event.preventDefault();
      box.querySelector("input")?.focus();
    }
  });
  return box;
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
    forgetTables();
    route();
    void loadRecordingName().catch(() => undefined);
  };
  // The current token may still be enough for the rest of the page.
  const isForbidden = error.status === 403;
  const form = el(
    "form",
    { class: "enter card", onsubmit: submit },
    ...(token.get() || isForbidden ? [el("p", { role: "alert", class: "problem" }, error.message)] : []),
    el("p", {}, "This server requires a token. Its administrator can create one: ", el("code", {}, `tidewire token add NAME -d FOLDER ${isForbidden ? "--admin" : "--read"}`)),
    el("label", {}, "Token ", input),
    el("button", {}, "Continue"),
  );
  if (isForbidden) {
    root.prepend(form);
    input.focus();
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
  document.querySelector("header")?.append(headerSearch(), zoneList(), themeList());
  addEventListener("hashchange", route);
  route();
  void loadRecordingName().catch(() => undefined);
}
