/** Boards: views saved as small YAML files, on the server or locally. */

import { el } from "../dom.js";
import { request } from "../server.js";
import { type FieldRef, type View, viewUrl } from "./view.js";

interface Entry {
  name: string;
  board?: View;
  error?: string;
}

/** Serialises a view as a board. JSON strings are valid YAML strings. */
export function yaml(view: View): string {
  const date = (time: number): string => new Date(time / 1000).toISOString();
  const time =
    typeof view.time === "number" ? `last: ${String(view.time)}s\n` : `from: ${date(view.time.from)}\nto: ${date(view.time.to)}\n`;
  const pick = ({ table, field, tags }: FieldRef): string => {
    const rest = Object.keys(tags).length > 0 ? `, tags: ${JSON.stringify(tags).replace(/":"/g, '": "')}` : "";
    return `{table: ${JSON.stringify(table)}, fields: [${JSON.stringify(field)}]${rest}}`;
  };
  const chart = (picks: FieldRef[]): string => `  - - ${picks.map(pick).join("\n    - ")}\n`;
  return `title: ${JSON.stringify(view.title)}\n${time}charts:\n${view.charts.map(chart).join("")}`;
}

/** Lists the server's boards, and opens local board files. */
export function boards(signal: AbortSignal): HTMLElement {
  const list = el("ul", { class: "boards" });
  const errorBox = el("p", { role: "alert", class: "problem" });
  void request("api/v1/boards", undefined, signal)
    .then(async (response) => {
      const all = (await response.json()) as Entry[];
      all.sort((a, b) => Number(a.error !== undefined) - Number(b.error !== undefined));
      list.replaceChildren(
        ...all.map(({ name, board, error }) =>
          board
            ? el("li", {}, el("a", { href: viewUrl({ ...board, title: board.title || name }) }, board.title || name))
            : el("li", {}, el("pre", { class: "problem" }, error ?? name)),
        ),
      );
    })
    .catch(() => undefined);
  const open = async (event: Event): Promise<void> => {
    const input = event.target as HTMLInputElement;
    const file = input.files?.[0];
    if (!file) {
      return;
    }
    try {
      const response = await request("api/v1/boards", await file.text(), signal);
      const board = (await response.json()) as View;
      location.hash = viewUrl({ ...board, title: board.title || file.name.replace(/\.ya?ml$/, "") });
    } catch (error) {
      errorBox.textContent = error instanceof Error ? error.message : String(error);
      input.value = "";
    }
  };
  const input = el("input", { type: "file", accept: ".yaml,.yml", onchange: (event) => void open(event) });
  return el("section", {}, el("h2", {}, "Boards"), list, el("label", {}, "Open a file ", input), errorBox);
}
