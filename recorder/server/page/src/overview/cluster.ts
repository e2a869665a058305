/** The members of the cluster, and its groups if it is sharded. */

import { el, scrolling, table } from "../base/dom.js";
import { formatSi } from "../base/format.js";
import { formatTime } from "../base/time.js";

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

export interface Cluster {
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
      `${(100 * it.share).toFixed(0)} %`,
      ...(reachable > 0 ? [formatSi(it.rows), formatSi(it.bytes_on_disk, "B"), formatSi(it.writes_per_s, "/s")] : ["", "", ""]),
    ];
  });
  const notes = [
    `Skew (largest group / mean): ${skew.rows.toFixed(2)} in rows, ${skew.writes.toFixed(2)} in writes.`,
    ...(map.since === null ? [] : [`The shares apply from ${formatTime(map.since / 1000)} on.`]),
    ...(map.moving ? ["Rows are moving between groups."] : []),
  ];
  const titles = ["group", "state", "recorders", "share", "rows", "on disk", "writes"];
  return [scrolling("Replica groups", table("Replica groups", titles, rows)), el("p", { class: "quiet" }, notes.join(" "))];
}

/** The recorders of all groups; none without a cluster. */
export function membersOf({ groups, recorders }: Cluster): (Recorder & { group?: string })[] {
  return groups?.flatMap(({ name, nodes }) => nodes.map((it) => ({ ...it, group: name }))) ?? recorders;
}

export function clusterTables(all: Cluster): HTMLElement[] {
  const recorders = membersOf(all);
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
  return [...groupTable(all), scrolling("Cluster members", table("Cluster members", titles, rows))];
}
