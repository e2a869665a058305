/** What each type of panel implements. */

import type { Range } from "../base/time.js";
import type { ChartActions } from "../charts/lines.js";
import type { Mark } from "../data/marks.js";
import type { Rows } from "../data/sql.js";
import type { PanelSpec } from "../view/view.js";

export interface LoadRequest {
  range: Range;
  /** How much earlier the range to compare with is. */
  shift?: number;
  /** The panel's size in pixels. */
  width: number;
  height: number;
  signal: AbortSignal;
}

/** What all data says about itself. Data is plain JSON, so that a snapshot can hold it. */
export interface PanelData {
  isEmpty: boolean;
  /** Whether it has a value from before the range to show even if that is empty. */
  showsEarlierValue?: boolean;
  /** Set if there are more series than it has. */
  ranked?: { shown: number; total: number } | undefined;
  /** What else it leaves out. */
  note?: string | undefined;
  /** What the server has warned of. */
  warning?: string | undefined;
  /** Whether a live update reads only the newest rows. */
  isIncremental?: boolean;
  /** Set if it does not follow the board's range. */
  range?: Range | undefined;
}

export interface Renderer<D> {
  element: HTMLElement;
  draw(data: D, range: Range, marks: Mark[]): void;
}

export interface PanelKind<D extends PanelData> {
  /** The rows of the grid that it takes by default. */
  height: number;
  /** Whether its data is that at the position of playback. */
  followsPlayback?: boolean;
  hasTimeAxis?: boolean;
  /** `previous` is the last result of a live panel. */
  load(spec: PanelSpec, request: LoadRequest, previous?: D): Promise<D>;
  render(spec: PanelSpec, actions: ChartActions, signal: AbortSignal): Renderer<D>;
  /** What a panel of fields shows, for a CSV file. */
  rows?(data: D): Rows;
  /** The times of each series, from which a live board tells whether its data has stopped. */
  seriesTimes?(data: D): number[][];
}
