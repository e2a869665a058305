/** The server's Prometheus metrics. */

import { request } from "../base/server.js";

export interface Metric {
  /** Without the `tidewire_` prefix. */
  name: string;
  labels: Record<string, string>;
  value: number;
}

/** One scrape of all metrics. */
export class Metrics {
  private readonly values: Map<string, number>;

  constructor(readonly all: Metric[]) {
    this.values = new Map(all.map((metric) => [seriesKey(metric.name, metric.labels), metric.value]));
  }

  static async read(signal: AbortSignal): Promise<Metrics> {
    return new Metrics(parse(await (await request("metrics", undefined, signal)).text()));
  }

  /** All series of a metric. */
  of(name: string): Metric[] {
    return this.all.filter((metric) => metric.name === name);
  }

  get(name: string, labels: Record<string, string> = {}): number | undefined {
    return this.values.get(seriesKey(name, labels));
  }
}

/** Identifies a series. */
export function seriesKey(name: string, labels: Record<string, string> = {}): string {
  return JSON.stringify([name, ...Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1))]);
}

/** Parses the OpenMetrics text format. The series are sorted, since their order differs from one scrape to the next. */
function parse(text: string): Metric[] {
  return text.split("\n").sort().flatMap((line) => {
    const found = /^tidewire_(\w+)(?:\{(.*)\})? (\S+)/.exec(line);
    if (!found) {
      return [];
    }
    const [, name = "", list = "", value] = found;
    const labels = [...list.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label = "", text = ""]): [string, string] => [
      label,
      text.replace(/\\(.)/g, (_, letter: string) => (letter === "n" ? "\n" : letter)),
    ]);
    return [{ name, labels: Object.fromEntries(labels), value: Number(value) }];
  });
}
