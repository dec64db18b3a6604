// An instance stops and returns, and at last the dashboard itself stops.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { eventually, inspect, names, row, testapp, withDashboard } from "./support.js";

const apps = (...names) =>
  JSON.stringify({ apps: Object.fromEntries(names.map((name) => [name, { command: [testapp] }])) });

await withDashboard([apps("blog", "shop", "wiki")], async ({ page, problems, file, up, ui, startUp }) => {
  const badge = (text) => page.getByRole("status").getByText(text).waitFor();
  await page.goto(ui.url.href);
  await badge("Live");

  // It returns with fewer services, with only new ones, and at another address.
  for (const [signal, services, keepsAddress] of [
    ["SIGTERM", ["blog", "shop"], true],
    ["SIGKILL", ["mail"], true],
    ["SIGTERM", ["mail"], false],
  ]) {
    const before = await names(page);
    up.child.kill(signal);
    await up.exited;
    await badge("Source lost");
    await page.getByText(`Lost the instance at ${up.url.host}`).waitFor();
    await page.reload();
    await page.getByRole("button", { name: `Problems ${before.length}` }).waitFor();
    for (const name of before) assert.equal((await row(page, name)).state, "Unknown");
    await inspect(page, "outage", ["narrow"]);

    writeFileSync(file, apps(...services));
    up = await startUp(keepsAddress ? up.url.host : "127.0.0.1:0");
    await eventually(async () => assert.equal((await row(page, services[0])).state, "Asleep"));
    // The very update that has its services has forgotten the loss.
    assert.deepEqual(await names(page), services);
    assert.equal(await page.getByRole("status").textContent(), "Live");
    assert.equal(await page.getByRole("alert").textContent(), "");
  }

  await page.getByRole("link", { name: "mail", exact: true }).click();
  await page.getByText("The app has written nothing.").waitFor();
  // The browser itself logs the failed requests that follow.
  assert.deepEqual(problems, []);
  ui.child.kill();
  await badge("Disconnected");
  await inspect(page, "disconnected", ["narrow"]);
});
