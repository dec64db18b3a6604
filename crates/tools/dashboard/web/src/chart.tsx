// A time chart of a service's history. Its legend has the values under the pointer, or else the newest.

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import type { Figures, History } from "./api";
import { Figure } from "./figures";
import { clock, number } from "./format";

/** The time axis grows with the history, between these lengths in seconds. */
const [SPAN_MIN, SPAN_MAX] = [60, 600];
const HEIGHT = 200;
const DARK = matchMedia("(prefers-color-scheme: dark)");

export interface Line {
  /** Also names its colour in the style sheet. */
  key: Exclude<keyof Figures, "signals">;
  style: "area" | "line" | "dashed";
}

interface Props {
  /** Must keep its identity between renders. */
  lines: Line[];
  labels: string[];
  description: string;
  samples: History["samples"];
  wholeNumbers?: boolean;
}

export function Chart({ lines, labels, description, samples, wholeNumbers = false }: Props) {
  const container = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  const [pointedAt, setPointedAt] = useState<number | null>(null);
  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const created = new uPlot(options(element, lines, wholeNumbers, setPointedAt), undefined, element);
    const resizes = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    const recolor = () => created.redraw();
    resizes.observe(element);
    DARK.addEventListener("change", recolor);
    setPlot(created);
    return () => {
      DARK.removeEventListener("change", recolor);
      resizes.disconnect();
      created.destroy();
    };
  }, [lines, wholeNumbers]);
  useLayoutEffect(() => {
    const values = lines.map(({ key }) => samples.map(([, figures]) => figures?.[key] ?? null));
    plot?.setData([samples.map(([at]) => at), ...values]);
  }, [plot, lines, samples]);
  const figures = samples.findLast(([at]) => pointedAt === null || at <= pointedAt)?.[1];
  return (
    <>
      <ul class="legend">
        {lines.map(({ key, style }, index) => (
          <li key={key}>
            <span class={`swatch ${style}`} style={{ color: `var(--${key})` }} />
            {labels[index]}{" "}
            <strong>
              <Figure value={figures?.[key] ?? null} />
            </strong>
          </li>
        ))}
        {pointedAt !== null && <li class="muted">at {clock(pointedAt)}</li>}
      </ul>
      <div class="chart" ref={container} role="img" aria-label={description} />
    </>
  );
}

function options(element: Element, lines: Line[], whole: boolean, point: (at: number | null) => void): uPlot.Options {
  const style = getComputedStyle(element);
  const color =
    (name: string, opacity = "") =>
    () =>
      style.getPropertyValue(`--${name}`).trim() + opacity;
  const axis = { stroke: color("muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
    hooks: {
      setCursor: [(plot) => point((plot.cursor.left ?? -1) < 0 ? null : plot.posToVal(plot.cursor.left ?? 0, "x"))],
    },
    scales: {
      x: { range: (_, first, last) => [Math.max(last - SPAN_MAX, Math.min(first, last - SPAN_MIN)), last] },
      y: { range: (_, __, max) => [0, Math.max(1, max) * 1.1] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        space: 64,
        grid: { show: false },
        values: (plot, ticks) => ticks.map((at) => (isClear(plot, at) ? clock(at) : "")),
      },
      {
        ...axis,
        size: (_, labels: string[] | null) => 14 + 7 * Math.max(2, ...(labels ?? []).map((label) => label.length)),
        grid: { stroke: color("line"), width: 1 },
        values: (_, ticks) => ticks.map(number),
        ...(whole && { incrs: [1, 10, 100, 1000, 10_000].flatMap((unit) => [unit, 2 * unit, 5 * unit]) }),
      },
    ],
    series: [
      {},
      ...lines.map(({ key, style }) => ({
        stroke: color(key),
        width: 2,
        points: { show: false },
        paths: uPlot.paths.stepped?.({ align: 1 }),
        ...(style === "area" && { fill: color(key, "22") }),
        ...(style === "dashed" && { dash: [4, 3].map((length) => length * devicePixelRatio) }),
      })),
    ],
  };
}

/** Whether a time label fits before the chart's right edge. */
function isClear(plot: uPlot, at: number): boolean {
  return plot.valToPos(at, "x") < plot.bbox.width / devicePixelRatio - 24;
}
