/** All types of panels. */

import type { PanelType } from "../view/view.js";
import { candlestick } from "./candlestick.js";
import { heatmap, histogram } from "./distribution.js";
import { image } from "./image.js";
import type { PanelData, PanelKind } from "./kind.js";
import { line, state } from "./line.js";
import { sample } from "./sample.js";
import { stat } from "./stat.js";
import { table } from "./table.js";
import { xy } from "./xy.js";

export const KINDS: Record<PanelType, PanelKind<PanelData>> = { line, state, stat, table, histogram, heatmap, xy, candlestick, sample, image };
