// The page with 1,000 services, and viewers that stop reading.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { SHOWN_MS, eventually, judge, names, print, row, service, testapp, withDashboard } from "./support.js";

const SERVICES = Array.from({ length: 1000 }, (_, n) => service(`service-${n}`, [testapp]));
const STALLED_VIEWERS = 16;

await withDashboard(SERVICES, async (world) => {
  for (const step of [staysUsable, stalledViewersCostNothing, showsWholeLog]) await step(world);
  assert.deepEqual(world.problems, []);
});

function quantile(values, share) {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * share)];
}

function updates(page, count) {
  return page.waitForResponse((response) => response.url().includes("/api/") && --count === 0);
}

async function staysUsable({ page, ui, send }) {
  await page.goto(ui.url.href);
  await page.getByText("1–50 of 1,000").waitFor();
  await page.addInitScript(() => {
    window.painted = () =>
      new Promise((resolve) => requestAnimationFrame(() => setTimeout(() => resolve(performance.now()))));
    window.firstRows = (async () => {
      while (!document.querySelector("tbody tr")) await window.painted();
      return window.painted();
    })();
  });
  await page.reload();
  judge("from navigation to painted rows", await page.evaluate(() => window.firstRows), 1000);

  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable");
  const busySeconds = async () =>
    (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration").value;
  const before = await busySeconds();
  await updates(page, 4);
  judge("main thread per update", (((await busySeconds()) - before) * 1000) / 4, 100);

  const times = [];
  for (const text of ["s", "9", "99", "", "service-999"]) {
    const type = async (input, value) => {
      const began = performance.now();
      input.value = value;
      input.dispatchEvent(new Event("input"));
      return (await window.painted()) - began;
    };
    times.push(await page.getByRole("searchbox").evaluate(type, text));
  }
  judge("from a keystroke to the filtered rows, median", quantile(times, 0.5), 100);
  assert.deepEqual(await names(page), ["service-999"]);
  await page.getByRole("searchbox").fill("");
  await page.getByRole("button", { name: "Next" }).click();
  await eventually(async () => assert.equal((await names(page))[0], "service-50"));
  await page.getByRole("button", { name: "Previous" }).click();

  const sent = performance.now();
  assert.equal((await send("service-777")).status, 200);
  const shown = await eventually(async () => assert.equal((await row(page, "service-777")).pods, "1"));
  judge("wake, from the request to the page", shown - sent, SHOWN_MS);
  assert.equal((await names(page))[0], "service-777");
}

async function stalledViewersCostNothing({ page, ui, send }) {
  const residentMiB = () => /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${ui.child.pid}/status`, "utf8"))[1] / 1024;
  async function medianLatency(when) {
    const times = [];
    let isOver = false;
    const over = updates(page, 3).finally(() => (isOver = true));
    while (!isOver) {
      const began = performance.now();
      assert.equal((await send("service-777")).status, 200);
      times.push(performance.now() - began);
    }
    await over;
    print(`request ${when}, median`, quantile(times, 0.5));
    print(`request ${when}, p99`, quantile(times, 0.99));
    return quantile(times, 0.5);
  }
  const [alone, memory] = [await medianLatency("without stalled viewers"), residentMiB()];
  // Each asks for some 300 MB, far more than the kernel buffers, and reads none of it.
  const stalled = Array.from({ length: STALLED_VIEWERS }, (_, n) => {
    const request = `GET /api/updates${ui.url.search}&viewer=${n} HTTP/1.1\r\nhost: localhost\r\n\r\n`;
    const socket = connect(ui.url.port, ui.url.hostname).pause();
    socket.write(request.repeat(1000));
    return socket;
  });
  try {
    const beside = await medianLatency(`beside ${STALLED_VIEWERS} stalled viewers`);
    console.log(`the dashboard's memory: ${memory.toFixed(1)} MiB, then ${residentMiB().toFixed(1)} MiB`);
    judge("what stalled viewers add to a request, median", beside - alone, 9 * Math.max(alone, 1));
    assert(residentMiB() - memory < 32);
  } finally {
    stalled.forEach((socket) => socket.destroy());
  }
}

/** With this many services, the dashboard polls only the decision logs that somebody views. */
async function showsWholeLog({ page, status }) {
  await page.getByRole("link", { name: "service-777", exact: true }).click();
  await eventually(async () => {
    const { decisions } = await status("service-777");
    assert(decisions.length > 1);
    assert.equal(await page.locator(".decisions li").count(), decisions.length);
  });
}
