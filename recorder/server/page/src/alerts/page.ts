/** The Alerts page: what fires, the rules, the silences and the receivers. */

import { button, type Child, el, scrolling, table } from "../base/dom.js";
import { formatCount } from "../base/format.js";
import { poll } from "../base/poll.js";
import { errorMessage } from "../base/server.js";
import { formatRecentTime } from "../base/time.js";
import { type Alert, type AlertOverview, endSilence, getAlerts, type Labels, type Receiver, type Rule, sendTest, type Silence } from "./api.js";
import { askToDelete, askToSilence, editRule } from "./dialogs.js";

const REFRESH_INTERVAL_MS = 1000;
const MAX_LISTED = 200;
const TONES = { firing: "bad", pending: "warning", resolved: "good", withdrawn: "" };

const NEW_RULE = `query: SELECT point, max(celsius) AS celsius FROM temperature WHERE time > now() - INTERVAL '1 minute' GROUP BY point
when: celsius > 90
text: "{point} is at {celsius:.1} °C"
`;

const RECEIVERS_EXAMPLE = `send:
  email: {to: ops@example.com, from: tidewire@example.com, smtp: "smtp://mail.example.com"}
  slack: \${env:SLACK_WEBHOOK}`;

/** Shows the page until `signal` aborts. */
export function alertsPage(root: HTMLElement, _parameters: URLSearchParams, signal: AbortSignal): void {
  const page = new AlertsPage(root, signal);
  poll(REFRESH_INTERVAL_MS, () => page.refresh(), signal);
}

const badge = (tone: string, text: string): HTMLElement => el("span", { class: `badge ${tone}` }, text);
const quiet = (...content: Child[]): HTMLElement => el("p", { class: "quiet" }, ...content);
const describeLabels = (labels: Labels): string => Object.entries(labels).map(([name, value]) => `${name} = ${value}`).join(", ") || "all alerts";

/** A card with a table. It is drawn again only when its data change, so that its buttons keep the focus. */
class ListCard {
  readonly element: HTMLElement;
  private shown = "";

  constructor(
    private readonly title: string,
    private readonly head: string[],
    private readonly whenEmpty: Node[],
  ) {
    this.element = el("section", { class: "card", "data-list": title });
  }

  show<T>(items: T[], cells: (item: T) => Child[]): void {
    const data = JSON.stringify(items);
    if (data === this.shown) {
      return;
    }
    this.shown = data;
    const scrollLeft = this.element.querySelector(".scroll")?.scrollLeft ?? 0;
    const list = scrolling(this.title, table(this.title, this.head, items.slice(0, MAX_LISTED).map(cells)));
    this.element.replaceChildren(el("h3", {}, this.title), ...(items.length > 0 ? [list] : this.whenEmpty));
    list.scrollLeft = scrollLeft;
    if (items.length > MAX_LISTED) {
      this.element.append(quiet(`There are ${formatCount(items.length - MAX_LISTED)} more. The filter finds them.`));
    }
  }
}

class AlertsPage {
  private readonly loadError = el("p", { role: "alert", class: "problem" });
  private readonly actionError = el("p", { role: "alert", class: "problem" });
  private readonly filter = el("input", { type: "search", placeholder: "Filter", "aria-label": "Filter", oninput: () => void this.refresh() });
  private readonly test = button("Send a test", () => void this.act(sendTest(this.signal)), { hidden: true });
  private readonly active = new ListCard("Active", ["state", "machine", "rule", "text", "since", "action"], [quiet("No alert is firing.")]);
  private readonly silences = new ListCard("Silences", ["alerts", "until", "comment", "action"], [quiet("Nothing is silenced.")]);
  private readonly rules = new ListCard("Rules", ["state", "name", "condition", "actions"], [quiet("There is no rule. Choose the bell on a panel to create one.")]);
  private readonly receivers = new ListCard("Receivers", ["receiver", "sent", "waiting", "dropped", "problem"], [
    quiet("Nobody is notified. Name receivers in a file such as this one, and start the server with ", el("code", {}, "--alerts FILE"), "."),
    el("pre", {}, RECEIVERS_EXAMPLE),
  ]);
  private readonly history = new ListCard("History", ["change", "machine", "rule", "text", "time"], [quiet("No alert has fired yet.")]);

  constructor(
    root: HTMLElement,
    private readonly signal: AbortSignal,
  ) {
    const add = button("New rule", () => { editRule({ name: "", yaml: NEW_RULE, isNew: true }, signal); });
    const toolbar = el("div", { class: "toolbar" }, el("h2", {}, "Alerts"), el("div", { class: "controls end" }, this.filter, this.test, add));
    const cards = [this.active, this.rules, this.silences, this.receivers, this.history].map(({ element }) => element);
    root.replaceChildren(toolbar, this.loadError, this.actionError, el("div", { class: "alerts" }, ...cards));
  }

  async refresh(): Promise<void> {
    try {
      this.show(await getAlerts(this.signal));
      this.loadError.textContent = "";
    } catch (error) {
      this.loadError.textContent = errorMessage(error);
    }
  }

  private async act(action: Promise<void>): Promise<void> {
    this.actionError.textContent = await action.then(() => "", errorMessage);
    await this.refresh();
  }

  private show({ rules, alerts, history, silences, receivers }: AlertOverview): void {
    const wanted = this.filter.value.trim().toLowerCase();
    const matches = (...texts: string[]): boolean => texts.join(" ").toLowerCase().includes(wanted);
    const isWanted = (alert: Alert): boolean => matches(alert.machine, alert.text, describeLabels(alert.labels));
    const firing = Map.groupBy(alerts.filter(({ state }) => state === "firing"), ({ rule, labels }) => labels["rule"] ?? rule);
    const counted = rules.filter(({ name, source }) => matches(name, source)).map((rule) => ({ rule, count: firing.get(rule.name)?.length ?? 0 }));
    this.active.show(alerts.filter(isWanted), (alert) => this.activeCells(alert));
    this.rules.show(counted, ({ rule, count }) => this.ruleCells(rule, count));
    this.silences.show(silences.filter(({ labels, comment }) => matches(describeLabels(labels), comment)), (silence) => this.silenceCells(silence));
    this.receivers.show(receivers, receiverCells);
    this.history.show(history.filter(isWanted), alertCells);
    this.test.hidden = receivers.length === 0;
  }

  private activeCells(alert: Alert): Child[] {
    const silence = button("Silence", () => { askToSilence(alert.labels, this.signal); }, { "aria-label": `Silence ${alert.rule} ${alert.machine}` });
    return [...alertCells(alert), alert.silenced ? badge("", "silenced") : silence];
  }

  private ruleCells({ name, source, when, text, error, warning, notes }: Rule, firing: number): Child[] {
    const action = (label: string, onClick: () => void): HTMLElement => button(label, onClick, { "aria-label": `${label} rule ${name}` });
    const actions = el("div", { class: "controls" }, action("Silence", () => { askToSilence({ alertname: name }, this.signal); }));
    if (text === null) {
      actions.append(el("span", { class: "quiet" }, "from the file"));
    } else {
      actions.append(action("Edit", () => { editRule({ name, yaml: text, isNew: false }, this.signal); }), action("Delete", () => { askToDelete(name, this.signal); }));
    }
    const condition = el("div", {}, el("code", {}, when ?? "every row"), el("div", { class: "quiet" }, source));
    condition.append(...notes.map((note) => el("p", { class: "quiet" }, `Note: ${note}`)));
    if (error !== null) {
      condition.append(el("p", { class: "problem" }, error));
      return [badge("warning", "error"), name, condition, actions];
    }
    if (warning !== null) {
      condition.append(el("p", { class: "problem" }, `It cannot be relied on: ${warning}`));
    }
    const calm = warning === null ? badge("good", "normal") : badge("warning", "warning");
    return [firing > 0 ? badge("bad", `${formatCount(firing)} firing`) : calm, name, condition, actions];
  }

  private silenceCells({ id, labels, until, comment }: Silence): Child[] {
    return [describeLabels(labels), formatRecentTime(until), comment, button("End silence", () => void this.act(endSilence(id, this.signal)))];
  }
}

function alertCells({ state, machine, chart, rule, text, since }: Alert): Child[] {
  return [badge(TONES[state], state), machine && el("a", { href: chart }, machine), rule, text, formatRecentTime(since)];
}

function receiverCells({ to, sent, waiting, dropped, error }: Receiver): Child[] {
  return [to, sent, waiting, dropped, error === null ? "none" : el("p", { class: "problem" }, error)];
}
