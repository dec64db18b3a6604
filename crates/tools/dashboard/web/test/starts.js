// Among 60 services, the page says what a stuck start waits for, and clips no address and no remark.

import assert from "node:assert/strict";
import { eventually, inspect, row, testapp, withDashboard } from "./support.js";

const NAMES = ["wiki", "customer-portal", "documentation-preview", "a-name-of-the-full-length-of-48-characters-xx"];
const STUCK = `import http.server, os, socket
other = socket.create_server(("127.0.0.1", 0))
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), http.server.SimpleHTTPRequestHandler).serve_forever()`;
const apps = Object.fromEntries(
  Array.from({ length: 59 }, (_, n) => [`${NAMES[n % NAMES.length]}-${n}`, { command: [testapp] }]),
);
apps.model = { command: ["python3", "-c", STUCK], "readiness-path": "/healthz", "start-timeout": "4m" };
const WAITS =
  /has yet to pass GET \/healthz on port \d+: the response had status 404; it also listens on 127\.0\.0\.1:/;

/** The texts that reach beyond their cell, or that it cuts off. */
function clipped(page) {
  return page.locator("tbody th a, .decision p.muted").evaluateAll((all) => {
    const fits = (one) =>
      one.getBoundingClientRect().right <= one.closest("th, td").getBoundingClientRect().right &&
      one.scrollWidth <= one.clientWidth;
    return all.filter((one) => !fits(one)).map((one) => one.textContent);
  });
}

await withDashboard([JSON.stringify({ apps })], async ({ page, problems, ui, send }) => {
  await page.goto(ui.url.href);
  void send("model");
  assert.equal((await send("wiki-0")).status, 200);
  await eventually(async () => {
    assert.match((await row(page, "model")).decision, WAITS);
    assert.match((await row(page, "wiki-0")).decision, /It has 1 pod, because it has had requests lately$/);
  });
  for (const width of [360, 800, 1181, 1280, 1920]) {
    await page.setViewportSize({ width, height: 860 });
    assert.deepEqual(await clipped(page), [], `at ${width} pixels`);
  }
  await inspect(page, "sixty");

  await page.getByRole("link", { name: "model", exact: true }).click();
  assert.match(await page.locator(".notice samp").textContent(), WAITS);
  await inspect(page, "stuck-start");
  assert.deepEqual(problems, []);
});
