// A real `zeroscale up`, its `zeroscale ui`, and a page in Chromium. Arguments: ZEROSCALE TESTAPP [--goals].

import axe from "axe-core";
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { launch } from "../browser.js";

export const [zeroscale, testapp] = process.argv.slice(2);
/** The goals for speed need an idle machine, so only `campaign dashboard` asks for them. */
const JUDGES_GOALS = process.argv.includes("--goals");
/** The goal for showing a change. */
export const SHOWN_MS = 2000;
/** The guard against hanging. */
const TIMEOUT_MS = 60_000;

/** A Knative Service. JSON is YAML too. */
export function service(name, command, scaling = {}, spec = {}) {
  const annotations = Object.fromEntries(
    Object.entries(scaling).map(([key, value]) => [`autoscaling.knative.dev/${key}`, value]),
  );
  const template = { metadata: { annotations }, spec: { ...spec, containers: [{ command }] } };
  return JSON.stringify({
    apiVersion: "serving.knative.dev/v1",
    kind: "Service",
    metadata: { name },
    spec: { template },
  });
}

/** Runs `test` with everything started, and ends it all afterwards. `flags` are for `up`. */
export async function withDashboard(services, test, flags = []) {
  const folder = mkdtempSync(`${tmpdir()}/dashboard-`);
  const file = `${folder}/services.yaml`;
  const children = [];
  const env = { ...process.env, XDG_RUNTIME_DIR: folder, ZEROSCALE_STATE_DIR: `${folder}/state` };
  const command = async (...words) => (await promisify(execFile)(zeroscale, words, { env })).stdout;
  async function start(...words) {
    const child = spawn(zeroscale, words, { env, stdio: ["ignore", "pipe", "inherit"] });
    const exited = once(child, "exit");
    children.push({ child, exited });
    const [line] = await Promise.race([once(createInterface(child.stdout), "line"), exited]);
    return { child, exited, url: new URL(String(line).replace(/.* /, "")) };
  }
  const startUp = (listen) =>
    start("up", "--listen", listen, "--log-level", "error", "--shutdown-timeout", "100ms", ...flags, file);
  const browser = await launch();
  try {
    writeFileSync(file, services.join("\n---\n"));
    const up = await startUp("127.0.0.1:0");
    const ui = await start("ui");
    const page = await browser.newPage({ viewport: { width: 1280, height: 860 } });
    page.setDefaultTimeout(TIMEOUT_MS);
    const problems = [];
    page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== ui.url.origin) problems.push(`loads ${request.url()}`);
    });
    const send = (name, path = "/") =>
      get({ host: up.url.hostname, port: up.url.port, path, headers: { host: `${name}.localhost` } });
    const status = async (name) => {
      const { body } = await get({ socketPath: `${folder}/zeroscale/${up.child.pid}.sock`, path: "/status" });
      return JSON.parse(body).revisions.find((revision) => revision.service === name);
    };
    await test({ page, problems, up, ui, file, send, status, command, startUp });
  } finally {
    await browser.close();
    children.forEach(({ child }) => child.kill());
    await Promise.all(children.map(({ exited }) => exited));
    rmSync(folder, { recursive: true });
  }
}

/** A failed exchange has status 0. */
async function get(options) {
  try {
    const [response] = await once(http.get(options), "response");
    return { status: response.statusCode, body: await text(response) };
  } catch (error) {
    return { status: 0, body: error.message };
  }
}

/** Repeats `check` until it no longer throws, and returns the time then. */
export async function eventually(check) {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      await check();
      return performance.now();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await setTimeout(25);
  }
}

/** The overview's cells for a service. */
export async function row(page, name) {
  const cells = page.locator("tbody tr", { has: page.locator(`a:text-is("${name}")`) }).locator("td");
  const [state, pods, lastUsed, sleepsIn, memory, asleep, inFlight, held, rate, decision] =
    await cells.allTextContents();
  return { state, pods, lastUsed, sleepsIn, memory, asleep, inFlight, held, rate, decision };
}

export function names(page) {
  return page.locator("tbody th > a").allTextContents();
}

export function print(what, milliseconds) {
  console.log(`${what}: ${milliseconds.toFixed(milliseconds < 10 ? 2 : 0)} ms`);
}

/** Prints a time. With --goals, it must be below its goal. */
export function judge(what, milliseconds, goal) {
  print(what, milliseconds);
  if (JUDGES_GOALS) assert(milliseconds < goal, `${what}: the goal is ${goal} ms`);
}

/** Checks the view in light, dark and narrow form. With $SCREENSHOTS, it saves each in that folder. */
export async function inspect(page, view, forms = ["narrow", "dark", "light"]) {
  await page.evaluate(axe.source);
  for (const form of forms) {
    const [colorScheme, width] = [form === "dark" ? "dark" : "light", form === "narrow" ? 360 : 1280];
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 860 });
    const overflowing = (all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.className);
    await eventually(async () =>
      assert.deepEqual(await page.locator("html, .top, .card").evaluateAll(overflowing), []),
    );
    const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
    const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    assert.deepEqual(
      serious.map(({ id, nodes }) => `${view}, ${form}: ${id} at ${nodes[0].html}`),
      [],
    );
    const folder = process.env.SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/${view}-${form}.png`, fullPage: true });
  }
}
