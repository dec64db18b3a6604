// Long polling: the page asks for the next update only after it has received the last one.

import { useEffect, useState } from "preact/hooks";
import type { Update } from "./api";
import { url } from "./url";

/** The server responds at least every second. */
const TIMEOUT_MS = 5000;
const RETRY_MS = 1000;
const PROBLEMS: Record<string, string> = {
  bad_token: "The dashboard has restarted. Open the address that it printed.",
  viewers_full: "Too many pages of this dashboard are open. Close one, and this one will connect.",
};
const UNREACHABLE = "The dashboard does not respond. Retrying.";

const viewer = Math.random().toString(36).slice(2);

export interface Live<T> {
  update?: Update<T>;
  /** Why `update` is not current. */
  problem?: string;
}

/** Follows the overview, or the service with this ID. */
export function useLive<T>(service?: string): Live<T> {
  const [live, setLive] = useState<Live<T>>({});
  useEffect(() => {
    const stop = new AbortController();
    void follow<T>(service, stop.signal, (change) => setLive((live) => ({ update: live.update, ...change })));
    return () => stop.abort();
  }, [service]);
  return live;
}

async function follow<T>(service: string | undefined, stop: AbortSignal, show: (change: Live<T>) => void) {
  let after = 0;
  for (;;) {
    await visible();
    const next = await request<T>({ viewer, after: String(after), ...(service && { service }) });
    if (stop.aborted) return;
    show(next);
    after = next.update?.version ?? 0;
    if (next.problem) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

async function request<T>(query: Record<string, string>): Promise<Live<T>> {
  try {
    const response = await fetch(url("api/updates", query), { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (response.ok) return { update: (await response.json()) as Update<T> };
    return { problem: PROBLEMS[response.headers.get("x-zeroscale-reason") ?? ""] ?? UNREACHABLE };
  } catch {
    return { problem: UNREACHABLE };
  }
}

/** A tab in the background asks for nothing, and so frees its place among the viewers. */
async function visible(): Promise<void> {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}
