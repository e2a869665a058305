/** Sends a file to the server, to import it or to see how it would be read. */

import { parseError, RequestError, serverEvents, token } from "../base/server.js";

/** The parameters of `/api/v1/import`. One that is empty is detected. */
export type ImportOptions = Record<string, string>;

export interface Preview {
  table: string;
  reading: Record<string, string>;
  columns: string[];
  tags: string[];
  suggested_tags: string[];
  rows: unknown[][];
}

export interface Imported {
  tables: { name: string; rows: number }[];
  notes: string[];
  /** Only a preview has it, and there it is null for a file of messages. */
  preview?: Preview | null;
}

interface Transfer {
  onProgress?: (bytes: number) => void;
  signal?: AbortSignal;
}

/** This uses XMLHttpRequest, because `fetch` does not report the progress of an upload. */
export function send(name: string, content: Blob, options: ImportOptions, { onProgress, signal }: Transfer): Promise<Imported> {
  // An empty list of tags is a choice too, and keeps the server from looking for any.
  const given = Object.entries(options).filter(([option, value]) => value !== "" || option === "tags");
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const upload = new XMLHttpRequest();
    upload.open("POST", `api/v1/import?${new URLSearchParams([["name", name], ...given]).toString()}`);
    if (token.get()) {
      upload.setRequestHeader("Authorization", `Bearer ${token.get()}`);
    }
    signal?.addEventListener("abort", () => { upload.abort(); });
    upload.upload.onprogress = ({ loaded }) => { onProgress?.(loaded); };
    upload.onabort = () => { reject(new Error("the upload was cancelled")); };
    upload.onerror = () => { reject(new Error("the upload failed. It must be a file of at most 1 GiB, and the server must be reachable")); };
    upload.onload = () => {
      if (upload.status === 200) {
        resolve(JSON.parse(upload.responseText) as Imported);
      } else {
        reject(new RequestError(parseError(upload.responseText) ?? `the server returned HTTP ${String(upload.status)}`, upload.status));
      }
    };
    upload.send(content);
  });
}

/** Makes the page ask for a token, if the lack of one has caused the error. */
export function askForTokenAfter(error: unknown): void {
  if (error instanceof RequestError && [401, 403].includes(error.status)) {
    serverEvents.dispatchEvent(new CustomEvent("token", { detail: error }));
  }
}
