// Draws the README's picture: the demo's service during its second round of load.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { launch } from "./browser.js";

const [program, path] = process.argv.slice(2);
if (!program || !path) throw new Error("usage: run screenshot PROGRAM FILE");

const browser = await launch();
const demo = spawn(program, ["demo", "--ui"], { stdio: ["ignore", "pipe", "inherit"] });
try {
  const lines = createInterface(demo.stdout);
  const [first] = await once(lines, "line");
  const page = await browser.newPage({ viewport: { width: 1200, height: 820 }, deviceScaleFactor: 1.5 });
  await page.goto(String(first).replace(/.* /, ""));
  await page.getByRole("link", { name: "sample" }).click();
  // The demo prints a line after each round, and the next one peaks from 16 s to 25 s later.
  await once(lines, "line");
  await setTimeout(23_000);
  await page.screenshot({ path });
} finally {
  demo.kill();
  await browser.close();
}
