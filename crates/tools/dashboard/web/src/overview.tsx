// One row per service, filtered, sorted and in pages.

import { useEffect, useRef } from "preact/hooks";
import type { Row } from "./api";
import {
  Badge,
  Figure,
  InFlight,
  LastUsed,
  Memory,
  Place,
  Pods,
  ShareAsleep,
  SleepsIn,
  STATES,
  Unavailable,
  type Group,
} from "./figures";
import { ago, count, number, outcome } from "./format";
import { Frame } from "./frame";
import { useLive } from "./live";

/** Bounds the work of an update, however many services there are. */
const PAGE_ROWS = 50;
const GROUPS: [Group, string][] = [
  ["problem", "Problems"],
  ["awake", "Awake"],
  ["asleep", "Asleep"],
];

interface Column {
  label: string;
  class: string;
  /** Rows are sorted by this, then by name. */
  key: (row: Row) => number | string;
}

const COLUMNS: Column[] = [
  { label: "Service", class: "name", key: (row) => row.name },
  // By group, so that a row keeps its place while its service scales.
  { label: "State", class: "state", key: (row) => GROUPS.findIndex(([group]) => group === STATES[row.state].group) },
  { label: "Pods", class: "numeric narrow", key: (row) => row.ready ?? -1 },
  { label: "Last used", class: "numeric", key: (row) => -(row.last_used_seconds ?? Number.MAX_VALUE) },
  {
    label: "Sleeps in",
    class: "numeric",
    key: (row) => (row.kept_by ? Number.MAX_VALUE : (row.sleeps_in_seconds ?? -1)),
  },
  { label: "Memory", class: "numeric", key: (row) => row.memory_bytes ?? -1 },
  { label: "Time asleep", class: "numeric", key: (row) => row.share_asleep ?? -1 },
  { label: "In flight", class: "numeric narrow", key: (row) => row.in_flight ?? -1 },
  { label: "Held", class: "numeric narrow", key: (row) => row.held ?? -1 },
  { label: "Req/s", class: "numeric narrow", key: (row) => row.rate ?? -1 },
  { label: "Last decision", class: "decision", key: (row) => row.decision?.since_seconds ?? Number.MAX_VALUE },
];

interface Selection {
  text: string;
  group: Group | null;
  column: number;
  descending: boolean;
  page: number;
}

export const ALL_SERVICES: Selection = { text: "", group: null, column: 1, descending: false, page: 0 };

interface Props {
  selection: Selection;
  select: (selection: Selection) => void;
}

export function Overview(props: Props) {
  const live = useLive<Row[]>();
  const rows = live.update?.data;
  const otherProblems = live.update?.sources.filter((source) => source.has_problem).length ?? 0;
  const total = (of: (row: Row) => number | null) => rows?.reduce((sum, row) => sum + (of(row) ?? 0), 0) ?? 0;
  return (
    <Frame live={live}>
      <div class="title">
        <h1>Services</h1>
        {rows?.some((row) => row.ready !== null) && (
          <span class="muted">
            {count(
              total((row) => row.ready),
              "pod",
            )}{" "}
            ready
          </span>
        )}
      </div>
      {rows?.length === 0 && (
        <p class="card empty">
          No services yet. Those of <code>zeroscale up</code> and <code>zeroscale run</code> appear here as they start.
          For a cluster, use <code>zeroscale ui --kube</code>.
        </p>
      )}
      {rows?.[0] && <Filters rows={rows} otherProblems={otherProblems} {...props} />}
      {rows?.[0] && <Table rows={rows} {...props} />}
    </Frame>
  );
}

/** `otherProblems` counts the rejected edits that belong to no row. */
function Filters({ rows, otherProblems, selection, select }: Props & { rows: Row[]; otherProblems: number }) {
  const countOf = (group: Group | null) =>
    rows.filter((row) => isIn(group, row)).length + (group === "problem" ? otherProblems : 0);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const focusOnSlash = (event: KeyboardEvent) => {
      if (event.key !== "/" || event.target === input.current) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", focusOnSlash);
    return () => removeEventListener("keydown", focusOnSlash);
  }, []);
  return (
    <div class="filters">
      <input
        ref={input}
        type="search"
        aria-label="Filter services"
        aria-keyshortcuts="/"
        placeholder="Filter services (press /)"
        spellcheck={false}
        value={selection.text}
        onInput={(event) => select({ ...selection, text: event.currentTarget.value, page: 0 })}
      />
      <div class="segments" role="group" aria-label="State">
        {[[null, "All"] as const, ...GROUPS].map(([group, label]) => (
          <button
            key={label}
            aria-pressed={selection.group === group}
            onClick={() => select({ ...selection, group, page: 0 })}
          >
            {label} <span class="muted">{number(countOf(group))}</span>
          </button>
        ))}
      </div>
    </div>
  );
}

function Table({ rows, selection, select }: Props & { rows: Row[] }) {
  const matches = matching(rows, selection);
  const pages = Math.ceil(matches.length / PAGE_ROWS);
  const page = Math.min(selection.page, pages - 1);
  const shown = matches.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS);
  const severalPlaces = rows.some((row) => row.place !== rows[0]?.place);
  const sortBy = (column: number) => {
    const descending = column === selection.column ? !selection.descending : isNumeric(column);
    select({ ...selection, column, descending, page: 0 });
  };
  const turnTo = (page: number) => select({ ...selection, page: Math.max(0, Math.min(page, pages - 1)) });
  const order = selection.descending ? "descending" : "ascending";
  if (pages === 0) return <p class="card empty">No service matches.</p>;
  return (
    <>
      <div class="card flush">
        <table class="services">
          <thead>
            <tr>
              {COLUMNS.map((column, index) => (
                <th
                  key={index}
                  scope="col"
                  class={column.class}
                  aria-sort={index === selection.column ? order : undefined}
                >
                  <button onClick={() => sortBy(index)}>{column.label}</button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <ServiceRow key={row.id} row={row} showPlace={severalPlaces} />
            ))}
          </tbody>
        </table>
      </div>
      {pages > 1 && (
        <nav class="pages" aria-label="Pages">
          <span class="muted">
            {number(page * PAGE_ROWS + 1)}–{number(page * PAGE_ROWS + shown.length)} of {number(matches.length)}
          </span>
          <div class="segments">
            <button aria-disabled={page === 0} onClick={() => turnTo(page - 1)}>
              Previous
            </button>
            <button aria-disabled={page === pages - 1} onClick={() => turnTo(page + 1)}>
              Next
            </button>
          </div>
        </nav>
      )}
    </>
  );
}

function isNumeric(column: number): boolean {
  return COLUMNS[column]?.class.startsWith("numeric") ?? false;
}

function ServiceRow({ row, showPlace }: { row: Row; showPlace: boolean }) {
  const figures = [
    <Pods ready={row.ready} wanted={row.wanted} />,
    <LastUsed row={row} />,
    <SleepsIn row={row} />,
    <Memory row={row} />,
    <ShareAsleep row={row} />,
    <InFlight row={row} />,
    <Figure value={row.held} />,
    <Figure value={row.rate} />,
  ].slice(0, row.is_worker ? 5 : undefined);
  const problem = problemOf(row);
  return (
    <tr>
      <th scope="row" class="name" title={row.id}>
        <a href={`#${new URLSearchParams({ service: row.id }).toString()}`}>{row.name}</a>
        {(showPlace || row.url !== null || row.is_worker) && (
          <small class="muted">
            <Place row={row} />
          </small>
        )}
      </th>
      <td class="state">
        <Badge state={row.state} />
      </td>
      {COLUMNS.slice(2, -1).map((column, index) => (
        <td key={column.label} class={column.class} data-label={column.label}>
          {figures[index]}
        </td>
      ))}
      <td class="decision" title={row.trouble ?? row.crash ?? problem ?? remarkOf(row)}>
        {problem === null ? <LastDecision row={row} /> : <p class="error">{problem}</p>}
      </td>
    </tr>
  );
}

/** A row has two lines, so the app's own words come before its command. */
function problemOf({ trouble, crash, failing_triggers, failed_edit, warnings }: Row): string | null {
  const failure = trouble ?? crash;
  if (failure !== null)
    return failure
      .split(/; its last line on std(?:err|out): /)
      .reverse()
      .join(" — ");
  return [...failing_triggers.map(([name, error]) => `${name}: ${error}`), ...warnings].join("; ") || failed_edit;
}

function remarkOf(row: Row): string | undefined {
  const { state, is_worker, obstacle, waiting_for, needed_by, doze, state_in_words } = row;
  if (obstacle !== null) return obstacle;
  if (state === "asleep" && !is_worker) return "The next request wakes it";
  if (waiting_for.length > 0) return `waiting for ${waiting_for.join(", ")}`;
  if (doze === null && needed_by !== null) return `needed by ${needed_by}`;
  return doze ?? (state_in_words === null ? undefined : `It ${state_in_words}`);
}

function LastDecision({ row }: { row: Row }) {
  const { decision, state } = row;
  if (decision === null) return state === "unknown" ? <Unavailable /> : <span class="muted">None yet</span>;
  return (
    <>
      <p>
        {outcome(decision.wanted)} <span class="muted">· {ago(decision.since_seconds)}</span>
      </p>
      <p class="muted">{remarkOf(row)}</p>
    </>
  );
}

function isIn(group: Group | null, row: Row): boolean {
  return group === null || STATES[row.state].group === group;
}

const COLLATOR = new Intl.Collator("en", { numeric: true });

function matching(rows: Row[], { text, group, column, descending }: Selection): Row[] {
  const words = text.toLowerCase().split(/\s+/);
  const searched = (row: Row) => `${row.place}/${row.name} ${STATES[row.state].label}`.toLowerCase();
  const key = COLUMNS[column]?.key ?? (() => 0);
  const compare = (a: number | string, b: number | string) =>
    typeof a === "number" && typeof b === "number" ? a - b : COLLATOR.compare(String(a), String(b));
  return rows
    .filter((row) => isIn(group, row) && words.every((word) => searched(row).includes(word)))
    .sort((a, b) => compare(key(a), key(b)) * (descending ? -1 : 1) || compare(a.name, b.name));
}
