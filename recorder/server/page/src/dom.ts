/** DOM helpers. User-supplied names are inserted as text, never as markup. */

type Child = Node | string | number;

/** An element with attributes, listeners (`onclick`) and children. */
export function el<K extends keyof HTMLElementTagNameMap>(
  name: K,
  attributes: Record<string, string | boolean | ((event: Event) => void)> = {},
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      element.addEventListener(key.replace(/^on/, ""), value);
    } else if (typeof value === "boolean") {
      element.toggleAttribute(key, value);
    } else {
      element.setAttribute(key, value);
    }
  }
  element.append(...children.map((child) => (child instanceof Node ? child : String(child))));
  return element;
}

/** Updates an element's children in place, so that focus and selection are preserved. */
export function patch(element: Element, ...content: Node[]): void {
  content.forEach((node, at) => {
    const old = element.childNodes[at];
    if (!old) {
      element.append(node);
    } else if (old.nodeName !== node.nodeName) {
      old.replaceWith(node);
    } else if (old instanceof Element && node instanceof Element) {
      for (const { name } of [...old.attributes]) {
        old.toggleAttribute(name, node.hasAttribute(name));
      }
      for (const { name, value } of [...node.attributes]) {
        if (old.getAttribute(name) !== value) {
          old.setAttribute(name, value);
        }
      }
      patch(old, ...node.childNodes);
    } else if (old.nodeValue !== node.nodeValue) {
      old.nodeValue = node.nodeValue;
    }
  });
  while (element.childNodes.length > content.length) {
    element.lastChild?.remove();
  }
}

/** A table with a header row. Numeric columns are right-aligned. */
export function table(caption: string, head: string[], rows: Child[][]): HTMLTableElement {
  const isNumber = (value: Child): boolean => typeof value === "number" || (typeof value === "string" && NUMBER.test(value));
  const kinds = head.map((_, at) => (rows.every((row) => isNumber(row[at] ?? "")) ? "number" : "text"));
  const cell = (value: Child, at: number): HTMLElement => el("td", { class: kinds[at] ?? "text" }, value);
  return el(
    "table",
    {},
    el("caption", {}, caption),
    el("thead", {}, el("tr", {}, ...head.map((name, at) => el("th", { scope: "col", class: kinds[at] ?? "text" }, name)))),
    el("tbody", {}, ...rows.map((row) => el("tr", {}, ...row.map(cell)))),
  );
}

/** A number with its unit, or an empty cell. */
const NUMBER = /^(-?[\d.,]+ ?([kMGT]?B?|[µm]?s)(\/s)?)?$/;

/** Formats seconds as `85 µs` or `12.3 ms`. */
export function formatDuration(seconds: number): string {
  const steps: [number, string][] = [[1, "s"], [1e-3, "ms"]];
  const [size, unit] = steps.find(([size]) => seconds >= size) ?? [1e-6, "µs"];
  return `${String(Number((seconds / size).toPrecision(3)))} ${unit}`;
}

/** `1234567` as `1.23 M`. */
export function formatSi(value: number, unit = ""): string {
  const steps: [number, string][] = [[1e12, "T"], [1e9, "G"], [1e6, "M"], [1e3, "k"]];
  const [size, letter] = steps.find(([size]) => Math.abs(value) >= size) ?? [1, ""];
  const number = Number((value / size).toPrecision(3)).toString();
  return `${number} ${letter}${unit}`.trim();
}
