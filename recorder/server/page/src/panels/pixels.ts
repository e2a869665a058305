/** Decodes the pixels of ROS 2's `sensor_msgs/Image`. */

export interface RawImage {
  width: number;
  height: number;
  encoding: string;
  /** Bytes per row. */
  step: number;
  isBigEndian: boolean;
  data: Uint8Array;
}

type Rgb = [number, number, number];

/** The offsets of red, green and blue, and the bytes per pixel. OpenCV's generic encodings have blue first. */
const COLOR_LAYOUTS = new Map<string, [...Rgb, number]>([
  ["rgb8", [0, 1, 2, 3]], ["rgba8", [0, 1, 2, 4]], ["bgr8", [2, 1, 0, 3]], ["bgra8", [2, 1, 0, 4]],
  ["8uc3", [2, 1, 0, 3]], ["8uc4", [2, 1, 0, 4]], ["mono8", [0, 0, 0, 1]], ["8uc1", [0, 0, 0, 1]],
]);
/** The offsets of the first Y, of U and of V among the four bytes of two pixels. */
const YUV_LAYOUTS = new Map<string, Rgb>([["yuv422", [1, 0, 2]], ["uyvy", [1, 0, 2]], ["yuv422_yuy2", [0, 1, 3]], ["yuyv", [0, 1, 3]]]);

export function decodeImage(image: RawImage): ImageData {
  const { width, height, step, data } = image;
  const encoding = image.encoding.toLowerCase();
  const [bytes, pixel] = reader(image, encoding);
  if (width < 1 || height < 1 || step < width * bytes || data.length < step * height) {
    throw new Error(`The image has ${String(data.length)} bytes, which does not fit ${String(width)} × ${String(height)} pixels of ${image.encoding}`);
  }
  const colorAt = pixel();
  const result = new ImageData(width, height);
  for (let row = 0, to = 0; row < height; row += 1) {
    for (let column = 0; column < width; column += 1, to += 4) {
      const color = colorAt(row, column);
      result.data[to] = color[0];
      result.data[to + 1] = color[1];
      result.data[to + 2] = color[2];
      result.data[to + 3] = 255;
    }
  }
  return result;
}

/** The bytes per pixel, and what makes the function for a pixel's colour once the size is checked. */
function reader(image: RawImage, encoding: string): [number, () => (row: number, column: number) => Rgb] {
  const { step, data } = image;
  const byte = (at: number): number => data[at] ?? 0;
  const [color, yuv, bayer] = [COLOR_LAYOUTS.get(encoding), YUV_LAYOUTS.get(encoding), /^bayer_([rgb]{4})8$/.exec(encoding)?.[1]];
  if (color) {
    const [red, green, blue, bytes] = color;
    return [bytes, () => (row, column) => {
      const at = row * step + column * bytes;
      return [byte(at + red), byte(at + green), byte(at + blue)];
    }];
  }
  if (yuv) {
    return [2, () => (row, column) => {
      const at = row * step + (column >> 1) * 4;
      const [y, u, v] = [byte(at + yuv[0] + 2 * (column & 1)), byte(at + yuv[1]) - 128, byte(at + yuv[2]) - 128];
      return [y + 1.402 * v, y - 0.344 * u - 0.714 * v, y + 1.772 * u];
    }];
  }
  if (bayer) {
    const [red, green, blue] = [..."rgb"].map((name) => (bayer.indexOf(name) >> 1) * step + (bayer.indexOf(name) & 1)) as Rgb;
    return [1, () => (row, column) => {
      const at = (row & ~1) * step + (column & ~1);
      return [byte(at + red), byte(at + green), byte(at + blue)];
    }];
  }
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  if (encoding === "mono16" || encoding === "16uc1") {
    return [2, () => stretched(image, (row, column) => view.getUint16(row * step + 2 * column, !image.isBigEndian))];
  }
  if (encoding === "32fc1") {
    return [4, () => stretched(image, (row, column) => view.getFloat32(row * step + 4 * column, !image.isBigEndian))];
  }
  throw new Error(`Images in ${image.encoding} cannot be shown here: use Share, Open in Rerun`);
}

/** Grey from the least to the greatest value, as suits depth images. */
function stretched({ width, height }: RawImage, valueAt: (row: number, column: number) => number): (row: number, column: number) => Rgb {
  let [min, max] = [Infinity, -Infinity];
  for (let at = 0; at < width * height; at += 1) {
    const value = valueAt(Math.floor(at / width), at % width);
    if (Number.isFinite(value)) {
      min = Math.min(min, value);
      max = Math.max(max, value);
    }
  }
  return (row, column) => {
    const grey = (255 * (valueAt(row, column) - min)) / (max - min || 1);
    return [grey, grey, grey];
  };
}
