/** Periodic work. */

/** The pause after a call is at least this multiple of its duration, so that a busy server gets fewer requests. */
export const PAUSE_FACTOR = 3;

/** Calls `call` now, and then periodically while the page is visible, until `signal` aborts. `call` must report its own errors. */
export function poll(intervalMs: number | (() => number), call: () => Promise<void> | void, signal: AbortSignal): void {
  const tick = async (isFirst: boolean): Promise<void> => {
    if (signal.aborted) {
      return;
    }
    const startedAt = performance.now();
    try {
      if (isFirst || !document.hidden) {
        await call();
      }
    } finally {
      const elapsed = performance.now() - startedAt;
      const interval = typeof intervalMs === "number" ? intervalMs : intervalMs();
      setTimeout(() => void tick(false), Math.max(interval - elapsed, Math.min(PAUSE_FACTOR * elapsed, 10 * interval)));
    }
  };
  void tick(true);
}

/** A controller that also aborts with `parent`. */
export function childController(parent: AbortSignal): AbortController {
  const child = new AbortController();
  if (parent.aborted) {
    child.abort();
  }
  parent.addEventListener("abort", () => { child.abort(); }, { signal: child.signal });
  return child;
}
