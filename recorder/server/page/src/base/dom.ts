/** DOM helpers. User-supplied names are inserted as text, never as markup. */

export type Child = Node | string | number;
type Attributes = Record<string, string | boolean | ((event: Event) => void)>;

function fill<E extends Element>(element: E, attributes: Attributes, children: Child[]): E {
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      element.addEventListener(key.replace(/^on/, ""), value);
    } else if (typeof value === "boolean") {
      element.toggleAttribute(key, value);
    } else {
      setAttribute(element, key, value);
    }
  }
  element.append(...children.map((child) => (child instanceof Node ? child : String(child))));
  return element;
}

/** The content security policy forbids the attribute `style`, but allows the property. */
function setAttribute(element: Element, name: string, value: string): void {
  if (name === "style" && (element instanceof HTMLElement || element instanceof SVGElement)) {
    element.style.cssText = value;
  } else {
    element.setAttribute(name, value);
  }
}

/** An element with attributes, listeners (`onclick`) and children. */
export function el<K extends keyof HTMLElementTagNameMap>(name: K, attributes: Attributes = {}, ...children: Child[]): HTMLElementTagNameMap[K] {
  return fill(document.createElement(name), attributes, children);
}

/** The same for SVG. */
export function svg<K extends keyof SVGElementTagNameMap>(name: K, attributes: Attributes = {}, ...children: Child[]): SVGElementTagNameMap[K] {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

export function button(text: Child, onclick: (event: Event) => void, attributes: Attributes = {}): HTMLButtonElement {
  return el("button", { type: "button", onclick, ...attributes }, text);
}

/** A drop-down list of values with their labels. */
export function select(options: [string, string][], value: string, onChange: (value: string) => void, attributes: Attributes = {}): HTMLSelectElement {
  const list = el("select", attributes, ...options.map(([it, label]) => el("option", { value: it, selected: it === value }, label)));
  list.addEventListener("change", () => { onChange(list.value); });
  return list;
}

/** Makes the browser download a file. */
export function download(name: string, content: BlobPart, type: string): void {
  const address = URL.createObjectURL(new Blob([content], { type }));
  el("a", { href: address, download: name }).click();
  setTimeout(() => { URL.revokeObjectURL(address); }, 60_000);
}

/** Updates an element's children in place, so that focus and selection are preserved. Listeners are not copied. */
export function patch(element: Element, ...content: Node[]): void {
  content.forEach((node, at) => {
    const old = element.childNodes[at];
    if (!old) {
      element.append(node);
    } else if (old.nodeName !== node.nodeName) {
      old.replaceWith(node);
    } else if (old instanceof Element && node instanceof Element) {
      for (const { name } of [...old.attributes]) {
        if (!node.hasAttribute(name)) {
          old.removeAttribute(name);
        }
      }
      for (const { name, value } of [...node.attributes]) {
        if (old.getAttribute(name) !== value) {
          setAttribute(old, name, value);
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

/** A table with a header row. Numeric columns are right-aligned. Only screen readers get the caption. */
export function table(caption: string, head: string[], rows: Child[][]): HTMLTableElement {
  const isNumber = (value: Child): boolean => typeof value === "number" || (typeof value === "string" && NUMBER.test(value));
  const kinds = head.map((_, at) => (rows.every((row) => isNumber(row[at] ?? "")) ? "number" : "text"));
  const cell = (value: Child, at: number): HTMLElement => el("td", { class: kinds[at] ?? "text" }, value);
  return el(
    "table",
    {},
    el("caption", { class: "unseen" }, caption),
    el("thead", {}, el("tr", {}, ...head.map((name, at) => el("th", { scope: "col", class: kinds[at] ?? "text" }, name)))),
    el("tbody", {}, ...rows.map((row) => el("tr", {}, ...row.map(cell)))),
  );
}

/** A number with its unit, or an empty cell. */
const NUMBER = /^(-?[\d.,]+(e[-+]\d+)?( \S+( \S+)?|\/s)?)?$/;

/** A region that scrolls, also by keyboard. */
export function scrolling(label: string, ...children: Child[]): HTMLElement {
  return el("div", { class: "scroll", role: "group", "aria-label": label, tabindex: "0" }, ...children);
}
