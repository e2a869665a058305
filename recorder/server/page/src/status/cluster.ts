/** The members of the cluster. */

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

/** Shows the members if there is a cluster, and returns their problems. */
export async function cluster(section: HTMLElement, signal: AbortSignal): Promise<string[]> {
  const response = await request("api/v1/cluster", undefined, signal);
  const { recorders } = (await response.json()) as { recorders: Recorder[] };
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
    return [it.address, !isUnhealthy(it) ? state(it) : el("strong", { class: "bad" }, state(it)), ...counts];
  });
  const titles = ["recorder", "state", "lag", "on disk", "HTTP address", ...(hasVolumes ? ["volumes"] : [])];
  patch(section, el("h2", {}, "Cluster"), el("div", { class: "wide" }, table("Cluster members", titles, rows)));
  return recorders.filter(isUnhealthy).map((it) => `Recorder ${it.address}: ${state(it)}`);
}
