// Draws the charts of `zeroscale simulate --html` from the data in the page.

import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import "./report.css";

interface Series {
  label: string;
  /** A run's swept values without their keys. */
  short?: string;
  /** An index into the palette; null for a line that belongs to no run. */
  color: number | null;
  values: number[];
}

interface Chart {
  title: string;
  series: Series[];
  /** Each series is a run, and is drawn apart from the others. */
  lanes: boolean;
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
const LANE_HEIGHT = 84;
/** The share of a lane that its values take. The rest is for its name. */
const LANE_FILL = 0.7;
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

/** The first of a chart's lines is an area, so that the others do not hide it. */
function line(series: Series, index: number): uPlot.Series {
  return {
    label: series.label,
    stroke: color(series.color),
    fill: index === 0 ? `${color(series.color)}66` : undefined,
    width: index === 0 ? 0.5 : 1,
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
    cursor: { y: false, points: { show: false }, sync: { key: "report", setSeries: false } },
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
  return new uPlot(options, [times, ...(chart.lanes ? inLanes(chart, options, values) : values)], section);
}

/** Changes a chart so that each run has a lane of its own, all at one scale. Returns the shifted values. */
function inLanes(chart: Chart, options: uPlot.Options, values: (number | null)[][]): (number | null)[][] {
  const peak = Math.ceil(Math.max(1, ...values.map((lane) => Math.max(...lane.map(Number)))));
  const base = (lane: number) => values.length - 1 - lane;
  const runs = options.series.slice(1);
  runs.forEach((series, lane) => {
    series.fill = `${color(lane)}66`;
    series.fillTo = base(lane);
    series.width = 0.5;
    series.value = (_plot, _value, _series, at) => (at === null ? "--" : (values[lane]?.[at] ?? "--"));
  });
  options.height = values.length * LANE_HEIGHT + 38;
  options.scales = { ...options.scales, y: { range: [0, values.length] } };
  Object.assign(options.axes?.[1] ?? {}, {
    splits: values.flatMap((_, lane) => [lane, lane + LANE_FILL]),
    filter: (_plot: uPlot, splits: number[]) => splits,
    values: values.flatMap(() => ["0", peak.toLocaleString("en")]),
  });
  const label = (plot: uPlot) => {
    Object.assign(plot.ctx, { font: `${12 * uPlot.pxRatio}px system-ui, sans-serif`, fillStyle: themed("--text")() });
    Object.assign(plot.ctx, { textAlign: "left", textBaseline: "bottom" });
    const { left, width } = plot.bbox;
    // Runs may differ only in their last value, so a label must never be cut.
    const fits = chart.series.every((series) => plot.ctx.measureText(series.label).width <= width);
    chart.series.forEach((series, lane) => {
      const top = plot.valToPos(base(lane) + LANE_FILL, "y", true);
      plot.ctx.fillText(fits ? series.label : (series.short ?? series.label), left, top - uPlot.pxRatio, width);
    });
  };
  options.hooks = { draw: [label] };
  return values.map((lane, index) =>
    lane.map((value) => (value === null ? null : base(index) + (value / peak) * LANE_FILL)),
  );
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
    plots.forEach((plot) => plot.setSize({ width: parent.clientWidth, height: plot.height })),
  );
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => plots.forEach((plot) => plot.redraw()));
}
