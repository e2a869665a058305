/** The queries that the server is running, which an admin can cancel. */

import { button, el, patch, scrolling, table } from "../base/dom.js";
import { formatDuration } from "../base/format.js";
import { errorMessage, getJson, request, RequestError } from "../base/server.js";

const PATH = "api/v1/queries";

interface RunningQuery {
  id: number;
  language: string;
  query: string;
  seconds: number;
}

export class RunningQueries {
  private readonly list = el("div", {});
  private readonly problem = el("p", { class: "problem", role: "status" });
  /** The token is not an admin's. Asking again would bring back the prompt for another one. */
  private isForbidden = false;
  readonly element = el("section", { class: "card running-queries" }, el("h2", {}, "Running queries"), this.list, this.problem);

  constructor(private readonly signal: AbortSignal) {}

  async refresh(): Promise<void> {
    if (this.isForbidden) {
      return;
    }
    try {
      const { queries } = await getJson<{ queries: RunningQuery[] }>(PATH, {}, this.signal);
      patch(this.list, queries.length > 0 ? this.table(queries) : el("p", { class: "quiet" }, "No query is running."));
    } catch (error) {
      this.isForbidden = error instanceof RequestError && error.status === 403;
      if (!this.isForbidden) {
        throw error;
      }
      patch(this.list, el("p", { class: "quiet" }, "Only an admin sees them."));
    }
  }

  private table(queries: RunningQuery[]): HTMLElement {
    // Rows are patched in place, so a button may come to stand for another query than it was made for.
    const onClick = ({ currentTarget }: Event): void => {
      if (currentTarget instanceof HTMLButtonElement) {
        void this.cancel(currentTarget.value);
      }
    };
    const rows = queries.map(({ id, language, query, seconds }) => [
      button("Cancel", onClick, { value: String(id), "aria-label": `Cancel query ${String(id)}` }),
      formatDuration(seconds),
      language,
      el("code", {}, query),
    ]);
    return scrolling("Running queries", table("Running queries", ["action", "time", "language", "query"], rows));
  }

  private async cancel(id: string): Promise<void> {
    try {
      this.problem.textContent = "";
      await request(`${PATH}?id=${id}`, undefined, this.signal, { method: "DELETE" });
      await this.refresh();
    } catch (error) {
      this.problem.textContent = errorMessage(error);
    }
  }
}
