// Parses and validates user-supplied options: node URLs, integers, timeouts and names.

export interface Address {
  url: string;
  socket: { host: string; port: number } | { path: string };
}

/** Strips white space, and the quotes that the env files of containers leave around a value. */
export const bare = (text: string): string =>
  text
    .trim()
    .replace(/^(["'])([^"']*)\1$/, "$2")
    .trim();

export function addressOf(url: string, place: string): Address {
  function wrong(problem: string): never {
    throw new TypeError(`${place}: ${JSON.stringify(url)} ${problem}`);
  }
  if (/troupe_[0-9a-f]{48}/i.test(url))
    throw new TypeError(`${place}: a URL has a token in it; remove the token, and pass it in "token" or TROUPE_TOKEN`);
  if (/^ipc:\/\/./i.test(url)) return { url, socket: { path: url.slice(6) } };
  if (/^http/i.test(url) && url.includes("://"))
    wrong('is for HTTP clients; use the RPC address that trouped prints as "ready"');
  const match = /^(?:(?:tls\+)?tcp:\/\/)?(\[[\w:.%]+\]|[^\s:/;@"'[\]]+):(\d+)\/*$/i.exec(url);
  if (!match)
    wrong("is not a URL such as tcp://127.0.0.1:7470, tcp://[::1]:7470, tls+tcp://a:7470 or ipc:///run/troupe.sock");
  const [host, port] = [match[1], Number(match[2])];
  if (port < 1 || port > 65535) wrong("has a port that is not from 1 to 65535");
  const scheme = /^tls\+tcp:\/\//i.test(url) ? "tls+tcp" : "tcp";
  return { url: `${scheme}://${host.toLowerCase()}:${port}`, socket: { host: host.replace(/[[\]]/g, ""), port } };
}

export function addressesOf(nodes?: string | readonly string[]): Address[] {
  const place = nodes === undefined ? "TROUPE_URL" : "nodes";
  const given = nodes ?? (bare(process.env.TROUPE_URL ?? "") || "tcp://127.0.0.1:7470");
  const urls = [given]
    .flat()
    .flatMap((list) => bare(list).split(/[,\n]/))
    .map(bare)
    .filter(Boolean);
  if (urls.length === 0) throw new TypeError(`${place}: no URL in ${JSON.stringify(given)}`);
  return urls.map((url) => addressOf(url, place));
}

export function whole(name: string, value = 0, least = 0, most = Number.MAX_SAFE_INTEGER): number {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  const found = typeof value === "string" ? JSON.stringify(value) : String(value);
  throw new RangeError(`${name}: expected a whole number from ${least} to ${most}, found ${found}`);
}

/** The longest that a timer of Node.js waits. */
export const INT32_MAX = 2 ** 31 - 1;

export function timeoutOf(ms: number): number {
  return ms === Infinity ? ms : whole("timeoutMs", ms, 1, INT32_MAX);
}

/** Checks the name of a process manager, projection, subscription or limit. */
export function checkName(kind: string, name: string): string {
  if (/^[a-z][a-z0-9_]{0,31}$/.test(name)) return name;
  throw new TypeError(`${kind} ${JSON.stringify(name)}: its name must match [a-z][a-z0-9_]{0,31}`);
}
