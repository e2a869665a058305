/** Modal dialogs. */

import { button, type Child, el } from "./dom.js";
import { RequestError } from "./server.js";

/** Shows a form. It closes when `submit` succeeds, and shows the error if that fails. Returns the dialog. */
export function openDialog(title: string, content: Child[], action: string, submit: () => Promise<void> | void, signal: AbortSignal): HTMLDialogElement {
  const errorBox = el("p", { role: "alert", class: "problem" });
  let isSubmitting = false;
  const onsubmit = async (event: Event): Promise<void> => {
    event.preventDefault();
    // A second click during a slow request must not save twice.
    if (isSubmitting) {
      return;
    }
    isSubmitting = true;
    try {
      await submit();
      dialog.close();
    } catch (error) {
      errorBox.textContent = error instanceof Error ? error.message : String(error);
      // The page behind it asks for a token.
      if (error instanceof RequestError && [401, 403].includes(error.status)) {
        dialog.close();
      }
    } finally {
      isSubmitting = false;
    }
  };
  const buttons = el("div", { class: "controls end" }, button("Cancel", () => { dialog.close(); }), el("button", { class: "primary" }, action));
  const form = el("form", { onsubmit: (event) => void onsubmit(event) }, el("h2", {}, title), ...content, errorBox, buttons);
  const dialog = el("dialog", { "aria-label": title, onclose: () => { dialog.remove(); } }, form);
  signal.addEventListener("abort", () => { dialog.remove(); });
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** A control with its label above it. */
export function labelled(label: string, control: HTMLElement): HTMLElement {
  return el("label", { class: "field" }, el("span", {}, label), control);
}
