/** The latest image of a camera. */

import { el } from "../base/dom.js";
import { formatExactTime, parseTime } from "../base/time.js";
import { cursor } from "../charts/cursor.js";
import { latestRow } from "../data/latest.js";
import { requireTable, type Table } from "../data/schema.js";
import { identifier } from "../data/sql.js";
import type { PanelData, PanelKind } from "./kind.js";
import { decodeImage } from "./pixels.js";

interface Image extends PanelData {
  time: number;
  /** The bytes in Base64: pixels if there is a `layout`, else a file such as a JPEG. */
  content: string;
  layout?: { width: number; height: number; encoding: string; step: number; isBigEndian: boolean };
}

const LAYOUT_FIELDS = ["width", "height", "encoding", "step", "is_bigendian"];

const has = ({ fields }: Table, names: string[]): boolean => names.every((name) => fields.some((it) => it.name === name));
const bytesOf = ({ fields }: Table): string | undefined => fields.find(({ type }) => type === "bytes")?.name;

/** Whether a topic looks like `Image` or `CompressedImage` of ROS 2. */
export const hasImages = (table: Table): boolean => bytesOf(table) !== undefined && (has(table, LAYOUT_FIELDS) || has(table, ["format"]));

function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const characters = atob(text);
  const bytes = new Uint8Array(characters.length);
  for (let at = 0; at < bytes.length; at += 1) {
    bytes[at] = characters.charCodeAt(at);
  }
  return bytes;
}

async function toBitmap({ content, layout }: Image): Promise<ImageBitmap> {
  const data = fromBase64(content);
  if (layout) {
    return createImageBitmap(decodeImage({ ...layout, data }));
  }
  // A compressed depth image has a header of 12 bytes before its PNG file.
  const start = String.fromCharCode(...data.subarray(13, 16)) === "PNG" ? 12 : 0;
  return createImageBitmap(new Blob([data.subarray(start)])).catch(() => {
    throw new Error("The bytes are no JPEG, PNG or WebP image");
  });
}

export const image: PanelKind<Image> = {
  height: 6,
  followsPlayback: true,
  async load({ series: [ref] }, { range, signal }, previous) {
    const table = ref && (await requireTable(ref.table));
    const bytes = table && bytesOf(table);
    if (!ref || !table || bytes === undefined) {
      throw new Error("An image panel needs a topic with a field of bytes");
    }
    const isRaw = has(table, LAYOUT_FIELDS);
    const head = await latestRow(table, ref.tags, isRaw ? LAYOUT_FIELDS.map(identifier) : [], cursor.position ?? range.to, signal);
    const time = parseTime(head?.["time"]);
    if (!head || previous?.time === time) {
      return head && previous ? previous : { isEmpty: true, time: 0, content: "" };
    }
    const row = await latestRow(table, ref.tags, [`encode(${identifier(bytes)}, 'base64') AS _content`], time, signal, time);
    const layout = { width: Number(head["width"]), height: Number(head["height"]), encoding: String(head["encoding"]), step: Number(head["step"]), isBigEndian: Boolean(head["is_bigendian"]) };
    return { isEmpty: false, time, content: String(row?.["_content"] ?? ""), ...(isRaw ? { layout } : {}) };
  },
  render() {
    const canvas = el("canvas", { role: "img", "aria-label": "No image", hidden: true });
    const caption = el("p", { class: "key" });
    let shown: Image | undefined;
    const show = async (data: Image): Promise<void> => {
      const bitmap = data.isEmpty ? undefined : await toBitmap(data);
      if (shown === data) {
        canvas.hidden = !bitmap;
        [canvas.width, canvas.height] = [bitmap?.width ?? 1, bitmap?.height ?? 1];
        caption.textContent = bitmap ? `${formatExactTime(data.time)}, ${String(bitmap.width)} × ${String(bitmap.height)} ${data.layout?.encoding ?? ""}` : "";
        canvas.setAttribute("aria-label", `The image of ${caption.textContent}`);
        if (bitmap) {
          canvas.getContext("2d")?.drawImage(bitmap, 0, 0);
        }
      }
      bitmap?.close();
    };
    return {
      element: el("div", { class: "stack image" }, canvas, caption),
      draw(data) {
        if (shown !== data) {
          shown = data;
          show(data).catch((error: unknown) => {
            canvas.hidden = true;
            caption.replaceChildren(el("span", { class: "problem" }, error instanceof Error ? error.message : String(error)));
          });
        }
      },
    };
  },
};
