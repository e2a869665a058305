/** Places the graph: a box for each site, one below the other, in which samples flow from left to right. */

import { type EdgeLabel, Graph as Dagre, type GraphLabel, layout, type NodeLabel, type Point } from "@dagrejs/dagre";
import { type Edge, edgeId, type Graph, topicTitle } from "./graph.js";

export interface Box extends Point {
  width: number;
  height: number;
}

export interface Layout {
  width: number;
  height: number;
  sites: (Box & { name: string })[];
  /** Of nodes and topics, by id. */
  boxes: Map<string, Box>;
  /** SVG paths by `edgeId`. */
  paths: Map<string, string>;
  /** Where the rate of an edge between sites goes, by `edgeId`. */
  labels: Map<string, Point>;
}

export const MAX_LABEL_LENGTH = 26;
const CHARACTER_WIDTH = 7;
const BOX = { minWidth: 76, padding: 18, height: 34 };
const SITE = { padding: 12, title: 18, gap: 26 };
/** Edges between sites run to the right of them, this far apart. */
const LANE_WIDTH = 14;
const RATE_WIDTH = 70;
/** They are drawn at the right, although they may also write. */
const SINK_KINDS = ["record", "bridge", "view"];
/** A vertex behind all others. An edge to it is a free way out of the site. */
const EXIT = "exit";

interface Site {
  width: number;
  height: number;
  boxes: Map<string, Box>;
  /** The points between which an edge bends, by `edgeId`. */
  routes: Map<string, Point[]>;
}

/** What the layout depends on. */
export const shapeOf = ({ nodes, topics, edges }: Graph): string => JSON.stringify([[...nodes, ...topics].map(({ id, site }) => [id, site]), edges.map(edgeId)]);

function placeSite(graph: Graph, site: string, leaving: Set<string>): Site {
  const dagre = new Dagre<GraphLabel, NodeLabel, EdgeLabel>().setGraph({ rankdir: "LR", nodesep: 8, edgesep: 7, ranksep: 44 });
  const vertices = [...graph.nodes, ...graph.topics].filter((it) => it.site === site);
  for (const { id, name } of vertices) {
    dagre.setNode(id, { width: Math.max(BOX.minWidth, Math.min(MAX_LABEL_LENGTH, topicTitle(name).length) * CHARACTER_WIDTH + BOX.padding), height: BOX.height });
  }
  const sinks = new Set(graph.nodes.filter(({ kind }) => SINK_KINDS.includes(kind)).map(({ id }) => id));
  const edges = graph.edges.filter(({ from, to }) => dagre.hasNode(from) && dagre.hasNode(to));
  for (const { from, to } of edges) {
    const [v, w] = sinks.has(from) || dagre.hasEdge(to, from) ? [to, from] : [from, to];
    dagre.setEdge(v, w, { weight: sinks.has(w) ? 1 : 3 });
  }
  const exits = vertices.filter(({ id }) => leaving.has(id)).map(({ id }) => ({ from: id, to: EXIT }));
  if (exits.length > 0) {
    const last = new Set([...dagre.sinks(), ...exits.map(({ from }) => from)]);
    dagre.setNode(EXIT, { width: 0, height: 0 });
    last.forEach((id) => dagre.setEdge(id, EXIT, { weight: 1 }));
  }
  layout(dagre);

  // The boxes of a column get the same width.
  const columns = new Map<number, number>();
  const placed = dagre.nodes().map((id) => ({ x: 0, y: 0, ...dagre.node(id), id }));
  placed.forEach(({ x, width }) => columns.set(x, Math.max(width, columns.get(x) ?? 0)));
  const boxes = new Map(placed.map(({ id, x, y, height }) => [id, { x: x - (columns.get(x) ?? 0) / 2, y: y - height / 2, width: columns.get(x) ?? 0, height }]));
  const route = ({ from, to }: Edge): Point[] => {
    const [source, target] = [boxes.get(from), boxes.get(to)];
    if (!source || !target) {
      return [];
    }
    const [left, right] = source.x < target.x ? [source, target] : [target, source];
    const between = ((dagre.edge(from, to) as EdgeLabel | undefined) ?? dagre.edge(to, from)).points?.slice(1, -1) ?? [];
    // It crosses other columns in a straight line.
    const crossings = between.sort((a, b) => a.x - b.x).flatMap(({ x, y }) => (columns.has(x) ? [-1, 1].map((side) => ({ x: x + (side * (columns.get(x) ?? 0)) / 2, y })) : []));
    const points = [{ x: left.x + left.width, y: left.y + left.height / 2 }, ...crossings, { x: right.x, y: right.y + right.height / 2 }];
    return left === source ? points : points.reverse();
  };
  const routes = new Map([...edges.map((it) => [edgeId(it), route(it)] as const), ...exits.map((it) => [edgeId(it), route(it).slice(0, -1)] as const)]);
  boxes.delete(EXIT);
  const corners = [...[...boxes.values()].map(({ x, y, width, height }) => ({ x: x + width, y: y + height })), ...[...routes.values()].flat()];
  return { width: Math.max(...corners.map(({ x }) => x)), height: Math.max(...corners.map(({ y }) => y)), boxes, routes };
}

/** Curves that are level at each point. */
function curves(points: Point[]): string {
  return points.map(({ x, y }, at) => {
    const last = points[at - 1];
    return last ? `C${[(last.x + x) / 2, last.y, (last.x + x) / 2, y, x, y].join(" ")}` : [x, y].join(" ");
  }).join("");
}

export function layOut(graph: Graph): Layout {
  const siteOf = new Map([...graph.nodes, ...graph.topics].map(({ id, site }) => [id, site]));
  const links = graph.edges.filter(({ from, to }) => siteOf.get(from) !== siteOf.get(to));
  const leaving = new Set(links.flatMap(({ from, to }) => [from, to]));
  // The server's own site comes first. Only its topics have types.
  const names = [...new Set([...graph.topics.filter(({ type }) => type !== "").map(({ site }) => site), ...[...siteOf.values()].sort()])];
  const placed = names.map((name) => ({ name, ...placeSite(graph, name, leaving) }));
  const width = Math.max(0, ...placed.map((it) => it.width)) + 2 * SITE.padding;
  const all: Layout = { width, height: 0, sites: [], boxes: new Map(), paths: new Map(), labels: new Map() };
  const routes = new Map<string, Point[]>();
  for (const site of placed) {
    const y = all.sites.length > 0 ? all.height + SITE.gap : 0;
    const top = SITE.padding + (site.name ? SITE.title : 0);
    const moved = <P extends Point>(point: P): P => ({ ...point, x: point.x + SITE.padding, y: point.y + y + top });
    site.boxes.forEach((box, id) => all.boxes.set(id, moved(box)));
    site.routes.forEach((points, id) => routes.set(id, points.map(moved)));
    all.sites.push({ name: site.name, x: 0, y, width, height: top + site.height + SITE.padding });
    all.height = y + top + site.height + SITE.padding;
  }
  routes.forEach((points, id) => all.paths.set(id, `M${curves(points)}`));

  // Both directions between two bridges share a lane, and have their rates side by side.
  const pairs = [...Map.groupBy(links, ({ from, to }) => JSON.stringify([from, to].sort())).values()];
  const labelEnds = new Map<number, number>();
  pairs.forEach((pair, lane) => {
    const x = width + (lane + 1) * LANE_WIDTH;
    all.width = x + 2;
    for (const link of pair) {
      const [out = [], back = []] = [link.from, link.to].map((from) => routes.get(edgeId({ from, to: EXIT })));
      const [start, end] = [out.at(-1)?.y ?? 0, back.at(-1)?.y ?? 0];
      const bend = Math.sign(end - start) * LANE_WIDTH;
      const corner = `H${String(x - LANE_WIDTH)}Q${[x, start, x, start + bend].join(" ")}V${String(end - bend)}Q${[x, end, x - LANE_WIDTH, end].join(" ")}`;
      all.paths.set(edgeId(link), `M${curves(out)}${corner}L${curves(back.toReversed())}`);
      const source = all.sites[names.indexOf(siteOf.get(link.from) ?? "")] ?? { y: 0, height: 0 };
      const y = end > start ? source.y + source.height + SITE.gap / 2 : source.y - SITE.gap / 2;
      const right = labelEnds.get(y) ?? width;
      all.labels.set(edgeId(link), { x: right, y });
      labelEnds.set(y, right - RATE_WIDTH - Math.min(MAX_LABEL_LENGTH, siteOf.get(link.to)?.length ?? 0) * CHARACTER_WIDTH);
    }
  });
  return all;
}
