// The page names what a wake-up waits for, and the service that keeps a dependency awake.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { eventually, inspect, row, service, testapp, withDashboard } from "./support.js";

const web = JSON.parse(service("web", [testapp]));
web.metadata.annotations = { "zeroscale.dev/needs": [{ name: "api", ready: true }] };
const api = service("api", [testapp, "--open-when", "services.yaml.open"]);

await withDashboard([JSON.stringify(web), api], async ({ page, ui, file, send }) => {
  await page.goto(ui.url.href);
  const response = send("web");
  await eventually(async () => {
    const [dependant, dependency] = [await row(page, "web"), await row(page, "api")];
    assert.deepEqual([dependant.state, dependency.state], ["Waking", "Waking"]);
    assert.match(dependant.decision, /waits for api/);
    assert.match(dependency.decision, /because web needs it/);
  });
  await inspect(page, "needs-overview", ["light"]);

  await page.getByRole("link", { name: "web", exact: true }).click();
  const notice = page.locator(".notice", { hasText: "Its first pod waits for what it needs." });
  assert.equal(await notice.locator("samp").textContent(), "api");
  await inspect(page, "needs");

  writeFileSync(`${file}.open`, "");
  assert.equal((await response).status, 200);
  await notice.waitFor({ state: "detached" });
  await page.getByText("Needs api.").waitFor();
});
