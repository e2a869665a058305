/** The dialog that makes an alert rule of a panel. */

import { labelled, openDialog } from "../base/dialog.js";
import { el, select } from "../base/dom.js";
import { formatCell, formatCount } from "../base/format.js";
import { childController } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import { type Column, isDiscrete, isNumeric, resolve } from "../data/fields.js";
import { machineTags } from "../data/schema.js";
import { identifier, queryRows } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";
import { saveRule } from "./api.js";
import { ALERTS_URL, editRule, nameInput } from "./dialogs.js";
import { conditionOf, queryOf, statementYaml, type ThresholdRule, thresholdYaml } from "./draft.js";

type Choices = [string, string][];

const AGGREGATES: Choices = [["last", "Last value"], ["avg", "Mean"], ["max", "Maximum"], ["min", "Minimum"]];
const WINDOWS: Choices = ["10 seconds", "1 minute", "5 minutes", "15 minutes", "1 hour", "1 day"].map((it) => [it, it]);
const OPERATORS: Choices = [[">", "is above"], ["<", "is below"], ["=", "equals"], ["<>", "differs from"]];
const WAITS: Choices = [["0s", "at once"], ["30s", "after 30 s"], ["1m", "after 1 min"], ["5m", "after 5 min"], ["15m", "after 15 min"]];
const INTERVALS: Choices = [["1s", "1 s"], ["5s", "5 s"], ["15s", "15 s"], ["1m", "1 min"], ["5m", "5 min"]];
const MAX_PREVIEWED_SERIES = 5;

/** `spec` has the values of its variables. */
export function openRuleDialog(spec: PanelSpec): void {
  const page = new AbortController();
  addEventListener("hashchange", () => { page.abort(); }, { once: true });
  void Promise.allSettled(spec.series.map(resolve)).then((results) => {
    const columns = results.flatMap((it) => (it.status === "fulfilled" ? [it.value] : []));
    const [first, ...others] = columns.filter((it) => isNumeric(it) || isDiscrete(it));
    if (first) {
      new RuleForm([first, ...others], spec.thresholds ?? [], page.signal).open();
    } else {
      const statement = spec.sql ?? `SELECT count(*) AS n FROM ${identifier(spec.series[0]?.table ?? "")} WHERE time > $from`;
      editRule({ name: spec.title ?? "", yaml: statementYaml(statement), isNew: true }, page.signal);
    }
  });
}

const signalName = ({ ref }: Column): string => [ref.table, ref.field, ...Object.values(ref.tags)].join(" ");

class RuleForm {
  private readonly name: HTMLInputElement;
  private readonly column: HTMLSelectElement;
  private readonly aggregate = this.list(AGGREGATES, "last");
  private readonly window = this.list(WINDOWS, "5 minutes");
  private readonly operator = this.list(OPERATORS, ">");
  private readonly threshold = el("input", { required: true, autofocus: true, step: "any", oninput: () => void this.update() });
  private readonly pendingFor = this.list(WAITS, "0s");
  private readonly every = this.list(INTERVALS, "15s");
  private readonly preview = el("p", { role: "status", class: "quiet" });
  private previewing: AbortController | undefined;

  constructor(
    private readonly columns: [Column, ...Column[]],
    thresholds: number[],
    private readonly signal: AbortSignal,
  ) {
    const { table, field } = columns[0].ref;
    this.name = nameInput(`${table}-${field}`.replace(/[^\p{L}\p{N}_]+/gu, "-").replace(/^-|-$/g, ""));
    this.column = this.list(columns.map((it, at) => [String(at), signalName(it)]), "0");
    // A panel's last threshold is the critical one. In descending order they are lower limits.
    const critical = thresholds.at(-1);
    this.threshold.value = String(critical ?? "");
    if (thresholds.some((it) => it > (critical ?? it))) {
      this.operator.value = "<";
    }
  }

  open(): void {
    const row = (...fields: HTMLElement[]): HTMLElement => el("div", { class: "fields" }, ...fields);
    const content = [
      row(labelled("Name", this.name), labelled("Signal", this.column)),
      row(labelled("Value", this.aggregate), labelled("Over the last", this.window), labelled("Condition", this.operator), labelled("Threshold", this.threshold)),
      row(labelled("Fire", this.pendingFor), labelled("Check every", this.every)),
      this.preview,
    ];
    openDialog("Create an alert rule", content, "Save", async () => {
      await saveRule(this.name.value.trim(), thresholdYaml(this.rule()), true, this.signal);
      location.hash = ALERTS_URL;
    }, this.signal);
    void this.update();
  }

  private list(choices: Choices, value: string): HTMLSelectElement {
    return select(choices, value, () => void this.update());
  }

  private rule(): ThresholdRule {
    return {
      column: this.columns[Number(this.column.value)] ?? this.columns[0],
      aggregate: this.aggregate.value,
      window: this.window.value,
      operator: this.operator.value,
      threshold: this.threshold.value,
      pendingFor: this.pendingFor.value,
      every: this.every.value,
    };
  }

  private async update(): Promise<void> {
    const isNumber = isNumeric(this.rule().column);
    this.threshold.type = isNumber ? "number" : "text";
    this.aggregate.disabled = !isNumber;
    if (!isNumber && this.operator.value !== "<>") {
      this.operator.value = "=";
    }
    this.previewing?.abort();
    this.previewing = childController(this.signal);
    const { signal } = this.previewing;
    const text = await describeEffect(this.rule(), signal).catch(errorMessage);
    if (!signal.aborted) {
      this.preview.textContent = text;
    }
  }
}

/** Says which series meet the condition now. */
async function describeEffect(rule: ThresholdRule, signal: AbortSignal): Promise<string> {
  if (rule.threshold === "") {
    return "Enter a threshold to see which series would fire.";
  }
  const all = await queryRows(`SELECT *, ${conditionOf(rule)} AS _fires FROM (${queryOf(rule)})`, signal);
  const rows = all.filter((row) => typeof row["_fires"] === "boolean");
  if (rows.length === 0) {
    return `No series has a row from the last ${rule.window}. The rule waits for new rows.`;
  }
  const firing = rows.filter((row) => row["_fires"] === true);
  const names = firing.slice(0, MAX_PREVIEWED_SERIES).map((row) => machineTags(rule.column.table).map((tag) => formatCell(row[tag])).join(" ")).join(", ");
  return `${formatCount(firing.length)} of ${formatCount(rows.length)} series would fire now${names && `: ${names}`}.`;
}
