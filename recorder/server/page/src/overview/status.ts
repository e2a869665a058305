/** What the Overview knows about the server. Each part is polled at its own pace, and may fail alone. */

import { poll } from "../base/poll.js";
import { errorMessage, getJson } from "../base/server.js";
import { SECOND } from "../base/time.js";
import { type Incident, queryIncidents } from "../data/incidents.js";
import { type Mark, queryMarks } from "../data/marks.js";
import { allTables, type Table } from "../data/schema.js";
import { AllRows, listedTables, RecentRows } from "./activity.js";
import { type Cluster, membersOf } from "./cluster.js";
import { Counters } from "./counters.js";
import { edgeId, type Graph } from "./graph/graph.js";
import { Metrics, seriesKey } from "./metrics.js";

const METRICS_INTERVAL_MS = 1000;
const MAX_ANSWER_SECONDS = 10;
const GRAPH_INTERVAL_MS = 2000;
const EVENTS_INTERVAL_MS = 3000;
const SLOW_INTERVAL_MS = 5000;
/** The schema is fetched less often the larger it is. */
const SCHEMA_AGE_MS_PER_TABLE = 20;
const COUNTS_PER_SCHEMA = 4;

/** They outlast the page, so that an old loss is not news each time it opens. */
const metricCounters = new Counters();

/** An entry of the server's account of trouble. */
export interface Problem {
  kind: string;
  severity: "fail" | "warn" | "notice";
  text: string;
}

export class Status {
  metrics: Metrics | undefined;
  problems: Problem[] | undefined;
  tables: Table[] | undefined;
  graph: Graph | undefined;
  cluster: Cluster = { recorders: [] };
  incidents: Incident[] = [];
  /** Anomalies and alerts. */
  events: Mark[] = [];
  /** Those of `tables` that are listed. */
  listed: Table[] = [];
  readonly counters = metricCounters;
  readonly graphCounters = new Counters();
  readonly recentRows = new RecentRows();
  readonly allRows = new AllRows();
  /** Why a part could not be read, by its name. */
  readonly errors = new Map<string, string>();

  constructor(private readonly onChange: () => void, private readonly signal: AbortSignal) {
    const repeat = (part: string, intervalMs: () => number, read: () => Promise<void>): void => { poll(intervalMs, () => this.attempt(part, read), signal); };
    const schemaAge = (): number => (this.tables?.length ?? 0) * SCHEMA_AGE_MS_PER_TABLE;
    const [firstMetrics, firstGraph] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
    repeat("metrics", () => METRICS_INTERVAL_MS, () => this.readMetrics().finally(() => { firstMetrics.resolve(undefined); }));
    repeat("graph", () => (this.graph?.live === false ? SLOW_INTERVAL_MS : GRAPH_INTERVAL_MS), () => this.readGraph().finally(() => { firstGraph.resolve(undefined); }));
    repeat("problems", () => METRICS_INTERVAL_MS, () => this.readProblems());
    repeat("cluster", () => SLOW_INTERVAL_MS, async () => { this.cluster = await getJson("api/v1/cluster", {}, signal); });
    repeat("tables", () => (this.tables?.length === 0 ? METRICS_INTERVAL_MS : Math.max(SLOW_INTERVAL_MS, schemaAge() / COUNTS_PER_SCHEMA)), async () => {
      // They tell a live server from a finished recording.
      await Promise.all([firstMetrics.promise, firstGraph.promise]);
      await this.readTables(this.tables ? schemaAge() : METRICS_INTERVAL_MS);
    });
    repeat("incidents", () => EVENTS_INTERVAL_MS, async () => { this.incidents = (await queryIncidents({}, signal)).incidents; });
    // `queryMarks` fetches the schema.
    repeat("alerts", () => Math.max(SLOW_INTERVAL_MS, schemaAge()), async () => {
      this.events = (await queryMarks(undefined, signal)).filter(({ source }) => source !== "incident");
    });
  }

  /** Whether data is arriving or expected. Otherwise this is a finished recording. */
  get isLive(): boolean {
    const total = (name: string): number => this.metrics?.get(name) ?? 0;
    const wasWritten = total("samples_total") + total("points_stored_total") > 0 || membersOf(this.cluster).length > 0;
    return this.graph?.live === true || (wasWritten && this.listed.some((it) => this.recentRows.hasAny(it)));
  }

  /** Whether `/metrics` counts a table's rows. */
  hasCounter = ({ name, kind }: Table): boolean => kind === "topic" && !this.cluster.groups && this.metrics?.get("topic_samples_total", { topic: name }) !== undefined;

  /** Reads the tables now, as after an import. */
  refresh(): Promise<void> {
    return this.attempt("tables", () => this.readTables(0));
  }

  private async attempt(part: string, read: () => Promise<void>): Promise<void> {
    try {
      await read();
      this.errors.delete(part);
    } catch (error) {
      this.errors.set(part, errorMessage(error));
    }
    if (!this.signal.aborted) {
      this.onChange();
    }
  }

  /** A server that hangs, or a cable that is pulled, gives no error for minutes. That must not look healthy. */
  private async readProblems(): Promise<void> {
    const overdue = setTimeout(() => {
      this.errors.set("problems", `the server has not answered for over ${String(MAX_ANSWER_SECONDS)} s`);
      this.onChange();
    }, MAX_ANSWER_SECONDS * 1000);
    this.problems = await getJson<Problem[]>("api/v1/problems", {}, this.signal).finally(() => { clearTimeout(overdue); });
  }

  private async readMetrics(): Promise<void> {
    this.metrics = await Metrics.read(this.signal);
    const counters = this.metrics.all.filter(({ name }) => name.endsWith("_total") && !name.startsWith("http_"));
    this.counters.read(counters.map(({ name, labels, value }) => [seriesKey(name, labels), value]), (this.metrics.get("uptime_seconds") ?? 0) * SECOND);
  }

  private async readGraph(): Promise<void> {
    this.graph = await getJson<Graph>("api/v1/graph", {}, this.signal);
    const all = [...this.graph.topics, ...this.graph.edges.map((it) => ({ ...it, id: edgeId(it) }))];
    this.graphCounters.read(all.flatMap(({ id, samples }) => (samples === undefined ? [] : [[id, samples]])));
  }

  private async readTables(maxAgeMs: number): Promise<void> {
    const tables = await allTables(maxAgeMs);
    const listed = listedTables(tables);
    try {
      await this.recentRows.update(listed, this.hasCounter, this.signal);
    } finally {
      [this.tables, this.listed] = [tables, listed];
    }
    if (!this.isLive) {
      this.onChange();
      await this.allRows.update(listed, this.signal);
    }
  }
}
