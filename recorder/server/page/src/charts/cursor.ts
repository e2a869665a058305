/** The one cursor of all panels. */

/** The time under the pointer, and the position of playback. It emits `hover` and `position` when they change. */
class Cursor extends EventTarget {
  private hovered: number | undefined;
  private played: number | undefined;

  get position(): number | undefined {
    return this.played;
  }

  /** The time whose values are shown. */
  get time(): number | undefined {
    return this.hovered ?? this.played;
  }

  hover(time: number | undefined): void {
    this.hovered = time;
    this.dispatchEvent(new Event("hover"));
  }

  moveTo(time: number | undefined): void {
    this.played = time;
    this.dispatchEvent(new Event("position"));
  }

  /** Calls `call` whenever `time` may have changed. */
  watch(call: () => void, signal: AbortSignal): void {
    this.addEventListener("hover", call, { signal });
    this.addEventListener("position", call, { signal });
  }
}

export const cursor = new Cursor();
