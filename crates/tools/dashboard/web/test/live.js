// The page follows a few services under load.

import assert from "node:assert/strict";
import { appendFileSync, writeFileSync } from "node:fs";
import { SHOWN_MS, eventually, inspect, judge, names, print, row, service, testapp, withDashboard } from "./support.js";

const MARKUP = "<img src=x onerror=alert(1)><b>no database</b>";
const SERVICES = [
  service("shop", [testapp], { window: "6s", "max-scale": "3" }, { containerConcurrency: 2 }),
  service("busy", [testapp, "--work", "50"], { window: "6s", "target-burst-capacity": "0" }),
  service("broken", ["sh", "-c", `echo '${MARKUP}' >&2; exit 3`]),
  service("idle", [testapp]),
];
const LONG = "/work/3600000";

await withDashboard(SERVICES, async (world) => {
  let loading = true;
  const clients = Array.from({ length: 4 }, async () => {
    while (loading) assert.equal((await world.send("busy")).status, 200);
  });
  try {
    await world.page.goto(world.ui.url.href);
    for (const step of [changesShow, overviewMatches, keyboardWorks, serviceViewsMatch, badEditShows])
      await step(world);
  } finally {
    loading = false;
    await Promise.all(clients);
  }
  await lossesShow(world);
});

async function changesShow({ page, send, status }) {
  async function measure(what, name, requests, inStatus, onPage) {
    const sent = performance.now();
    for (let n = 0; n < requests; n++) void send(name, LONG);
    const [reported, shown] = await Promise.all([
      eventually(async () => assert(inStatus(await status(name)), `${what} in the status`)),
      eventually(async () => assert(onPage(await row(page, name)), `${what} on the page`)),
    ]);
    print(`${what}, from the request to the status API`, reported - sent);
    print(`${what}, from the request to the page`, shown - sent);
    judge(`${what}, from the status API to the page`, shown - reported, SHOWN_MS);
  }
  await eventually(async () => assert.equal((await row(page, "shop")).state, "Asleep"));
  await measure(
    "wake",
    "shop",
    1,
    ({ ready }) => ready === 1,
    ({ pods }) => pods?.startsWith("1"),
  );
  await measure(
    "scale-out",
    "shop",
    7,
    ({ ready }) => ready === 3,
    ({ pods }) => pods === "3",
  );
  await measure(
    "failed start",
    "broken",
    1,
    ({ trouble }) => trouble,
    ({ state }) => state === "Failing",
  );
}

async function overviewMatches({ page, status }) {
  await eventually(async () => {
    const [shop, shown] = [await status("shop"), await row(page, "shop")];
    assert.deepEqual([shop.ready, shop.in_flight, shop.held, shop.path], [3, 6, 2, "activator"]);
    assert.deepEqual([shown.pods, shown.inFlight, shown.held, shown.lastUsed], ["3", "6", "2", "now"]);
    assert.match(`${shown.sleepsIn}, ${shown.memory}, ${shown.asleep}`, /^[4-6] s, [\d.]+ MiB, \d\d?%$/);
    assert.match(shown.decision, /^its load asks for \d+ pods, but max-scale is 3$/);
  });
  await eventually(async () => {
    const [busy, shown] = [await status("busy"), await row(page, "busy")];
    // Four clients send at most 80 requests of 50 ms per second.
    assert(busy.request_rate > 0 && busy.request_rate < 90, `${busy.request_rate} requests/s`);
    assert(Math.abs(Number(shown.rate) - busy.request_rate) < 0.06);
    assert.equal(busy.path, "direct");
    assert.match(shown.decision, /It (has|keeps) \d+ pods?, [a-z -]+$/);
  });
  const idle = Object.values(await row(page, "idle")).slice(0, -1);
  assert.deepEqual(idle, ["Asleep", "0", "–", "–", "–", "100%", "0", "0", "0"]);
  assert((await row(page, "broken")).decision.includes(MARKUP));
  assert.equal(await page.locator("main img, main b").count(), 0);
  await inspect(page, "overview");
}

async function keyboardWorks({ page }) {
  const listed = (...expected) => eventually(async () => assert.deepEqual(await names(page), expected));
  await listed("broken", "busy", "shop", "idle");
  await page.getByRole("button", { name: "Held" }).press("Enter");
  await listed("shop", "broken", "busy", "idle");
  await page.getByRole("button", { name: /^Asleep/ }).press("Space");
  await listed("idle");
  await page.getByRole("button", { name: "All" }).press("Space");
  await page.keyboard.type("/SHO");
  await listed("shop");
  for (let tabs = 0; (await page.evaluate(() => document.activeElement.textContent)) !== "shop"; tabs++) {
    assert(tabs < 20, "Tab reaches the service's link");
    await page.keyboard.press("Tab");
  }
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "shop" }).waitFor();
}

async function serviceViewsMatch({ page, send, status }) {
  const card = (name) => page.locator("section", { has: page.getByRole("heading", { name }) });
  const legend = async (name) => (await card(name).locator(".legend strong").allTextContents()).map(Number);
  const open = async (name) => {
    await page.getByRole("link", { name: "All services" }).click();
    await page.getByRole("searchbox").fill("");
    await page.getByRole("link", { name, exact: true }).click();
  };
  await eventually(async () => {
    const [shop, load] = [await status("shop"), await legend("Load")];
    [shop.stable, shop.panic, shop.target * 3].forEach((value, index) => assert(Math.abs(load[index] - value) < 0.06));
    assert.deepEqual(await legend("Pods"), [shop.wanted, shop.ready]);
    assert.deepEqual(
      await page.locator(".decisions p").allTextContents(),
      shop.decisions.map(({ why }) => why),
    );
  });
  assert.match(await page.locator(".tiles").first().textContent(), /saved[1-9]\d* \d+% less than 3 pods always on/);

  await open("busy");
  await card("Cold starts").getByText("1 in all").waitFor();
  assert.match(await page.locator(".tiles").first().textContent(), /PathDirect/);
  assert.match(await page.locator(".tiles.use").textContent(), /by GET \/ from 127\.0\.0\.1/);
  const [p50] = await card("Latency").locator("tbody td").allTextContents();
  assert.match(p50, /^((4[89]|[5-9]\d|[\d,]{3,}) ms|[\d.]+ s)$/, "its requests take at least 50 ms");
  const { start } = (await status("busy")).cold_starts[0].phase_seconds;
  const [value, unit] = (await page.locator(".phases div", { hasText: "App start" }).locator("dd").textContent()).split(
    " ",
  );
  const shown = value.replace(/[<,]/, "") / (unit === "ms" ? 1000 : 1);
  assert(Math.abs(shown - start) <= (unit === "ms" ? 0.001 : 0.05), `${value} ${unit} for ${start} s`);
  await inspect(page, "service");

  await open("broken");
  await Promise.all([1, 2, 3].map(() => send("broken")));
  await eventually(async () => {
    assert.deepEqual((await status("broken")).rejections, { start_failed: 4 });
    assert.equal(await card("Rejections").locator("li").textContent(), "start_failed4");
  });
  assert((await page.locator("samp").textContent()).includes(MARKUP));
  assert.equal(await page.locator("main img, main b").count(), 0);
  await inspect(page, "failing", ["dark"]);
  await page.getByRole("link", { name: "All services" }).click();
}

async function badEditShows({ page, file, send }) {
  const problems = (count) => page.getByRole("button", { name: `Problems ${count}` }).waitFor();
  await problems(1);
  writeFileSync(file, [...SERVICES.slice(0, -1), service("idle", ["false"])].join("\n---\n"));
  await eventually(async () => {
    // The edit of a sleeping service is tried at its next request.
    assert.equal((await send("idle")).status, 200);
    assert.equal((await row(page, "idle")).state, "Edit failed");
  });
  await problems(2);
  appendFileSync(file, "\n---\n{unclosed");
  await page.getByRole("alert").getByText("services.yaml").waitFor();
  // The refused file has all services.
  await problems(SERVICES.length);
}

async function lossesShow({ page, problems, up, ui }) {
  up.child.kill();
  await page.getByText(`Lost the instance at ${up.url.host}`).waitFor();
  const { state, pods, held } = await row(page, "shop");
  assert.deepEqual([state, pods, held], ["Unknown", "n/a", "n/a"]);
  await inspect(page, "lost", ["light"]);
  // The browser itself logs the failed requests that follow.
  assert.deepEqual(problems, []);
  ui.child.kill();
  await page.getByRole("status").getByText("Disconnected").waitFor();
  await page.getByText("The figures below are from").waitFor();
}
