/** What an empty server shows: how to send it data. */

import { button, el } from "../base/dom.js";
import { token } from "../base/server.js";

const COPIED_MS = 2000;

function command(title: string, about: string, text: string): HTMLElement {
  const code = el("pre", {}, text);
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      copyButton.textContent = "Copied";
    } catch {
      // Over plain HTTP only a page of this machine may use the clipboard.
      getSelection()?.selectAllChildren(code);
      copyButton.textContent = "Press Ctrl+C";
    }
    setTimeout(() => { copyButton.textContent = "Copy"; }, COPIED_MS);
  };
  const copyButton = button("Copy", () => void copy(), { "aria-label": `Copy: ${title}` });
  return el("div", { class: "card" }, el("div", { class: "head" }, el("h3", {}, title), copyButton), el("p", { class: "quiet" }, about), code);
}

/** The commands name a variable, and never the user's token. */
export function welcome(): HTMLElement {
  const address = new URL(".", location.href).href.replace(/\/$/, "");
  const needsToken = token.get() !== "";
  const curl = [`curl '${address}/write'`, ...(needsToken ? ['-H "Authorization: Bearer $TOKEN"'] : []), "-d 'pump,site=oslo flow=1.5'"];
  const telegraf = ["[[outputs.influxdb_v2]]", `urls = ["${address}"]`, 'bucket = "telegraf"', ...(needsToken ? ['token = "${TOKEN}"'] : [])];
  const listen = `${/^(localhost|127\.)/.test(location.hostname) ? "127.0.0.1" : "0.0.0.0"}:${location.port || "8080"}`;
  return el(
    "section",
    { class: "welcome" },
    el("h2", {}, needsToken ? "There is no data yet that this token may read" : "There is no data yet"),
    el("p", { class: "quiet" }, "Send some in one of these ways. It appears here as it arrives."),
    el(
      "div",
      { class: "commands" },
      command("Line protocol", "Write a data point, as any InfluxDB client does.", curl.join(" \\\n  ")),
      command("Telegraf", "Add this output to telegraf.conf.", telegraf.join("\n  ")),
      command("DDS and ROS 2", "Record a bus, in place of this server. For ROS 2, add --ros.", `tidewire record -d run1 \\\n  --http ${listen}`),
    ),
  );
}
