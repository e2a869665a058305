/** Text descriptions of anomalies and alerts. */

import { type Mark, validMarks } from "./marks.js";

/** Anomalies this close together count as one fault. */
const MERGE_GAP_SECONDS = 5;
const MAX_LISTED_FIELDS = 4;

/** Merges the marks of the same event, newest first. */
export function mergeMarks(marks: Mark[]): Mark[] {
  const last = new Map<string, Mark>();
  const all: Mark[] = [];
  for (const mark of validMarks(marks).sort((a, b) => a.from - b.from)) {
    const key = JSON.stringify([mark.kind, mark.id, mark.topic, mark.point]);
    const before = last.get(key);
    if (before && mark.from <= before.to + MERGE_GAP_SECONDS) {
      before.to = Math.max(before.to, mark.to);
      before.isFiring = mark.isFiring;
      before.strength = Math.max(before.strength, mark.strength);
      before.fields = [...new Set([...before.fields, ...mark.fields])];
    } else {
      const own = { ...mark };
      last.set(key, own);
      all.push(own);
    }
  }
  return all.reverse();
}

export function describeMark({ kind, point, topic, fields, strength, text, isFiring }: Mark): string {
  const shown = fields.length > MAX_LISTED_FIELDS ? `${fields.slice(0, MAX_LISTED_FIELDS).join(", ")} and ${String(fields.length - MAX_LISTED_FIELDS)} more` : fields.join(", ");
  const what = kind === "alert" ? `${text}${isFiring ? " (firing)" : ""}` : `${topic} ${shown}`;
  const score = strength > 0 ? ` (${strength.toFixed(1)} times the threshold)` : "";
  return `${point ? `${point}: ` : ""}${what}${score}`;
}
