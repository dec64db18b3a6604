// Draws the charts of `zeroscale simulate --html` from the data in the page.

import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import "./report.css";

interface Series {
  label: string;
  /** An index into the palette; null for a line that belongs to no run. */
  color: number | null;
  values: number[];
}

interface Chart {
  title: string;
  series: Series[];
}

interface Data {
  /** Seconds per point. */
  interval: number;
  charts: Chart[];
}

/** Okabe and Ito's colours, which colour-blind readers can tell apart. */
const PALETTE = ["#0072b2", "#e69f00", "#009e73", "#d55e00", "#cc79a7", "#56b4e9"];
const NEUTRAL = "#7a8594";
const HEIGHT = 200;
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200].concat(
  [1, 2, 7, 14].map((days) => days * 86400),
);
const COUNT_STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();

const plots: uPlot[] = [];

function color(index: number | null): string {
  return (index === null ? null : PALETTE[index % PALETTE.length]) ?? NEUTRAL;
}

function elapsed(seconds: number): string {
  const parts = [
    [Math.floor(seconds / 86400), "d"],
    [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "m"],
    [Math.floor(seconds) % 60, "s"],
  ];
  return parts.flatMap((part) => (part[0] ? part.join("") : [])).join("") || "0s";
}

function themed(name: string): () => string {
  return () => getComputedStyle(document.body).getPropertyValue(name);
}

function line(series: Series, index: number, all: Series[]): uPlot.Series {
  return {
    label: series.label,
    stroke: color(series.color),
    fill: all.length === 1 ? `${color(series.color)}26` : undefined,
    dash: series.color !== null && series.color >= PALETTE.length ? [6, 4] : undefined,
    // Earlier lines are wider, so that they show where later ones cover them.
    width: 1.5 + (all.length - 1 - index) * Math.min(1.5, 4 / all.length),
    paths: uPlot.paths.stepped?.({ align: 1 }),
    points: { show: false },
  };
}

function draw(chart: Chart, times: number[], parent: HTMLElement): uPlot {
  const section = parent.appendChild(document.createElement("section"));
  section.appendChild(document.createElement("h2")).textContent = chart.title;
  const axis = { stroke: themed("--muted"), grid: { stroke: themed("--line"), width: 1 }, ticks: { show: false } };
  const isWhole = chart.series.every((series) => series.values.every(Number.isInteger));
  const options: uPlot.Options = {
    width: parent.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    cursor: { y: false, sync: { key: "report", setSeries: false }, focus: { prox: 4 } },
    focus: { alpha: 0.2 },
    scales: { x: { time: false }, y: { range: (_plot, _min, max) => [0, (max || 1) * 1.05] } },
    axes: [
      { ...axis, size: 30, space: 70, incrs: TIME_STEPS, values: (_plot, ticks) => ticks.map(elapsed) },
      { ...axis, size: 60, ...(isWhole && { incrs: COUNT_STEPS }) },
    ],
    series: [
      { label: "time", value: (_plot, seconds: number | null) => (seconds === null ? "--" : elapsed(seconds)) },
      ...chart.series.map(line),
    ],
  };
  // Each line repeats its last value, so that its last step has a width.
  const values = chart.series.map((series) => times.map((_, at) => series.values[at] ?? series.values[at - 1] ?? null));
  return new uPlot(options, [times, ...values], section);
}

const parent = document.getElementById("charts");
const data = JSON.parse(document.getElementById("data")?.textContent ?? "null") as Data | null;
if (parent && data) {
  const points = Math.max(...data.charts.flatMap((chart) => chart.series.map((series) => series.values.length)));
  const times = Array.from({ length: points + 1 }, (_, at) => at * data.interval);
  plots.push(...data.charts.map((chart) => draw(chart, times, parent)));
  document.querySelectorAll<HTMLElement>("#runs tbody th").forEach((cell, run) => {
    cell.style.setProperty("--run", color(run));
  });
  addEventListener("resize", () =>
    plots.forEach((plot) => plot.setSize({ width: parent.clientWidth, height: HEIGHT })),
  );
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => plots.forEach((plot) => plot.redraw()));
}
