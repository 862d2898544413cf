// Sends the browser client's requests with `fetch`: deadlines, retries, and the errors for the statuses of
// docs/errors.md.
import type { CallOptions } from "./calls.js";
import * as errors from "./errors.js";
import type { Json } from "./json.js";
import { textOf, unlessThrows } from "./log.js";
import { INT32_MAX } from "./options.js";
import { type EncodedPart, blame, blameNamed } from "./parts.js";
import { parseRefusal } from "./refusals.js";
import { show, t } from "./schema.js";
import { activeTraceparent } from "./tracing.js";
import { backoffMs, onAbort, pause } from "./wait.js";

/** The part of `fetch` that the client uses. */
export type Fetch = (
  url: string,
  init: {
    method: string;
    headers: Record<string, string>;
    body: string | null;
    cache: "no-store";
    redirect: "manual";
    signal: AbortSignal;
  },
) => Promise<{ status: number; headers: { get(name: string): string | null }; text(): Promise<string> }>;

/** An access token, or a function that is asked for the current token before each request. */
export type Token = string | (() => string | undefined | Promise<string | undefined>);

/** @internal */
export interface Request {
  /** The segments after /v1, not yet escaped. */
  path: string[];
  parameters?: Record<string, string | number | undefined>;
  headers?: Record<string, string>;
  /** Only a command has a body. */
  body?: string;
  /** What the body says, if it is a transaction. */
  parts?: readonly EncodedPart[];
  /** How long the node may rightly hold the request. */
  waitMs?: number;
}

/** @internal */
export interface Response {
  status: number;
  /** Undefined if the body is not JSON. */
  json: Json | undefined;
  header(name: string): string | null;
}

/** A connection that dies silently is noticed only by this limit. It doubles with each attempt that reaches it. */
const FIRST_ATTEMPT_MS = 10_000;
const BACKOFF_MAX_MS = 2000;
/** An attempt this close to the deadline would only turn "nothing was written" into "unknown". */
const LAST_ATTEMPT_MS = 100;

/** The connections that a browser opens to one host over HTTP/1.1. */
const CONNECTIONS_MAX = 6;
/** The number of long polls in flight, of all clients, by their URL. */
const polls = new Map<string, number>();

const CLASSES: Record<number, (new (message: string) => errors.TroupeError) | undefined> = {
  400: errors.BadRequest,
  401: errors.Unauthenticated,
  403: errors.Forbidden,
  404: errors.NotFound,
  405: errors.NotFound,
  410: errors.Gone,
  413: errors.TooLarge,
  414: errors.TooLarge,
  429: errors.Busy,
  431: errors.TooLarge,
  503: errors.Unavailable,
  504: errors.Unknown,
};

/** `fetch` would resolve "." and ".." as in a file system, even if they are escaped, and so reach another route. */
function escaped(text: unknown, isSegment: boolean): string {
  if (typeof text !== "string" || /\p{Cs}/u.test(text) || (isSegment && /^\.{0,2}$/.test(text)))
    throw new errors.BadRequest(`expected an id or name that can be part of a URL, found ${show(text)}`);
  return encodeURIComponent(text);
}

/** The error for a response that is not a success. `Unknown` stands for every failure that a retry may overcome. */
function errorOf({ status, json }: Response, url: string): errors.TroupeError {
  const body = (json ?? {}) as { error?: unknown; field?: string; message?: string; sequenceNr?: number; reply?: Json };
  if (typeof body.error !== "string") {
    // This is not a node's response. A proxy may have failed before or after it passed the request on.
    if (status >= 500) return new errors.Unknown(`${url} responded with the status ${status}`);
    const advice = "is the url that of a node's HTTP port, or of a proxy for it?";
    const type = CLASSES[status] ?? errors.BadRequest;
    return new type(`${url} responded with the status ${status} and not with a node's JSON; ${advice}`);
  }
  if (status === 409 || status === 412) {
    const seq = body.sequenceNr ?? 0;
    return Object.assign(new errors.Conflict(`the entity is at sequence number ${seq}`), { seq });
  }
  if (status === 422 && body.field) return new errors.BadRequest(`commandId: ${body.error}`);
  if (status === 422) return Object.assign(parseRefusal(body.error), { reply: body.reply });
  const message = body.message ? `${body.field ? `field ${body.field}: ` : ""}${body.message}` : body.error;
  return new (CLASSES[status] ?? (status >= 500 ? errors.Internal : errors.BadRequest))(message);
}

/** @internal */
export class Transport {
  constructor(
    private readonly url: string,
    private readonly token: Token | undefined,
    private readonly fetch: Fetch,
  ) {}

  /** Resolves with a successful response. Retries until the deadline, unless an error is final. */
  async request(request: Request, timeoutMs: number, { signal, traceparent }: CallOptions): Promise<Response> {
    const url = this.#urlOf(request);
    const deadline = performance.now() + timeoutMs;
    traceparent ??= activeTraceparent();
    const headers = { ...request.headers, ...(traceparent && /^[ -~]{1,512}$/.test(traceparent) && { traceparent }) };
    let isUnsure = false; // An attempt may have taken effect without our knowing.
    for (let failures = 0, attemptMs = FIRST_ATTEMPT_MS; ; failures++) {
      const begun = performance.now();
      const limitMs = Math.min(attemptMs + (request.waitMs ?? 0), deadline - begun, INT32_MAX);
      const response = await this.#attempt(url, { ...request, headers }, limitMs, signal);
      const isResponse = !(response instanceof errors.TroupeError);
      if (isResponse && response.status === 200 && response.json !== undefined) return response;
      const error = isResponse ? errorOf(response, url) : response;
      const index = isResponse ? (response.json as { part?: number } | null | undefined)?.part : undefined;
      if (index !== undefined && request.parts?.[index]) blame(error, index, request.parts[index]);
      else blameNamed(error, request.parts);
      if (!["UNKNOWN", "BUSY", "UNAVAILABLE"].includes(error.code)) {
        // HTTP cannot ask the node to remember a refusal, so an earlier attempt could still be accepted after it.
        if (isUnsure && request.body && ["REFUSED", "UNAUTHENTICATED", "FORBIDDEN"].includes(error.code)) {
          const why = `an earlier attempt may have been written, and its retry failed: ${error.message}`;
          throw new errors.Unknown(why, { cause: error });
        }
        throw error;
      }
      isUnsure ||= error.code === "UNKNOWN";
      if (performance.now() - begun >= attemptMs + (request.waitMs ?? 0)) attemptMs = Math.min(2 * attemptMs, 60_000);
      const retryAfterMs = (isResponse && 1000 * Number(response.header("Retry-After"))) || 0;
      const pauseMs = Math.max(backoffMs(failures + 2, BACKOFF_MAX_MS), Math.min(retryAfterMs, INT32_MAX));
      if (performance.now() + pauseMs > deadline - LAST_ATTEMPT_MS)
        throw isUnsure ? new errors.Timeout(`no response within ${timeoutMs} ms: ${error.message}`) : error;
      await pause(pauseMs, signal);
    }
  }

  #urlOf({ path, parameters = {} }: Request): string {
    const query = Object.entries(parameters).flatMap(([name, value]) =>
      value === undefined ? [] : `${escaped(name, false)}=${escaped(String(value), false)}`,
    );
    return `${this.url}/v1/${path.map((one) => escaped(one, true)).join("/")}${query.length > 0 ? "?" : ""}${query.join("&")}`;
  }

  async #attempt(
    url: string,
    request: Request,
    limitMs: number,
    signal?: AbortSignal,
  ): Promise<Response | errors.Unknown> {
    signal?.throwIfAborted();
    const attempt = new AbortController();
    const ended = new Promise<undefined>((resolve) => onAbort(attempt.signal, () => resolve(undefined)));
    const timer = setTimeout(() => attempt.abort(), limitMs);
    const unlisten = signal && onAbort(signal, () => attempt.abort());
    const count = (step: number) => request.waitMs && polls.set(this.url, (polls.get(this.url) ?? 0) + step);
    count(1);
    try {
      const token = await Promise.race([typeof this.token === "function" ? this.token() : this.token, ended]);
      signal?.throwIfAborted();
      if (attempt.signal.aborted) return new errors.Unknown("the token function did not return");
      if (token && (typeof token !== "string" || !/^[!-~]+$/.test(token.trim())))
        throw new TypeError("token: expected a string of printable ASCII characters without spaces");
      const headers = { ...request.headers, ...(token && { Authorization: `Bearer ${token.trim()}` }) };
      const response = await this.#fetch(url, headers, request.body, attempt.signal);
      signal?.throwIfAborted();
      return response;
    } finally {
      count(-1);
      clearTimeout(timer);
      unlisten?.();
    }
  }

  async #fetch(url: string, headers: Record<string, string>, body: string | undefined, signal: AbortSignal) {
    const { fetch } = this; // A browser's fetch rejects any other object as its `this`.
    try {
      const method = body ? "POST" : "GET";
      const response = await fetch(url, {
        method,
        headers,
        body: body ?? null,
        cache: "no-store",
        redirect: "manual",
        signal,
      });
      const text = await response.text();
      const json = unlessThrows(() => t.json.parse(text));
      return { status: response.status, json, header: (name: string) => response.headers.get(name) };
    } catch (error) {
      // A page cannot tell a node that is down from one that has rejected its origin.
      const advice = "is the node running, and is this page's origin in its --allowed-origins?";
      let why = signal.aborted ? "the request took too long" : `${textOf(error)}; ${advice}`;
      const followers = polls.get(this.url) ?? 0;
      if (signal.aborted && followers >= CONNECTIONS_MAX)
        why +=
          `; ${followers} calls with "follow" are open, and over HTTP/1.1 a browser has only ${CONNECTIONS_MAX} ` +
          "connections to a host: follow one feed instead, or use HTTP/2";
      return new errors.Unknown(`${this.url || "this page's origin"}: ${why}`, { cause: error });
    }
  }
}
