const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const TENTHS = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const SMALL = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });
const CLOCK = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });

export function number(value: number): string {
  return (value >= 100 ? WHOLE : value >= 1 ? TENTHS : SMALL).format(value);
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function count(value: number, noun: string): string {
  return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** The pods that a decision asks for. */
export function outcome(wanted: number | null): string {
  return wanted === null ? "No change" : count(wanted, "pod");
}

/** A measured time, such as a phase of a cold start. */
export function duration(seconds: number): string {
  if (seconds < 0.0001) return "<0.1 ms";
  if (seconds < 0.01) return `${TENTHS.format(seconds * 1000)} ms`;
  return seconds < 1 ? `${WHOLE.format(seconds * 1000)} ms` : `${TENTHS.format(seconds)} s`;
}

/** A length of time, rounded down to its largest unit. */
export function span(seconds: number): string {
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`;
}

export function ago(seconds: number): string {
  return seconds < 1 ? "now" : `${span(seconds)} ago`;
}

export function size(bytes: number): string {
  const mebibytes = bytes / 2 ** 20;
  if (mebibytes >= 10_000) return `${TENTHS.format(mebibytes / 1024)} GiB`;
  return `${(mebibytes < 10 ? TENTHS : WHOLE).format(mebibytes)} MiB`;
}

export function clock(unixSeconds: number): string {
  return CLOCK.format(unixSeconds * 1000);
}

/** A revision's name without its namespace. */
export function shortName(revision: string): string {
  return revision.slice(revision.indexOf("/") + 1);
}
