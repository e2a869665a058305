/** The nodes of the launch file, by site. */

import { el, short, table } from "../dom.js";
import { local } from "../look/times.js";
import type { Figure, Figures } from "./figures.js";

const title = ({ labels }: Figure): string => [labels["site"], labels["node"]].filter(Boolean).join("/");

/** Names that each machine has for itself. */
const HERE = /^(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])$/;

/** Where the page of a node is, seen from this browser, if it is another than this one. */
function page(now: Figures, node: Figure): string | undefined {
  const found = now.of("node_page").find((it) => title(it) === title(node))?.labels["page"];
  if (found === undefined) {
    return undefined;
  }
  const url = new URL(found);
  if (HERE.test(url.hostname) && !HERE.test(location.hostname)) {
    url.hostname = location.hostname;
  }
  const isSameHost = url.hostname === location.hostname || HERE.test(url.hostname);
  return isSameHost && url.port === location.port ? undefined : url.href;
}

/** In the order in which they are shown. */
const STATES = ["down", "works", "ended"];

function state(now: Figures, node: Figure): string {
  return now.get("node_ended", node.labels) === 1 ? "ended" : node.value === 0 ? "down" : "works";
}

/** What is wrong with them. */
export function broken(now: Figures): string[] {
  return now.of("node_up").filter((node) => state(now, node) === "down").map((node) => `${title(node)} does not work`);
}

/** A table; nothing where no launcher tells of nodes. */
export function nodes(now: Figures, before: Figures | undefined): HTMLElement[] {
  const all = now.of("node_up").map((node) => ({ node, is: state(now, node) }));
  if (all.length === 0) {
    return [];
  }
  all.sort((a, b) => STATES.indexOf(a.is) - STATES.indexOf(b.is) || title(a.node).localeCompare(title(b.node)));
  const rows = all.map(({ node, is }) => {
    const { labels } = node;
    const href = page(now, node);
    const name = labels["node"] ?? "";
    const share = now.of("node_share").find((it) => title(it) === title(node))?.labels ?? {};
    return [
      labels["site"] ?? "",
      href === undefined ? name : el("a", { href }, `${name}: its page`),
      labels["kind"] ?? "program",
      is === "down" ? el("strong", { class: "bad" }, is) : is,
      `${short(now.rate(before, "node_samples_total", labels))}/s`,
      short(now.get("node_restarts_total", labels) ?? 0),
      share["host"] ?? "",
      share["class"] ?? "",
      share["priority"] ?? "",
      (now.get("node_processors", labels) ?? 0).toFixed(2),
      short(now.get("node_memory_held_bytes", labels) ?? 0, "B"),
    ];
  });
  const head = ["site", "node", "kind", "state", "samples", "came back", "host", "class", "priority", "processors", "memory"];
  return [
    el("h2", {}, "Sites and nodes"),
    el("div", { class: "wide" }, table("Nodes of the launch file", head, rows)),
    ...steps(now),
  ];
}

/** What the resource manager has changed, the newest first. */
function steps(now: Figures): HTMLElement[] {
  const head = ["node", "setting", "before", "after", "reason"];
  const rows = now.of("node_step_seconds")
    .sort((a, b) => b.value - a.value)
    .map(({ labels, value }) => [local(value * 1000).slice(11), ...head.map((name) => labels[name] ?? "")]);
  return rows.length === 0 ? [] : [
    el("h2", {}, "Resources"),
    el("div", { class: "wide" }, table("The last steps of the resource manager", ["time", ...head], rows)),
  ];
}
