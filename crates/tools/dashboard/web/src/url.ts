const token = new URLSearchParams(location.search).get("token") ?? "";

/** The URL of one of the server's routes. Each of them needs the token. */
export function url(path: string, query: Record<string, string> = {}): string {
  return `${path}?${new URLSearchParams({ token, ...query }).toString()}`;
}
