/** Draws the graph as SVG. */

import { svg } from "../../base/dom.js";
import { tableUrl } from "../../view/url.js";
import { type Counters, formatRate } from "../counters.js";
import { type Edge, edgeId, type Graph, topicTitle } from "./graph.js";
import { type Box, type Layout, MAX_LABEL_LENGTH } from "./layout.js";

/** A smaller picture would be unreadable, so it scrolls instead. */
const MIN_SCALE = 0.75;
/** Later ones are drawn on top. */
const EDGE_STATES = ["idle", "flowing", "mismatch"] as const;

/** The end of a name tells it from its siblings. */
const shorten = (name: string): string => (name.length > MAX_LABEL_LENGTH ? `…${name.slice(1 - MAX_LABEL_LENGTH)}` : name);
const numbers = (values: object): Record<string, string> => Object.fromEntries(Object.entries(values).map(([key, value]) => [key, String(value)]));
const classes = (...names: (string | false)[]): string => names.filter(Boolean).join(" ");

function labelledBox({ x, y, width, height }: Box, radius: number, name: string, detail: string, tooltip: string): SVGElement[] {
  return [
    svg("title", {}, tooltip),
    svg("rect", numbers({ x, y, width, height, rx: radius })),
    svg("text", { class: "name", ...numbers({ x: x + width / 2, y: y + (detail ? 14.5 : 21) }) }, shorten(name)),
    svg("text", { class: "detail", ...numbers({ x: x + width / 2, y: y + 27.5 }) }, detail),
  ];
}

/** `focus` is the id of a node or topic whose edges stand out. */
export function drawGraph(graph: Graph, layout: Layout, counters: Counters, focus: string | undefined): SVGElement {
  const vertices = new Map([...graph.nodes, ...graph.topics].map((it) => [it.id, it]));
  const nameOf = (id: string): string => topicTitle(vertices.get(id)?.name ?? "");
  const mismatched = new Set(graph.mismatches.flatMap(({ topic, writer, reader }) => [topic, edgeId({ from: writer, to: topic }), edgeId({ from: topic, to: reader })]));
  const isNear = ({ from, to }: Edge): boolean => from === focus || to === focus;
  const near = new Set([focus, ...graph.edges.filter(isNear).flatMap(({ from, to }) => [from, to])]);
  const dimmed = (id: string): string | false => focus !== undefined && !near.has(id) && "dimmed";
  const boxOf = (id: string): Box => layout.boxes.get(id) ?? { x: 0, y: 0, width: 0, height: 0 };

  const sites = layout.sites.filter(({ name }) => name !== "").map(({ name, ...box }) =>
    svg("g", { class: "site" }, svg("rect", numbers({ ...box, rx: 8 })), svg("text", numbers({ x: box.x + 12, y: box.y + 19 }), name)),
  );
  // Few readers count their samples, so their topics' rates stand in.
  const isFlowing = (edge: Edge): boolean => Boolean(counters.rate(edgeId(edge)) ?? counters.rate(edge.from) ?? counters.rate(edge.to));
  const byState = Map.groupBy(graph.edges, (it) => (mismatched.has(edgeId(it)) ? "mismatch" : isFlowing(it) ? "flowing" : "idle"));
  const edges = EDGE_STATES.flatMap((state) => (byState.get(state) ?? []).map((edge) => {
    const id = edgeId(edge);
    const rate = counters.rate(id);
    const label = layout.labels.get(id);
    return svg(
      "g",
      { class: classes("edge", state, focus !== undefined && (isNear(edge) ? "near" : "dimmed")) },
      svg("title", {}, `${nameOf(edge.from)} to ${nameOf(edge.to)} ${formatRate(rate)}`),
      svg("path", { d: layout.paths.get(id) ?? "", "marker-end": `url(#arrow-${state})` }),
      ...(label ? [svg("text", numbers(label), `to ${shorten(vertices.get(edge.to)?.site ?? "")} ${formatRate(rate)}`)] : []),
    );
  }));
  const nodes = graph.nodes.map(({ id, name, kind, state }) =>
    svg("g", { class: classes("node", state, dimmed(id)), "data-id": id }, ...labelledBox(boxOf(id), 5, name, state === "running" ? kind : state, name)),
  );
  const topics = graph.topics.map(({ id, name, type, samples }) => {
    const policies = [...new Set(graph.mismatches.filter(({ topic }) => topic === id).map(({ policy }) => policy))];
    const detail = policies[0] ?? formatRate(counters.rate(id));
    const content = labelledBox(boxOf(id), 17, topicTitle(name), detail, [topicTitle(name), type, ...policies].join("\n").trim());
    const attributes = { class: classes("topic", mismatched.has(id) && "mismatch", dimmed(id)), "data-id": id };
    // The topics of other sites have no type.
    const isRecorded = type !== "" && samples !== undefined;
    return isRecorded ? svg("a", { ...attributes, href: tableUrl(name), "aria-label": `${topicTitle(name)} ${detail}` }, ...content) : svg("g", attributes, ...content);
  });
  const arrows = EDGE_STATES.map((state) =>
    svg("marker", { id: `arrow-${state}`, class: state, viewBox: "0 0 8 8", refX: "8", refY: "4", markerWidth: "7", markerHeight: "7", markerUnits: "userSpaceOnUse", orient: "auto" }, svg("path", { d: "M0 0L8 4L0 8z" })),
  );
  const [width, height] = [layout.width + 2, layout.height + 2];
  const style = `min-width: ${String(width * MIN_SCALE)}px; max-width: ${String(width)}px`;
  return svg("svg", { viewBox: [-1, -1, width, height].join(" "), style }, svg("defs", {}, ...arrows), ...sites, ...edges, ...nodes, ...topics);
}
