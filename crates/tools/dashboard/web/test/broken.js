// Each state of a broken service, as the page, `status` and `why` show it.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { eventually, inspect, names, row, testapp, withDashboard } from "./support.js";

const MARKUP = "<img src=x onerror=alert(1)><b>no database</b>";
const node = (script) => [process.execPath, "-e", script];
const server = (status) =>
  `require("http").createServer((q, r) => r.writeHead(${status}).end()).listen(process.env.PORT, "127.0.0.1")`;
const UNTIL_SICK = 'require("fs").existsSync("services.yaml.sick") ? 503 : 200';
const UNREAD = { url: "http://127.0.0.1:1", valueLocation: "jobs", targetValue: "5" };
const brief = { "sleep-after": "1s" };
const APPS = {
  exits: { command: `test -e services.yaml.mended && exec ${testapp}; echo '${MARKUP}' >&2; exit 3`, ...brief },
  dependant: { command: [testapp], needs: [{ name: "exits", ready: true }], ...brief },
  silent: { command: "sleep 1000", "start-timeout": "1s", ...brief },
  module: { command: node('require("no-such-" + "module")'), ...brief },
  crasher: { command: "sleep 1; echo lost >&2; exit 7", worker: true },
  hung: { command: node(server(UNTIL_SICK)), "readiness-path": "/", "min-scale": 1, "start-timeout": "30m" },
  errors: { command: node(server(500)), "sleep-after": "1h" },
  edited: { command: [testapp], "min-scale": 1 },
  unread: { command: [testapp], triggers: [{ type: "metrics-api", name: "jobs", metadata: UNREAD }] },
  typo: { command: [testapp], "max-scale": "many" },
  healthy: { command: [testapp] },
};
const FAILED_STARTS = ["exits", "dependant", "silent", "module"];
/** The state of each, and its cause. */
const BROKEN = {
  exits: ["Failing", /^`.*` exited with code 3 .*no database/],
  dependant: ["Failing", /^it needs exits, which cannot start: /],
  silent: ["Failing", /^`.*sleep 1000` did not (open|respond on) port/],
  module: ["Failing", /exited with code 1 .*Cannot find module 'no-such-module'/],
  crasher: ["Failing", /^it keeps crashing: .*exited with code 7/],
  hung: ["Not ready", /^its readiness probe fails/],
  errors: ["Degraded", /^100 % of its last \d requests got a 5xx response/],
  edited: ["Edit failed", /exited with code 1/],
  unread: ["Trigger failing", /^the trigger jobs fails: /],
  typo: ["Invalid", /apps\.typo\.max-scale: /],
};

await withDashboard([JSON.stringify({ apps: APPS })], async (world) => {
  await world.page.goto(world.ui.url.href);
  for (const step of [breakAll, allAgree, listClipsNothing, viewsExplain, aStartEndsTheMark]) await step(world);
  assert.deepEqual(world.problems, []);
});

const ALWAYS = { command: [testapp], "min-scale": 1 };
await withDashboard(
  [JSON.stringify({ apps: { first: ALWAYS, second: ALWAYS } })],
  async ({ page, ui }) => {
    await page.goto(`${ui.url.href}#group=problem`);
    await eventually(async () => {
      const { state, decision } = await row(page, ...(await names(page)));
      assert.deepEqual([state, decision], ["No room", "--max-pods is reached"]);
    });
  },
  ["--max-pods", "1"],
);

async function breakAll({ file, send, status }) {
  for (const name of ["hung", "edited"]) assert.equal((await send(name)).status, 200);
  writeFileSync(`${file}.sick`, "");
  writeFileSync(file, JSON.stringify({ apps: { ...APPS, edited: { ...APPS.edited, command: "false" } } }));
  for (let n = 0; n < 3; n++) assert.equal((await send("errors")).status, 500);
  for (const name of FAILED_STARTS) assert((await send(name)).status >= 500, name);
  // Zeroscale has given them up, and would try again for the next request.
  for (const name of FAILED_STARTS) {
    await eventually(async () => {
      const { wanted, pods, trouble } = await status(name);
      assert.deepEqual([name, wanted, pods, trouble], [name, 0, [], null]);
    });
  }
}

async function allAgree({ page, command, send }) {
  for (const [name, [state, cause]] of Object.entries(BROKEN)) {
    await eventually(async () => {
      const shown = await row(page, name);
      assert.equal(shown.state, state, name);
      assert.match(shown.decision, cause);
      assert.match(await command("status"), new RegExp(`^${name} +${state.toLowerCase()} `, "m"));
      if (state === "Invalid") return;
      const [{ verdict }] = JSON.parse(await command("why", name, "--json"));
      assert.equal(verdict.state, state.toLowerCase());
      assert.match(verdict.problems[0], cause);
    });
  }
  const [, mistake] = BROKEN.typo;
  for (const word of ["status", "why"]) await assert.rejects(command(word, "typo"), { stderr: mistake });
  assert.match((await send("typo")).body, mistake);
  await page.getByRole("button", { name: `Problems ${Object.keys(BROKEN).length}` }).click();
  await eventually(async () => assert.deepEqual(await names(page), Object.keys(BROKEN).toSorted()));
  await page.getByRole("button", { name: "All" }).click();
}

/** The texts that are cut off, leave their cell, or come within 4 pixels of their neighbour's. */
function crowded(cells) {
  const extent = (cell) => {
    const range = document.createRange();
    range.selectNodeContents(cell);
    return range.getBoundingClientRect();
  };
  const isCrowded = (cell) => {
    const [own, next] = [extent(cell), cell.nextElementSibling && extent(cell.nextElementSibling)];
    const touches = next?.width > 0 && own.width > 0 && next.top < own.bottom && next.left - own.right < 4;
    const isCut = (one) => one.scrollWidth > one.clientWidth || one.scrollHeight > one.clientHeight;
    return touches || [cell, ...cell.querySelectorAll("p")].some(isCut);
  };
  return cells.filter(isCrowded).map((cell) => `${cell.dataset.label ?? cell.className}: ${cell.textContent}`);
}

async function listClipsNothing({ page }) {
  for (const width of [320, 360, 375, 441, 800, 1181, 1280]) {
    await page.setViewportSize({ width, height: 860 });
    assert.deepEqual(await page.locator("tbody :is(th, td)").evaluateAll(crowded), [], `at ${width} pixels`);
  }
  await inspect(page, "broken");
}

async function viewsExplain({ page }) {
  const lines = { exits: MARKUP, module: "Error: Cannot find module 'no-such-module'", crasher: "lost" };
  for (const [name, [state]] of Object.entries(BROKEN)) {
    await page.getByRole("link", { name, exact: true }).click();
    await page.locator(".title .badge", { hasText: state }).waitFor();
    await page.locator(".view .notice").first().waitFor();
    if (name in lines) await page.locator(".output", { hasText: lines[name] }).waitFor();
    assert.equal(await page.locator("main img, main b").count(), 0);
    await inspect(page, `broken-${name}`, name === "module" ? ["narrow", "light"] : ["narrow"]);
    await page.getByRole("link", { name: "All services" }).click();
  }
}

async function aStartEndsTheMark({ page, file, send }) {
  writeFileSync(`${file}.mended`, "");
  assert.equal((await send("dependant")).status, 200);
  for (const name of ["exits", "dependant"]) {
    await eventually(async () => assert.equal((await row(page, name)).state, "Asleep"));
  }
  assert.equal((await row(page, "silent")).state, "Failing");
}
