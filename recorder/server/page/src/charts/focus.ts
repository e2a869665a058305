/** Replaces an element's children, and restores the focus to the control with the same name, if any. */
export function replaceKeepingFocus(root: HTMLElement, ...content: Node[]): void {
  const name = (it: Element): string =>
    [it.tagName, it.getAttribute("aria-label") ?? it.closest("label")?.firstChild?.textContent ?? it.textContent].join(" ");
  const old = document.activeElement;
  const focused = old && root.contains(old) ? name(old) : undefined;
  root.replaceChildren(...content);
  const found = [...root.querySelectorAll<HTMLElement>("a, button, input, select, summary")].find((it) => name(it) === focused);
  const closed = found?.closest("details:not([open])")?.querySelector("summary");
  (closed ?? found)?.focus({ preventScroll: true });
}
