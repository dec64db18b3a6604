// What the page shows is in the URL's fragment, so that a reload and the history keep it. The token stays in the query.

import { useEffect, useLayoutEffect, useState } from "preact/hooks";

const DEFAULTS = { filter: "", group: "", sort: "state", order: "ascending", page: "1", service: "" };

/** Anybody can edit the URL, so each reader falls back to the default for a value that it does not know. */
export type Address = typeof DEFAULTS;

function read(): Address {
  const given = new URLSearchParams(location.hash.slice(1));
  return Object.fromEntries(Object.entries(DEFAULTS).map(([key, usual]) => [key, given.get(key) ?? usual])) as Address;
}

export function link(address: Address): string {
  const changed = Object.entries(address).filter(([key, value]) => value !== DEFAULTS[key as keyof Address]);
  return `#${new URLSearchParams(changed).toString()}`;
}

/** The address, and a function that changes it without a new entry in the history. */
export function useAddress(): [Address, (address: Address) => void] {
  const [address, setAddress] = useState(read);
  useEffect(() => {
    const follow = () => setAddress(read());
    addEventListener("hashchange", follow);
    follow();
    return () => removeEventListener("hashchange", follow);
  }, []);
  const replace = (address: Address) => {
    setAddress(address);
    history.replaceState(history.state, "", link(address));
  };
  return [address, replace];
}

/** Scrolls a view to where it was left. The browser would do that too early, while the view waits for its data. */
export function useScrollPosition(hasData: boolean) {
  useLayoutEffect(() => {
    history.scrollRestoration = "manual";
    if (!hasData) return;
    scrollTo(0, typeof history.state === "number" ? history.state : 0);
    const stop = new AbortController();
    for (const event of ["scrollend", "click"]) {
      addEventListener(event, () => history.replaceState(scrollY, ""), { capture: true, signal: stop.signal });
    }
    return () => stop.abort();
  }, [hasData]);
}
