// Makes what the binary carries: built/app.js and built/style.css. With --check it only says whether they are current.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

/** The licences of the bundled packages, as a comment. */
function licences(inputs) {
  const folders = new Set(inputs.flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.slice(0, 1) ?? []));
  const packages = new Map();
  for (const folder of [...folders].sort()) {
    const text = readFileSync(`${folder}/${readdirSync(folder).find((name) => /^licen[cs]e/i.test(name))}`, "utf8").replaceAll("\r", "").trim();
    packages.set(text, [...(packages.get(text) ?? []), folder.split("node_modules/").at(-1)]);
  }
  return `/*!\n${[...packages].map(([text, names]) => `${names.join(", ")}:\n\n${text}`).join("\n\n")}\n*/\n`;
}

const { outputFiles, metafile } = await build({
  entryPoints: { app: "src/main.ts", style: "src/style.css" },
  outdir: "built",
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  legalComments: "none",
  metafile: true,
  write: false,
});
for (const { path, text } of outputFiles) {
  const content = path.endsWith(".js") ? text + licences(Object.keys(metafile.inputs)) : text;
  if (!process.argv.includes("--check")) {
    writeFileSync(path, content);
  } else if (readFileSync(path, "utf8") !== content) {
    console.error(`${path} is older than its source: run make page`);
    process.exitCode = 1;
  }
}
