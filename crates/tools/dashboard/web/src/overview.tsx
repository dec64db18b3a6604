// One row per service, filtered, sorted and in pages.

import { useEffect, useRef } from "preact/hooks";
import { link, type Address } from "./address";
import type { Group, Row } from "./api";
import {
  Badge,
  Figure,
  InFlight,
  LastUsed,
  Memory,
  Place,
  placeOf,
  Pods,
  ShareAsleep,
  SleepsIn,
  toneOf,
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

/** It sorts by group, so that a row keeps its place while its service scales. */
const STATE: Column = {
  label: "State",
  class: "state",
  key: (row) => GROUPS.findIndex(([group]) => group === row.group),
};

const COLUMNS: Column[] = [
  { label: "Service", class: "name", key: (row) => row.name },
  STATE,
  { label: "Pods", class: "numeric", key: (row) => row.ready ?? -1 },
  { label: "Last used", class: "numeric", key: (row) => -(row.last_used_seconds ?? Number.MAX_VALUE) },
  {
    label: "Sleeps in",
    class: "numeric",
    key: (row) => (row.kept_by ? Number.MAX_VALUE : (row.sleeps_in_seconds ?? -1)),
  },
  { label: "Memory", class: "numeric", key: (row) => row.memory_bytes ?? -1 },
  { label: "Time asleep", class: "numeric", key: (row) => row.share_asleep ?? -1 },
  { label: "In flight", class: "numeric", key: (row) => row.in_flight ?? -1 },
  { label: "Held", class: "numeric", key: (row) => row.held ?? -1 },
  { label: "Req/s", class: "numeric", key: (row) => row.rate ?? -1 },
  { label: "Last decision", class: "decision", key: (row) => row.decision?.since_seconds ?? Number.MAX_VALUE },
];

interface Selection {
  text: string;
  group: Group | null;
  column: Column;
  descending: boolean;
  /** From 0. */
  page: number;
}

/** A column's name in the address. */
function nameOf({ label }: Column): string {
  return label.toLowerCase().replace(/\W/g, "-");
}

function selectionOf({ filter, group, sort, order, page }: Address): Selection {
  return {
    text: filter,
    group: GROUPS.find(([known]) => known === group)?.[0] ?? null,
    column: COLUMNS.find((column) => nameOf(column) === sort) ?? STATE,
    descending: order === "descending",
    page: Math.max(0, parseInt(page) - 1 || 0),
  };
}

interface Props {
  address: Address;
  select: (address: Address) => void;
}

interface ListProps extends Props {
  rows: Row[];
  /** The rejected edits that belong to no row. */
  otherProblems: number;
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
      {rows?.length === 0 && !live.update?.sources.some(({ error }) => error !== null) && (
        <p class="card empty">
          No services yet. Those of <code>zeroscale up</code> and <code>zeroscale run</code> appear here as they start.
          For a cluster, use <code>zeroscale ui --kube</code>.
        </p>
      )}
      {rows?.[0] && <Filters rows={rows} otherProblems={otherProblems} {...props} />}
      {rows?.[0] && <Table rows={rows} otherProblems={otherProblems} {...props} />}
    </Frame>
  );
}

function Filters({ rows, otherProblems, address, select }: ListProps) {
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
        value={address.filter}
        onInput={(event) => select({ ...address, filter: event.currentTarget.value, page: "1" })}
      />
      <div class="segments" role="group" aria-label="State">
        {[[null, "All"] as const, ...GROUPS].map(([group, label]) => (
          <button
            key={label}
            aria-pressed={selectionOf(address).group === group}
            onClick={() => select({ ...address, group: group ?? "", page: "1" })}
          >
            {label} <span class="muted">{number(countOf(group))}</span>
          </button>
        ))}
      </div>
    </div>
  );
}

function Table({ rows, otherProblems, address, select }: ListProps) {
  const selection = selectionOf(address);
  const matches = matching(rows, selection);
  const pages = Math.ceil(matches.length / PAGE_ROWS);
  const page = Math.min(selection.page, pages - 1);
  const shown = matches.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS);
  const severalPlaces = rows.some((row) => row.place !== rows[0]?.place);
  const sortBy = (column: Column) => {
    const descending = column === selection.column ? !selection.descending : column.class === "numeric";
    select({ ...address, sort: nameOf(column), order: descending ? "descending" : "ascending", page: "1" });
  };
  const turnTo = (page: number) => select({ ...address, page: String(Math.max(0, Math.min(page, pages - 1)) + 1) });
  const order = selection.descending ? "descending" : "ascending";
  if (pages === 0) {
    const isAbove = selection.group === "problem" && otherProblems > 0;
    return <p class="card empty">No service matches.{isAbove && " The problem above belongs to no single service."}</p>;
  }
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
                  aria-sort={column === selection.column ? order : undefined}
                >
                  <button onClick={() => sortBy(column)}>{column.label}</button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <ServiceRow
                key={row.id}
                row={row}
                href={link({ ...address, service: row.id })}
                showPlace={severalPlaces}
              />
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

function ServiceRow({ row, href, showPlace }: { row: Row; href: string; showPlace: boolean }) {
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
  return (
    <tr>
      <th scope="row" class="name" title={row.id}>
        <a href={href}>{row.name}</a>
        {(showPlace || row.url !== null || row.is_worker) && (
          <small class="muted">
            <Place row={row} />
          </small>
        )}
      </th>
      <td class="state">
        <Badge row={row} />
      </td>
      {COLUMNS.slice(2, -1).map((column, index) => (
        <td key={column.label} class={column.class} data-label={column.label}>
          {figures[index]}
        </td>
      ))}
      {row.problems.length > 0 ? <Problems row={row} /> : <LastDecision row={row} />}
    </tr>
  );
}

function Problems({ row }: { row: Row }) {
  return (
    <td class="decision problems">
      {row.problems.map((problem, index) => (
        <p key={index} class={toneOf(problem)}>
          {problem.line}
        </p>
      ))}
    </td>
  );
}

function LastDecision({ row: { decision, obstacle, sentence } }: { row: Row }) {
  return (
    <td class="decision">
      {decision && (
        <p>
          {outcome(decision.wanted)} <span class="muted">· {ago(decision.since_seconds)}</span>
        </p>
      )}
      <p class="muted">{obstacle ?? `It ${sentence}`}</p>
    </td>
  );
}

function isIn(group: Group | null, row: Row): boolean {
  return group === null || row.group === group;
}

const COLLATOR = new Intl.Collator("en", { numeric: true });

function matching(rows: Row[], { text, group, column: { key }, descending }: Selection): Row[] {
  const words = text.toLowerCase().split(/\s+/);
  const searched = (row: Row) => `${row.id} ${row.url ?? placeOf(row)} ${row.label}`.toLowerCase();
  const compare = (a: number | string, b: number | string) =>
    typeof a === "number" && typeof b === "number" ? a - b : COLLATOR.compare(String(a), String(b));
  return rows
    .filter((row) => isIn(group, row) && words.every((word) => searched(row).includes(word)))
    .sort((a, b) => compare(key(a), key(b)) * (descending ? -1 : 1) || compare(a.name, b.name));
}
