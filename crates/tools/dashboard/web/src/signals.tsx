// A chart for each resource or trigger that a service scales on.

import type { History, SignalReport } from "./api";
import { Chart, type Line } from "./chart";
import { number } from "./format";
import { Card } from "./panels";

const LINES: Line[] = [
  { key: "stable", style: "area" },
  { key: "target", style: "dashed" },
];
const UNITS: Record<SignalReport["unit"], string> = {
  percent: "% of the request",
  cores: " cores per pod",
  bytes: " MiB per pod",
  "per-pod": " per pod",
  total: " in all",
};

export function SignalCharts({ signals, samples }: { signals: SignalReport[]; samples: History["samples"] }) {
  const charted = samples.findLast(([, figures]) => figures)?.[1]?.signals.length ?? 0;
  return (
    <>
      {signals.slice(0, charted).map(({ name, type, unit, target }, index) => {
        const scaled = (value?: number | null) => (value == null ? null : unit === "bytes" ? value / 2 ** 20 : value);
        const own: History["samples"] = samples.map(([at, figures]) => {
          const [value, target] = figures?.signals[index] ?? [];
          return [at, figures && { ...figures, stable: scaled(value), target: scaled(target) }];
        });
        const each = scaled(target);
        return (
          <Card key={name} title={name} note={each === null ? type : `${type}, target ${number(each)}${UNITS[unit]}`}>
            <Chart
              lines={LINES}
              labels={["Value", unit === "per-pod" ? "Target × ready pods" : "Target"]}
              description={`The value of ${name} and its target, over time`}
              samples={own}
            />
          </Card>
        );
      })}
    </>
  );
}
