// The list's filter, group, sort and page survive a reload, and a look at one service.

import assert from "node:assert/strict";
import { eventually, names, testapp, withDashboard } from "./support.js";

const apps = Object.fromEntries(Array.from({ length: 120 }, (_, n) => [`app-${n}`, { command: [testapp] }]));
apps.other = { command: [testapp] };

await withDashboard([JSON.stringify({ apps })], async ({ page, problems, up, ui }) => {
  const startsWith = (name) => eventually(async () => assert.equal((await names(page))[0], name));
  await page.goto(ui.url.href);
  for (const text of [`other.localhost:${up.url.port}`, "default/other", "OTHER asleep"]) {
    await page.getByRole("searchbox").fill(text);
    await eventually(async () => assert.deepEqual(await names(page), ["other"]));
  }

  await page.getByRole("searchbox").fill("app- local");
  await page.getByRole("button", { name: /^Asleep/ }).click();
  await page.getByRole("button", { name: "Service" }).click();
  await page.getByRole("button", { name: "Service" }).click();
  await page.getByRole("button", { name: "Next" }).click();
  const isAsLeft = async () => {
    await startsWith("app-69");
    assert.equal(await page.getByRole("searchbox").inputValue(), "app- local");
    assert.match(await page.locator("[aria-pressed=true]").textContent(), /^Asleep/);
    assert.equal(await page.locator("[aria-sort=descending]").textContent(), "Service");
  };
  await isAsLeft();
  await page.reload();
  await isAsLeft();

  const link = page.getByRole("link", { name: "app-30", exact: true });
  for (const [reloads, usesHistory] of [
    [false, true],
    [true, true],
    [true, false],
  ]) {
    await link.click();
    if (reloads) await page.reload();
    await page.getByRole("heading", { name: "app-30" }).waitFor();
    await (usesHistory ? page.goBack() : page.getByRole("link", { name: "All services" }).click());
    await isAsLeft();
    const isInView = (one) => one.getBoundingClientRect().top >= 0 && one.getBoundingClientRect().top < innerHeight;
    if (usesHistory) assert(await link.evaluate(isInView), "the list is scrolled as it was left");
  }

  for (const [fragment, first] of [
    ["page=99", "app-100"],
    ["group=x&sort=%&order=1&page=-3", "app-0"],
  ]) {
    await page.goto(`${ui.url.href}#${fragment}`);
    await startsWith(first);
  }
  assert.deepEqual(problems, []);
});
