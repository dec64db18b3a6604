// Writes the committed assets. With --check, it fails if one of them differs from its sources.

import { build } from "esbuild";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

/** @type {import("esbuild").BuildOptions} */
const common = { bundle: true, minify: true, format: "iife", target: "es2022", legalComments: "none" };

/** @type {(name: string) => string} */
const license = (name) => `${name}\n\n${readFileSync(`node_modules/${name}/LICENSE`, "utf8").trim()}\n`;

const notice = "/*! Includes Preact and uPlot, under the MIT license: see licenses.txt */";
// The simulator's report is one file, so it carries the whole licence.
const reportNotice = `/*! Includes ${license("uplot")}*/`;

/** @type {import("esbuild").BuildOptions[]} */
const builds = [
  { entryPoints: { app: "src/main.tsx" }, outdir: "../assets", banner: { js: notice, css: notice } },
  {
    entryPoints: ["src/index.html", "src/icon.svg"],
    outdir: "../assets",
    loader: { ".html": "copy", ".svg": "copy" },
  },
  { entryPoints: { report: "report/main.ts" }, outdir: "../../simulator/assets", banner: { js: reportNotice } },
];

const files = [{ path: "../assets/licenses.txt", text: ["preact", "uplot"].map(license).join("\n\n") }];
for (const options of builds) {
  files.push(...(await build({ ...common, ...options, write: false })).outputFiles);
}
for (const { path, text } of files) {
  if (!process.argv.includes("--check")) {
    writeFileSync(path, text);
  } else if (!existsSync(path) || readFileSync(path, "utf8") !== text) {
    console.error(`${path} is out of date: run crates/tools/dashboard/web/run build`);
    process.exitCode = 1;
  }
}
