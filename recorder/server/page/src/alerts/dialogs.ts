/** The dialogs that edit a rule's text, delete a rule and add a silence. */

import { labelled, openDialog } from "../base/dialog.js";
import { el } from "../base/dom.js";
import { addSilence, deleteRule, type Labels, saveRule } from "./api.js";

export const ALERTS_URL = "#/alerts";

export const nameInput = (value: string): HTMLInputElement => el("input", { value, required: true, maxlength: "63", pattern: ".*\\S.*" });

export function editRule(rule: { name: string; yaml: string; isNew: boolean }, signal: AbortSignal): void {
  const name = nameInput(rule.name);
  name.readOnly = !rule.isNew;
  const yaml = el("textarea", { class: "rule-text", rows: "12", spellcheck: "false" }, rule.yaml);
  openDialog(rule.isNew ? "Create an alert rule" : "Edit the rule", [labelled("Name", name), labelled("Rule", yaml)], "Save", async () => {
    await saveRule(rule.isNew ? name.value.trim() : rule.name, yaml.value, rule.isNew, signal);
    location.hash = ALERTS_URL;
  }, signal);
}

export function askToDelete(name: string, signal: AbortSignal): void {
  openDialog(`Delete the rule ${name}?`, [el("p", {}, "Its alerts are withdrawn.")], "Delete", () => deleteRule(name, signal), signal);
}

/** Unticking a label widens the silence, for example to all rules of a machine. */
export function askToSilence(labels: Labels, signal: AbortSignal): void {
  const choices = Object.entries(labels).map(([name, value]) => ({ name, value, box: el("input", { type: "checkbox", checked: true }) }));
  const duration = el("input", { value: "2h", required: true, autofocus: true });
  const comment = el("input", { maxlength: "500" });
  const content = [
    el("fieldset", { class: "silenced-labels" }, el("legend", {}, "All alerts with"), ...choices.map((it) => el("label", {}, it.box, `${it.name} = ${it.value}`))),
    el("div", { class: "fields" }, labelled("Duration", duration), labelled("Comment", comment)),
  ];
  openDialog("Silence alerts", content, "Add silence", () => {
    const chosen = choices.filter(({ box }) => box.checked).map(({ name, value }) => [name, value] as const);
    return addSilence(Object.fromEntries(chosen), duration.value.trim(), comment.value, signal);
  }, signal);
}
