// The page shows a worker's signal, a trigger that fails, and a link to each service.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { eventually, inspect, names, row, service, testapp, withDashboard } from "./support.js";

let queue = { jobs: 12 };
const source = createServer((_, response) => response.end(JSON.stringify(queue))).listen(0, "127.0.0.1");
await once(source, "listening");
const metadata = { url: `http://127.0.0.1:${source.address().port}`, valueLocation: "jobs", targetValue: "5" };
const worker = JSON.parse(service("mailer", ["sleep", "600"]));
worker.metadata.annotations = {
  "zeroscale.dev/worker": "true",
  "zeroscale.dev/triggers": { pollingInterval: 1, triggers: [{ type: "metrics-api", name: "outbox", metadata }] },
};

try {
  await withDashboard([service("shop", [testapp]), JSON.stringify(worker)], async ({ page, ui, up }) => {
    await page.goto(ui.url.href);
    const link = page.getByRole("link", { name: "shop.localhost" });
    assert.equal(await link.getAttribute("href"), `http://shop.localhost:${up.url.port}`);

    await page.getByRole("link", { name: "mailer" }).click();
    const card = page.locator("section", { has: page.getByRole("heading", { name: "outbox" }) });
    await eventually(async () =>
      assert.deepEqual(await card.locator(".legend strong").allTextContents(), ["12", "15"]),
    );
    assert.doesNotMatch(await page.locator("main").textContent(), /Activator|Held|Cold starts/);
    await inspect(page, "worker");

    queue = {};
    await page.getByText("The trigger outbox fails.").waitFor();
    await page.getByRole("link", { name: "All services" }).click();
    await page.getByRole("button", { name: "Problems" }).click();
    await eventually(async () => assert.deepEqual(await names(page), ["mailer"]));
    const { state, decision } = await row(page, "mailer");
    assert.deepEqual(
      [state, decision],
      ["Trigger failing", "the trigger outbox fails: the response has nothing at valueLocation"],
    );
    await page.getByRole("button", { name: "All" }).click();
    await inspect(page, "trigger", ["light"]);
  });
} finally {
  source.close();
}
