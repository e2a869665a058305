/** The panels of a board: it keeps them in step with the view, and tells the board what the user does with them. */

import { openRuleDialog } from "../alerts/create.js";
import { errorMessage } from "../base/server.js";
import type { Range } from "../base/time.js";
import { cursor } from "../charts/cursor.js";
import type { FieldRef } from "../data/fields.js";
import type { Tags } from "../data/sql.js";
import { Panel, type PanelActions } from "../panels/panel.js";
import { comparisonShift, type PanelSpec, type View, withVariables } from "../view/view.js";
import { editAnnotation } from "./annotations.js";
import { editPanel } from "./editor.js";
import { Grid, placeOf } from "./grid.js";
import { dataExtent, type ViewState } from "./state.js";

interface Entry {
  spec: PanelSpec;
  /** What it shows. A panel is rebuilt when that changes. */
  key: string;
  panel: Panel;
  item: HTMLElement;
}

export class Panels {
  private entries: Entry[] = [];
  private readonly grid: Grid;

  constructor(
    element: HTMLElement,
    private readonly state: ViewState,
    private readonly report: (problem: string) => void,
    private readonly signal: AbortSignal,
  ) {
    this.grid = new Grid(element, () => { state.change({ panels: this.placedSpecs() }); }, signal);
  }

  get all(): Panel[] {
    return this.entries.map(({ panel }) => panel);
  }

  /** The view's panels with the places that they have now. */
  placedSpecs(): PanelSpec[] {
    return this.entries.map(({ spec, item }) => {
      const grid = this.grid.placeOf(item);
      return grid ? { ...spec, grid } : spec;
    });
  }

  /** Adds, moves and removes panels to match the view. Returns the new ones. */
  update(view: View): Panel[] {
    const old = [...this.entries];
    const wanted = view.panels.map((spec) => {
      const key = JSON.stringify([{ ...withVariables(spec, view.variables), grid: undefined }, spec.series]);
      const at = old.findIndex((it) => it.key === key);
      return { spec, key, kept: at < 0 ? undefined : old.splice(at, 1)[0] };
    });
    this.grid.batch(() => {
      for (const { panel, item } of old) {
        panel.destroy();
        this.grid.remove(item);
      }
      this.entries = wanted.map(({ spec, key, kept }) => {
        if (kept && spec.grid) {
          this.grid.move(kept.item, spec.grid);
        }
        return kept ? Object.assign(kept, { spec }) : this.create(spec, key, view);
      });
      this.grid.setFullScreen(this.entries[view.fullScreen ?? -1]?.item);
    });
    return this.all.filter((_, at) => !wanted[at]?.kept);
  }

  private create(spec: PanelSpec, key: string, { variables, panels }: View): Entry {
    const isFixed = (value: string): boolean => !variables.some(({ name }) => value === `$${name}`);
    const shared = Object.entries(spec.series[0]?.tags ?? {}).filter(([tag, value]) => isFixed(value) && spec.series.every(({ tags }) => tags[tag] === value));
    const index = (): number => this.entries.findIndex((it) => it.panel === panel);
    const panel: Panel = new Panel(withVariables(spec, variables), this.actions(index), this.signal, shared);
    return { spec, key, panel, item: this.grid.add(panel.element, placeOf(spec, panels.length === 1)) };
  }

  private actions(index: () => number): PanelActions {
    const { state, signal } = this;
    const own = (): PanelSpec => this.placedSpecs()[index()] ?? { type: "line", series: [] };
    const substituted = (): PanelSpec => withVariables(own(), state.view.variables);
    const replace = (...specs: PanelSpec[]): void => { state.change({ panels: this.placedSpecs().toSpliced(index(), 1, ...specs) }); };
    const jumpToData = async (): Promise<void> => {
      const time = await dataExtent([own()], signal);
      if (time) {
        state.change({ time });
      } else {
        this.report("The panel's tables have no data");
      }
    };
    return {
      zoom: (time: Range) => { state.change({ time }); },
      seek: (time) => { cursor.moveTo(state.isMoving ? undefined : time); },
      isLive: () => typeof state.view.time === "number",
      filter: (table, tags) => { this.filter(table, tags); },
      edit: () => { editPanel(own(), state.view.variables, replace, signal); },
      annotate: (annotation) => { editAnnotation(annotation, substituted().series, signal); },
      createRule: () => { openRuleDialog(substituted()); },
      toggleFullScreen: () => { state.change({ fullScreen: state.view.fullScreen === index() ? undefined : index() }); },
      remove: () => { replace(); },
      rank: (rank) => { replace({ ...own(), rank }); },
      clearTag: (tag) => {
        const value = own().series[0]?.tags[tag];
        const without = (ref: FieldRef): FieldRef => ({ ...ref, tags: Object.fromEntries(Object.entries(ref.tags).filter(([key, it]) => key !== tag || it !== value)) });
        // A filter that all panels have is cleared in all.
        const isEverywhere = state.view.panels.every(({ series }) => series.every(({ tags }) => tags[tag] === value));
        state.change({ panels: this.placedSpecs().map((spec, at) => (isEverywhere || at === index() ? { ...spec, series: spec.series.map(without) } : spec)) });
      },
      jumpToData: () => void jumpToData().catch((error: unknown) => { this.report(errorMessage(error)); }),
    };
  }

  /** Narrows all panels of a table to a series. A tag that has a variable is set through that. */
  private filter(table: string, tags: Tags): void {
    const { variables } = this.state.view;
    const isVariable = (value: string | undefined): boolean => variables.some(({ name }) => value === `$${name}`);
    const narrow = (ref: FieldRef): FieldRef =>
      ref.table === table ? { ...ref, tags: { ...ref.tags, ...Object.fromEntries(Object.entries(tags).filter(([tag]) => !isVariable(ref.tags[tag]))) } } : ref;
    this.state.change({
      variables: variables.map((it) => (Object.hasOwn(tags, it.tag) ? { ...it, value: tags[it.tag] ?? "" } : it)),
      panels: this.placedSpecs().map((spec) => ({ ...spec, series: spec.series.map(narrow) })),
    });
  }

  load(panels = this.all): void {
    const { range, view } = this.state;
    panels.forEach((panel) => void panel.load(range, comparisonShift(view)));
  }
}
