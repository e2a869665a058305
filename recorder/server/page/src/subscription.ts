/** Live rows over a WebSocket. */

import { token } from "./server.js";

/** New rows of a topic or table, with their columns as SQL names them. */
export interface RowBatch {
  table: string;
  missed: number;
  rows: Record<string, unknown>[];
}

const MAX_RECONNECT_DELAY_MS = 5000;

/** Subscribes to topics and tables until `signal` aborts, and reconnects after a failure. Calls `onOpen` on each connection,
 * since earlier rows are not delivered. */
export function subscribe(tables: string[], onBatch: (batch: RowBatch) => void, signal: AbortSignal, onOpen?: () => void): void {
  let delay = 250;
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
        onOpen?.();
      }
    };
    socket.onmessage = (message): void => {
      delay = 250;
      const all = JSON.parse(message.data as string) as Partial<RowBatch>[] | { error: string };
      if (Array.isArray(all)) {
        for (const { table, missed = 0, rows } of all) {
          if (table !== undefined && rows) {
            onBatch({ table, missed, rows });
          }
        }
      }
    };
    socket.onclose = (): void => {
      signal.removeEventListener("abort", end);
      setTimeout(connect, delay);
      delay = Math.min(2 * delay, MAX_RECONNECT_DELAY_MS);
    };
  };
  connect();
}
