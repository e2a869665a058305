/** The choice between the light and the dark theme, which the browser remembers. */

import { select } from "./dom.js";

const STORAGE_KEY = "tidewire-theme";
const SYSTEM = "system";
const THEMES: [string, string][] = [[SYSTEM, "Auto"], ["light", "Light"], ["dark", "Dark"]];
const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

/** Emits `change` when the colours may have changed. */
export const themeEvents = new EventTarget();
systemIsDark.addEventListener("change", () => themeEvents.dispatchEvent(new Event("change")));

export function shownTheme(): "light" | "dark" {
  const chosen = document.documentElement.dataset["theme"];
  return chosen === "dark" || (chosen !== "light" && systemIsDark.matches) ? "dark" : "light";
}

function applyTheme(theme: string): void {
  document.documentElement.dataset["theme"] = theme;
  themeEvents.dispatchEvent(new Event("change"));
}

/** Applies the remembered theme, and returns the control that changes it. */
export function themeList(): HTMLElement {
  const remembered = localStorage.getItem(STORAGE_KEY) ?? SYSTEM;
  applyTheme(remembered);
  return select(THEMES, remembered, (theme) => {
    applyTheme(theme);
    localStorage.setItem(STORAGE_KEY, theme);
  }, { "aria-label": "Theme", title: "Theme" });
}
