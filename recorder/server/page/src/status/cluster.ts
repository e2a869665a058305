/** The members of the cluster, and its groups if it is sharded. */

import { el, formatSi, patch, table } from "../dom.js";
import { request } from "../server.js";

interface Recorder {
  address: string;
  leads: boolean;
  votes: boolean;
  answers: boolean;
  full: boolean;
  behind: number;
  http: string;
  bytes_on_disk: number;
  /** Volumes (shards of old data) that it stores. */
  volumes: number | null;
  /** Volumes that are being moved to or from it. */
  moving: number;
  leaves: boolean;
}

/** A replica group, which stores a share of the series. */
interface Group {
  name: string;
  state: "active" | "draining" | "drained" | "unavailable";
  share: number;
  rows: number;
  bytes_on_disk: number;
  writes_per_s: number;
  nodes: Recorder[];
}

interface Cluster {
  recorders: Recorder[];
  groups?: Group[];
  map?: { moving: boolean; since: number | null };
  skew?: { rows: number; writes: number };
  problem?: string | null;
}

const isUnhealthy = (it: Recorder): boolean => !it.answers || it.full;

function state({ answers, full, leads, votes, leaves }: Recorder): string {
  if (!answers) {
    return "unreachable";
  }
  if (full) {
    return "disk full";
  }
  if (leaves) {
    return "leaving";
  }
  return leads ? "leader" : votes ? "follower" : "catching up";
}

function groupTable({ groups = [], map, skew }: Cluster): HTMLElement[] {
  if (!map || !skew) {
    return [];
  }
  const rows = groups.map((it) => {
    const reachable = it.nodes.filter((node) => node.answers).length;
    return [
      it.name,
      it.state === "unavailable" ? el("strong", { class: "bad" }, it.state) : it.state,
      `${String(reachable)} of ${String(it.nodes.length)}`,
      `${(100 * it.share).toFixed(0)}%`,
      ...(reachable > 0 ? [formatSi(it.rows), formatSi(it.bytes_on_disk, "B"), `${formatSi(it.writes_per_s)}/s`] : ["", "", ""]),
    ];
  });
  const notes = [
    `Skew (largest group / mean): ${skew.rows.toFixed(2)} in rows, ${skew.writes.toFixed(2)} in writes.`,
    ...(map.since === null ? [] : [`The shares apply from ${new Date(map.since / 1e6).toLocaleString()} on.`]),
    ...(map.moving ? ["Rows are moving between groups."] : []),
  ];
  const titles = ["group", "state", "recorders", "share", "rows", "on disk", "writes"];
  return [el("div", { class: "wide" }, table("Replica groups", titles, rows)), el("p", {}, notes.join(" "))];
}

/** Shows the members if there is a cluster, and returns their problems. */
export async function cluster(section: HTMLElement, signal: AbortSignal): Promise<string[]> {
  const response = await request("api/v1/cluster", undefined, signal);
  const all = (await response.json()) as Cluster;
  const recorders: (Recorder & { group?: string })[] = all.groups?.flatMap(({ name, nodes }) => nodes.map((it) => ({ ...it, group: name }))) ?? all.recorders;
  if (recorders.length === 0) {
    section.replaceChildren();
    return [];
  }
  const hasVolumes = recorders.some((it) => (it.volumes ?? 0) + it.moving > 0);
  const volumeCount = (it: Recorder): string => formatSi(it.volumes ?? 0) + (it.moving > 0 ? `, ${formatSi(it.moving)} moving` : "");
  const rows = recorders.map((it) => {
    const counts = it.answers ? [formatSi(it.behind), formatSi(it.bytes_on_disk, "B"), it.http] : ["", "", ""];
    if (hasVolumes) {
      counts.push(it.answers ? volumeCount(it) : "");
    }
    return [it.address, ...(it.group ? [it.group] : []), !isUnhealthy(it) ? state(it) : el("strong", { class: "bad" }, state(it)), ...counts];
  });
  const titles = ["recorder", ...(all.groups ? ["group"] : []), "state", "lag", "on disk", "HTTP address", ...(hasVolumes ? ["volumes"] : [])];
  patch(section, el("h2", {}, "Cluster"), ...groupTable(all), el("div", { class: "wide" }, table("Cluster members", titles, rows)));
  return [
    ...(all.groups ?? []).filter((it) => it.state === "unavailable").map((it) => `Group ${it.name} has no quorum: writes of its series fail`),
    ...(all.problem ? [all.problem] : []),
    ...recorders.filter(isUnhealthy).map((it) => `Recorder ${it.address}: ${state(it)}`),
  ];
}
