/** The graph of nodes and topics, as `/api/v1/graph` has it, and the part of it that is drawn. */

export interface GraphNode {
  id: string;
  name: string;
  site: string;
  kind: string;
  state: "running" | "down" | "exited";
}

export interface Topic {
  id: string;
  name: string;
  site: string;
  type: string;
  samples?: number;
}

/** From a writer to its topic, from a topic to its reader, or between two bridges. */
export interface Edge {
  from: string;
  to: string;
  samples?: number;
}

export interface Mismatch {
  topic: string;
  writer: string;
  reader: string;
  policy: string;
  text: string;
}

export interface Graph {
  live: boolean;
  nodes: GraphNode[];
  topics: Topic[];
  edges: Edge[];
  mismatches: Mismatch[];
}

/** A graph with more topics is large: it is drawn without what all nodes have in common. */
export const MAX_TOPICS = 24;
const MAX_NODES = 30;
/** Every ROS 2 node has these. */
const COMMON_TOPIC = /^rt\/(rosout|parameter_events)$/;

export const edgeId = ({ from, to }: Edge): string => JSON.stringify([from, to]);

/** `rt/imu` is `/imu` in ROS 2. */
export const topicTitle = (name: string): string => name.replace(/^rt\//, "/");

export function describeMismatch({ topic, writer, reader, text }: Mismatch, { nodes, topics }: Graph): string {
  const name = (id: string, among: { id: string; name: string }[]): string => among.find((it) => it.id === id)?.name ?? id;
  return `${name(reader, nodes)} gets no ${topicTitle(name(topic, topics))} from ${name(writer, nodes)}: ${text}`;
}

/** The topics that match `search` by their own name or by that of a writer or reader, with their nodes. Of too many it takes those
 * with a mismatch, then those that connect two nodes. Rates play no part, so that the choice stays the same. */
export function visiblePart(graph: Graph, search: string): Graph {
  const matches = ({ name }: { name: string }): boolean => topicTitle(name).toLowerCase().includes(search.toLowerCase());
  const isLarge = graph.topics.length > MAX_TOPICS;
  const mismatched = new Set(graph.mismatches.flatMap(({ topic, writer, reader }) => [topic, writer, reader]));
  const mismatchedEdges = new Set(graph.mismatches.map(({ topic, reader }) => edgeId({ from: topic, to: reader })));
  const recorders = new Set(graph.nodes.filter(({ kind }) => kind === "record").map(({ id }) => id));
  const edges = graph.edges.filter((it) => !isLarge || !recorders.has(it.to) || mismatchedEdges.has(edgeId(it)));
  const [incoming, outgoing] = [Map.groupBy(edges, ({ to }) => to), Map.groupBy(edges, ({ from }) => from)];
  const neighbours = (id: string): string[] => [...(incoming.get(id) ?? []).map(({ from }) => from), ...(outgoing.get(id) ?? []).map(({ to }) => to)];

  const found = new Set(graph.nodes.filter(matches).map(({ id }) => id));
  const isCommon = ({ id, name }: Topic): boolean => COMMON_TOPIC.test(name) && !mismatched.has(id);
  const isWanted = (it: Topic): boolean => (isCommon(it) ? search !== "" && matches(it) : matches(it) || neighbours(it.id).some((id) => found.has(id)));
  const topicRank = ({ id }: Topic): number => (mismatched.has(id) ? 0 : incoming.has(id) && outgoing.has(id) ? 1 : incoming.has(id) ? 2 : 3);
  const topics = first(graph.topics.filter(isWanted), MAX_TOPICS, topicRank);

  const connected = new Set(topics.flatMap(({ id }) => neighbours(id)));
  const nodeRank = ({ id, state }: GraphNode): number => (mismatched.has(id) || state === "down" ? 0 : 1);
  const isAlsoShown = ({ id, state }: GraphNode): boolean => found.has(id) && (!isLarge || search !== "" || state === "down");
  const nodes = first(graph.nodes.filter((it) => connected.has(it.id) || isAlsoShown(it)), MAX_NODES, nodeRank);
  const ids = new Set([...nodes, ...topics].map(({ id }) => id));
  return { ...graph, nodes, topics, edges: edges.filter(({ from, to }) => ids.has(from) && ids.has(to)) };
}

/** The items of the lowest ranks, in their own order. */
function first<T>(all: T[], count: number, rank: (item: T) => number): T[] {
  const chosen = new Set(all.toSorted((a, b) => rank(a) - rank(b)).slice(0, count));
  return all.filter((it) => chosen.has(it));
}
