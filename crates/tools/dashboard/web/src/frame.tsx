// What surrounds both views: the header, and the notices about lost sources and connections.

import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { useScrollPosition } from "./address";
import type { SourceState } from "./api";
import { url } from "./url";
import { clock, count } from "./format";
import type { Live } from "./live";

const CONSEQUENCES = {
  instance: "The state of its services is unknown.",
  autoscaler: "The state of its services is unknown.",
  activator: "Its requests are missing from the figures.",
};

interface Props {
  live: Live<unknown>;
  /** The service that is shown, if any. */
  name?: string;
  /** The link back to the list, from a service. */
  list?: string;
  children: ComponentChildren;
}

export function Frame({ live: { update, problem }, name, list, children }: Props) {
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = name ? `${name} · Zeroscale` : "Zeroscale";
  }, [name]);
  // The link that led here is gone, so the keyboard's position would be lost.
  useEffect(() => main.current?.focus({ preventScroll: true }), []);
  useScrollPosition(update !== undefined);
  const sources = update?.sources ?? [];
  const [tone, connection] = condition({ update, problem });
  return (
    <>
      <header class="top">
        <nav aria-label="Breadcrumb">
          <a class="brand" href="#" aria-label="Zeroscale">
            <img src={url("icon.svg")} alt="" width="22" height="22" />
            <span>Zeroscale</span>
          </a>
          {list && (
            <a class="crumb" href={list}>
              <span aria-hidden="true">← </span>All services
            </a>
          )}
        </nav>
        <span class="sources muted">{summary(sources)}</span>
        <span class={`badge ${tone}`} role="status">
          {connection}
        </span>
      </header>
      <main ref={main} tabIndex={-1}>
        <div role="alert">
          {problem && (
            <p class="notice bad">
              <strong>{problem}</strong> {update && `The figures below are from ${clock(update.now)}.`}
            </p>
          )}
          {sources.map((source, index) => (
            <Notices key={index} source={source} />
          ))}
        </div>
        <div class={problem ? "view stale" : "view"}>{children}</div>
      </main>
    </>
  );
}

function Notices({ source: { name, kind, error, notices } }: { source: SourceState }) {
  if (error !== null) {
    return (
      <p class="notice warn">
        <strong>{kind ? `Lost the ${kind} at ${name}.` : `No data from ${name}.`}</strong> {kind && CONSEQUENCES[kind]}
        <samp>{error}</samp>
      </p>
    );
  }
  if (notices.length === 0) return null;
  return (
    <p class="notice warn">
      <strong>The instance at {name} has not applied a change.</strong>
      <samp>{notices.join("\n")}</samp>
    </p>
  );
}

function condition({ update, problem }: Live<unknown>): [tone: string, label: string] {
  if (problem) return ["bad", "Disconnected"];
  if (!update) return ["idle", "Connecting"];
  if (update.sources.length === 0) return ["idle", "No instance"];
  return update.sources.some(({ error }) => error !== null) ? ["warn", "Source lost"] : ["good", "Live"];
}

/** Such as `1 autoscaler, 2 activators`. */
function summary(sources: SourceState[]): string {
  const responding = (kind: string) => sources.filter((source) => source.kind === kind && !source.error).length;
  const kinds = Object.keys(CONSEQUENCES).filter(responding);
  return kinds.map((kind) => count(responding(kind), kind)).join(", ");
}
