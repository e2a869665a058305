/** Chooses the part of a file that a preview sends, so that a change of an option does not upload a large file again. */

const END_BYTES = 256 * 1024;
const SHOWN_BYTES = 4096;
const SHOWN_LINES = 6;
const LINE_FEED = 10;
/** These formats have a row in each line. Others, such as Parquet, can only be read as a whole. */
const LINE_FORMATS = /\.(csv|tsv|txt|dat|log|jsonl|ndjson|lp)$/i;

async function bytesOf(part: Blob): Promise<Uint8Array<ArrayBuffer>> {
  return new Uint8Array(await part.arrayBuffer());
}

/** The first and last lines of a long text, or else the whole file. The last lines often have another machine, or a day beyond 12. */
export async function excerptOf(file: File): Promise<Blob> {
  if (file.size <= 4 * END_BYTES || !LINE_FORMATS.test(file.name)) {
    return file;
  }
  const head = await bytesOf(file.slice(0, END_BYTES));
  const tail = await bytesOf(file.slice(-END_BYTES));
  // UTF-16 and binary data have zeros, and cannot be cut at a byte.
  if (head.includes(0) || !head.includes(LINE_FEED) || !tail.includes(LINE_FEED)) {
    return file;
  }
  return new Blob([head.subarray(0, head.lastIndexOf(LINE_FEED)), tail.subarray(tail.indexOf(LINE_FEED))]);
}

/** The first lines as they are written. A binary or unreadable file has none. */
export async function firstLines(file: File): Promise<string> {
  const text = await file.slice(0, SHOWN_BYTES).text().catch(() => "");
  return text.includes("\0") ? "" : text.split(/\r\n?|\n/).slice(0, SHOWN_LINES).join("\n");
}
