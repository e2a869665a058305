/** What comes in, while it comes. */

import { token } from "./server.js";

/** New rows of a topic or table, with their columns as SQL names them. */
export interface News {
  table: string;
  missed: number;
  rows: Record<string, unknown>[];
}

/** Longest pause between two attempts, in ms. */
const LONGEST = 5000;

/** Follows topics and tables until `signal` says so, also over a restart of the server. Each connection tells `opened`:
 * what came before it is no news. */
export function follow(tables: string[], take: (news: News) => void, signal: AbortSignal, opened?: () => void): void {
  let pause = 250;
  const connect = (): void => {
    if (signal.aborted) {
      return;
    }
    const url = new URL("api/v1/subscribe", document.baseURI);
    url.protocol = url.protocol === "https:" ? "wss:" : "ws:";
    url.searchParams.set("tables", tables.join(","));
    if (token.get()) {
      url.searchParams.set("p", token.get());
    }
    const socket = new WebSocket(url);
    // Browsers log a failed connection if a socket is closed during its handshake. So that one is closed once it is open.
    const end = (): void => {
      if (socket.readyState !== WebSocket.CONNECTING) {
        socket.close();
      }
    };
    signal.addEventListener("abort", end, { once: true });
    socket.onopen = (): void => {
      if (signal.aborted) {
        socket.close();
      } else {
        opened?.();
      }
    };
    socket.onmessage = (message): void => {
      pause = 250;
      const all = JSON.parse(message.data as string) as Partial<News>[] | { error: string };
      if (Array.isArray(all)) {
        for (const { table, missed = 0, rows } of all) {
          if (table !== undefined && rows) {
            take({ table, missed, rows });
          }
        }
      }
    };
    socket.onclose = (): void => {
      signal.removeEventListener("abort", end);
      setTimeout(connect, pause);
      pause = Math.min(2 * pause, LONGEST);
    };
  };
  connect();
}
