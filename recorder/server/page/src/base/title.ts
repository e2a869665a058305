/** The title of the browser's tab. */

let [heading, recording] = ["", ""];

function update(): void {
  document.title = [heading, recording, "Tidewire"].filter(Boolean).join(" · ");
}

export function setTitle(text: string): void {
  heading = text;
  update();
}

export function setRecordingName(name: string): void {
  recording = name;
  update();
}
