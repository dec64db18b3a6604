// What is wrong with a service, and what it waits for.

import type { ServiceView } from "./api";
import { toneOf } from "./figures";
import { ago, capitalized, count } from "./format";

export function Notices({ service }: { service: ServiceView }) {
  const { state, problems, last_exit, restarts, obstacle, waiting_for, doze } = service;
  // The page's own notice says that the source is lost, and the rest is out of date.
  if (state === "unknown") return null;
  const times = restarts ? `${count(restarts, "restart")} so far. ` : "";
  return (
    <>
      {problems.map((problem, index) => (
        <Notice key={index} tone={toneOf(problem)} title={capitalized(problem.title)} text={problem.cause} />
      ))}
      {/* The problem of a failing service quotes its last exit. */}
      {last_exit !== null && state !== "failing" && (
        <Notice tone="warn" title={`${times}Last exit ${ago(last_exit.since_seconds)}`} text={last_exit.text} />
      )}
      {obstacle !== null && <Notice tone="busy" title="A pod is not ready" text={obstacle} />}
      {waiting_for.length > 0 && (
        <Notice tone="busy" title="Its first pod waits for what it needs" text={waiting_for.join(", ")} />
      )}
      {doze !== null && <Notice tone="busy" title="Its last pod is dozing" text={doze} />}
    </>
  );
}

function Notice({ tone, title, text }: { tone: string; title: string; text: string | null }) {
  return (
    <p class={`notice ${tone}`}>
      <strong>{title}.</strong>
      {text !== null && <samp>{text}</samp>}
    </p>
  );
}
