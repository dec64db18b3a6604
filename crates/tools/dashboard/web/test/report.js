// The simulator's report of a sweep, on a laptop and on a phone. Argument: the report's file.

import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { launch } from "../browser.js";

/** Keeps the names of the lanes, which are the only texts that a chart aligns to the left. */
function watchLabels() {
  const { fillText } = CanvasRenderingContext2D.prototype;
  window.labels = [];
  CanvasRenderingContext2D.prototype.fillText = function (text, x, ...rest) {
    const fits = x + this.measureText(text).width <= this.canvas.width;
    if (this.textAlign === "left") window.labels.push({ text, fits });
    fillText.call(this, text, x, ...rest);
  };
}

const browser = await launch();
try {
  for (const width of [1280, 375]) {
    const page = await browser.newPage({ viewport: { width, height: 860 } });
    await page.addInitScript(watchLabels);
    await page.goto(pathToFileURL(process.argv[2]).href);
    await page.waitForFunction(() => window.labels.length > 0);
    const overflows = (selector) => page.locator(selector).evaluate((box) => box.scrollWidth > box.clientWidth);
    assert.ok(!(await overflows("html")), `the page scrolls sideways at ${width} px`);
    assert.ok(width < 1280 || !(await overflows(".wide")), "the table scrolls sideways");

    const names = await page.locator("#runs tbody th").all();
    for (const name of names) {
      const box = await name.boundingBox();
      assert.ok(box.x + box.width <= width, `${await name.textContent()} is cut at ${width} px`);
    }
    const labels = await page.evaluate(() => window.labels);
    assert.equal(new Set(labels.filter(({ fits }) => fits).map(({ text }) => text)).size, names.length);
  }
} finally {
  await browser.close();
}
