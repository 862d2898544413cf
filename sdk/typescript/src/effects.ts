// Validates and encodes effects: the HTTP requests that `decide` and process managers put into the outbox
// (docs/effects.md).
import { about, textOf } from "./log.js";
import { Writer } from "./protobuf.js";
import type { Rules } from "./rules.js";
import { Mismatch, Schema, objectOf, show, t, tagOf } from "./schema.js";
import { type Duration, millisecondsOf } from "./timers.js";

/**
 * An HTTP request that is sent at least once after the command's events are committed (a transactional outbox). The
 * whole request is stored in the event log, so it must not contain secrets.
 */
export interface EffectRequest {
  /** An http:// or https:// URL, in ASCII. */
  url: string;
  /** The HTTP method. Default: POST. */
  method?: string;
  headers?: Readonly<Record<string, string>>;
  /** A value to send as the JSON body. It also sets Content-Type. */
  json?: unknown;
  /** The raw request body. It cannot be combined with `json`. */
  body?: string | Uint8Array;
  /** The HTTP statuses that count as success. Default: 200 to 299. */
  done?: readonly number[];
  /**
   * The statuses that are a final failure which `outcome` handles. The command gets `ok: false`, and the effect is not
   * parked as a dead letter.
   */
  handled?: readonly number[];
  /** The maximum number of attempts. Default: as many as `within` allows. */
  tries?: number;
  /** How long to keep retrying. No attempt starts after this period. Default: one day. */
  within?: Duration;
  /** The time limit of each attempt. Default: 15 seconds. */
  timeout?: Duration;
}

/** The fields that the node fills in on an effect's `outcome` command, if the command declares them. */
export interface EffectAnswer {
  ok: boolean;
  /** The HTTP status of the last response, or 0 if there was no response. */
  status: number;
  body: string;
  error: string;
  tries: number;
  /** The value of the request's Idempotency-Key header. */
  key: string;
}

type Rest<Data> = unknown extends Data
  ? { data?: object }
  : keyof Omit<Data, keyof EffectAnswer> extends never
    ? { data?: Record<string, never> }
    : Record<never, never> extends Omit<Data, keyof EffectAnswer>
      ? { data?: Omit<Data, keyof EffectAnswer> }
      : { data: Omit<Data, keyof EffectAnswer> };

/**
 * An HTTP request with an optional `outcome`: the command that the entity receives when the effect ends. `data` holds
 * the fields of that command which the node does not fill in (see `EffectAnswer`).
 */
export type Effect<Commands = Record<string, unknown>> = EffectRequest &
  (
    | { outcome?: undefined; data?: undefined }
    | { [K in keyof Commands & string]: { outcome: K } & Rest<Commands[K]> }[keyof Commands & string]
  );

/** @internal An Effect of work.proto. */
export interface Asked {
  method: string;
  url: string;
  headers: string[];
  body: Buffer;
  done: number[];
  handled: number[];
  tries: number;
  withinMs: number;
  timeoutMs: number;
  command: string;
  payload: string;
}

/** @internal The command by which any entity has an effect. */
export const EFFECT = "$Effect";
const DONE: EffectAnswer = { ok: true, status: 200, body: "", error: "", tries: 1, key: "" };

const SIZE_MAX = 128 << 10;
const ADDRESS = /^https?:\/\/(?:\[[0-9a-f:.]+\]|[a-z0-9._-]{1,253})(?::(\d{1,5}))?(?:[/?#].*)?$/i;
const OWN_HEADER = /^(?:host|content-length|transfer-encoding|connection|idempotency-key|webhook-.*)$/i;

function wrong(problem: string): never {
  throw new TypeError(problem);
}

/** A field that is checked by a function; `objectOf` adds its name to what that throws. */
function field<T>(read: (value: unknown) => T): Schema<T | undefined> {
  return new Schema<T>({ kind: "any" }, (value) => {
    try {
      return read(value);
    } catch (error) {
      throw error instanceof Mismatch ? error : new Mismatch((error as Error).message);
    }
  }).optional();
}

/** No error quotes the URL or a header's value, because they may contain a secret by mistake. */
function readUrl(url: string): string {
  if (/^[^/?#]*\/\/[^/?#]*@/.test(url))
    wrong("url: must not have a user or password, which would be stored in the event log");
  if (url.length > 2048) wrong(`url: has ${url.length} characters, and the limit is 2048`);
  const odd = /[^!-~]|\\/u.exec(url);
  if (odd) wrong(`url: character ${odd.index + 1}, ${show(odd[0])}, needs encodeURIComponent`);
  const match = ADDRESS.exec(url);
  const port = match ? Number(match.at(1) ?? 1) : 0;
  if (port > 0 && port < 65_536) return url;
  return wrong("url: expected http:// or https://, a host, and optionally a port from 1 to 65535");
}

function readHeaders(given: Record<string, string>, isJson: boolean): string[] {
  const headers = Object.entries(given);
  if (isJson && !headers.some(([name]) => name.toLowerCase() === "content-type"))
    headers.push(["Content-Type", "application/json"]);
  if (headers.length > 64) wrong(`the request has ${headers.length} headers, and the limit is 64`);
  return headers.map(([name, value]) => {
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) wrong(`headers: expected the name of a header, found ${show(name)}`);
    if (OWN_HEADER.test(name)) wrong(`header ${name}: the node sets this header itself, so remove it`);
    const odd = /(?![\t\x80-\x9f])[\p{Cc}\p{Cs}]/u.exec(value);
    if (odd) wrong(`header ${name}: expected one line of text, found ${show(odd[0])} in it`);
    return `${name}: ${value.replace(/^[ \t]+|[ \t]+$/g, "")}`;
  });
}

function readBody(body: unknown): Buffer {
  if (tagOf(body) === "Uint8Array") return Buffer.from(body as Uint8Array);
  if (typeof body === "string" && !/\p{Cs}/u.test(body)) return Buffer.from(body);
  return wrong(`expected bytes, or text without lone surrogates, found ${show(body)}`);
}

const whole = (least: number, most: number) => (value: unknown) =>
  Number.isInteger(value) && (value as number) >= least && (value as number) <= most
    ? (value as number)
    : wrong(`expected a whole number from ${least} to ${most}, found ${show(value)}`);

const limited = (most: Duration) => (value: unknown) => {
  const ms = millisecondsOf(value);
  if (ms > 0 && ms <= millisecondsOf(most)) return ms;
  return wrong(`expected 1 to ${millisecondsOf(most)} ms, found ${ms}`);
};

const REQUEST = t.object({
  url: t.string,
  method: t.string.default("POST"),
  headers: t.record(t.string).default({}),
  json: t.json.optional(),
  body: field(readBody),
  done: t.array(field(whole(200, 599))).optional(),
  handled: t.array(field(whole(200, 599))).default([]),
  tries: field(whole(1, 2 ** 31 - 1)),
  within: field(limited({ days: 30 })),
  timeout: field(limited({ minutes: 5 })),
  outcome: t.string.optional(),
  data: field((value) => value),
});

/** @internal The payload of an outcome as the node sends it. */
export function answered(rules: Rules, { command, payload }: Asked, answer: EffectAnswer): string {
  const { fields } = rules.commands.find(command);
  const filled = Object.entries(answer).filter(([name]) => Object.hasOwn(fields, name));
  return t.json.stringify({ ...(t.json.parse(payload) as object), ...Object.fromEntries(filled) });
}

function readOutcome(rules: Rules | undefined, command: string, data: unknown = {}): string {
  const given = Object.keys(data ?? {}).find((name) => Object.hasOwn(DONE, name));
  if (given) wrong(`outcome ${command}: the node fills in ${given}, so leave it out`);
  if (rules?.commands.find(command).alone === false)
    wrong(`outcome ${command}: that command must not be sent alone, so it cannot be an outcome`);
  const fields = rules && Object.entries(rules.commands.find(command).fields);
  try {
    for (const [name, schema] of fields?.filter(([name]) => Object.hasOwn(DONE, name)) ?? [])
      objectOf({ [name]: schema }).read({ [name]: DONE[name as keyof EffectAnswer] });
    const rest = fields && objectOf(Object.fromEntries(fields.filter(([name]) => !Object.hasOwn(DONE, name))));
    return (rest ?? t.json).write((rest ?? t.record(t.json)).read(data, "sent"));
  } catch (error) {
    const filled = "the node fills in ok (boolean), status and tries (int), body, error and key (string)";
    return wrong(`outcome ${command}: ${textOf(error)}; ${filled}`);
  }
}

/** @internal `rules` are those of the entity whose effect it is, if this program has them. */
export const effectOf = (rules: Rules | undefined, effect: unknown) => about("effect", () => readEffect(rules, effect));

function readEffect(rules: Rules | undefined, effect: unknown): Asked {
  const { url, method, headers, json, body, done, handled, tries, within, timeout, outcome, data } =
    REQUEST.read(effect);
  if (!/^(?!CONNECT$)[A-Z]{1,16}$/.test(method))
    wrong(`method: expected capital letters, and not CONNECT, found ${show(method)}`);
  if (json !== undefined && body) wrong("expected json or body, found both");
  if (done?.length === 0) wrong("done: expected at least one HTTP status, found none");
  if (outcome === undefined && data !== undefined)
    wrong('"data" needs an "outcome", which is the command that gets the data');
  if (outcome === "") wrong('outcome: expected the name of a command, found ""');
  if (handled.length > 0 && outcome === undefined)
    wrong('"handled" needs an "outcome", which is the command that handles the status');
  const both = (handled as number[]).find((status) => (done ? done.includes(status) : status < 300));
  if (both) wrong(`handled: status ${both} counts as done (a success), so it cannot be a handled failure`);
  const asked = {
    method,
    url: readUrl(url),
    headers: readHeaders(headers, json !== undefined),
    body: body ?? Buffer.from(json === undefined ? "" : t.json.write(json)),
    done: (done ?? []) as number[],
    handled: handled as number[],
    tries: tries ?? 0,
    withinMs: within ?? 0,
    timeoutMs: timeout ?? 0,
    command: outcome ?? "",
    payload: outcome ? readOutcome(rules, outcome, data) : "",
  };
  const { size } = writeEffect(new Writer(), asked);
  return size <= SIZE_MAX ? asked : wrong(`the request has ${size} bytes, and the limit is ${SIZE_MAX}`);
}

/** @internal */
export function writeEffect(out: Writer, effect: Asked): Writer {
  out.bytes(1, effect.method).bytes(2, effect.url);
  for (const header of effect.headers) out.bytes(3, header);
  out.bytes(4, effect.body);
  for (const status of effect.done) out.number(5, status);
  out.number(6, effect.tries).number(7, effect.withinMs).number(8, effect.timeoutMs);
  out.bytes(9, effect.command).bytes(10, effect.payload);
  for (const status of effect.handled) out.number(11, status);
  return out;
}

/** @internal The payload of the command `$Effect`. */
export function printEffect({ body, payload, withinMs, timeoutMs, handled, ...rest }: Asked): string {
  const bytes = { body: body.toString("base64"), payload: Buffer.from(payload).toString("base64") };
  // Left out if empty, because a node that does not know the field rejects it.
  const newer = handled.length > 0 ? { handled } : {};
  return JSON.stringify({ ...rest, ...bytes, ...newer, within_ms: withinMs, timeout_ms: timeoutMs });
}
