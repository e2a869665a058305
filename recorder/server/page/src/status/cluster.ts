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
    return "does not answer";
  }
  if (full) {
    return "has a full disk";
  }
  if (leaves) {
    return "is to leave";
  }
  return leads ? "leads" : votes ? "follows" : "catches up";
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
  const volumeCount = (it: Recorder): string => formatSi(it.volumes ?? 0) + (it.moving > 0 ? `, ${formatSi(it.moving)} on their way` : "");
  const rows = recorders.map((it) => {
    const counts = it.answers ? [formatSi(it.behind), formatSi(it.bytes_on_disk, "B"), it.http] : ["", "", ""];
    if (hasVolumes) {
      counts.push(it.answers ? volumeCount(it) : "");
    }
    return [it.address, !isUnhealthy(it) ? state(it) : el("strong", { class: "bad" }, state(it)), ...counts];
  });
  const titles = ["recorder", "state", "behind", "on disk", "programs ask", ...(hasVolumes ? ["volumes of old data"] : [])];
  patch(section, el("h2", {}, "Cluster"), el("div", { class: "wide" }, table("Recorders that keep the same rows", titles, rows)));
  return recorders.filter(isUnhealthy).map((it) => `The recorder ${it.address} ${state(it)}`);
}
