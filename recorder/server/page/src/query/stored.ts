/** The history and the saved queries, in the browser's local storage. */

import { button, el } from "../base/dom.js";
import { iconButton } from "../base/icons.js";
import { asLanguage } from "./dialect.js";
import type { Query } from "./rows.js";

/** A list of queries, newest first. It is stored as pairs of language and text. */
export class StoredQueries {
  readonly element = el("ul", { class: "queries" });

  constructor(private readonly key: string, private readonly limit: number, private readonly emptyText: string, private readonly onChoose: (query: Query) => void) {
    this.show();
  }

  /** Returns whether the browser has stored it. */
  add(query: Query): boolean {
    return this.store([query, ...this.without(query)].slice(0, this.limit));
  }

  private all(): Query[] {
    try {
      const pairs = JSON.parse(localStorage.getItem(this.key) ?? "[]") as unknown[][];
      return pairs.flatMap(([language, text]) => (typeof text === "string" ? [{ language: asLanguage(language), text }] : []));
    } catch {
      return [];
    }
  }

  private without(query: Query): Query[] {
    return this.all().filter(({ language, text }) => language !== query.language || text !== query.text);
  }

  private store(queries: Query[]): boolean {
    try {
      localStorage.setItem(this.key, JSON.stringify(queries.map(({ language, text }) => [language, text])));
    } catch {
      return false;
    }
    this.show();
    return true;
  }

  private show(): void {
    const items = this.all().map((query) => {
      const content = el("span", {}, el("code", {}, query.text), ...(query.language === "influxql" ? [el("small", {}, "InfluxQL")] : []));
      return el("li", {}, button(content, () => { this.onChoose(query); }), iconButton("close", "Remove this query", () => { this.store(this.without(query)); }));
    });
    this.element.replaceChildren(...(items.length > 0 ? items : [el("li", { class: "quiet" }, this.emptyText)]));
  }
}
