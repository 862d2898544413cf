// Reports slips: user code that is probably a mistake but may be intended. It gets one warning, unless `strict`.
import { type Logger, standardError } from "./log.js";

const REMEMBERED_MAX = 1000;
const warned = new Set<string>();
let collected: string[] | undefined;
/** A test of the kit is running outside strict mode, so it fails only at what is certainly a mistake. */
let tolerates = false;
const STRICT = Symbol.for("troupe.strict"); // A process may have loaded the package twice.
const host = globalThis as { [STRICT]?: boolean; process?: { env?: Record<string, string | undefined> } };

/** Makes probable mistakes fail tests and calls in this process, instead of being logged. So does TROUPE_STRICT=1. */
export function strict(on = true): void {
  host[STRICT] = on;
}

const isStrict = (): boolean =>
  host[STRICT] ?? /^\W*(?:1|true|yes|on)\W*$/i.test(host.process?.env?.TROUPE_STRICT ?? "");

/** Throws in strict mode, and otherwise reports a slip. */
export function doubt(message: string, make: (message: string) => Error = TypeError): void {
  if (isStrict()) throw make(message);
  slip(message);
}

/** Reports a slip: to whoever collects them, or else to the log, once for each message. */
export function slip(message: string, log: Logger = standardError, isCertain = false): void {
  if (collected && (isCertain || !tolerates)) collected.push(message);
  else if (!warned.has(message) && warned.size < REMEMBERED_MAX) {
    warned.add(message);
    log.warn(message);
  }
}

/** Runs a synchronous function, and adds the slips that it reports to `slips` instead of logging them. */
export function collecting<T>(slips: string[], run: () => T): T {
  const outer = collected;
  collected = slips;
  try {
    return run();
  } finally {
    collected = outer;
  }
}

/** Runs a synchronous function, and throws if it reports a slip. */
export function strictly<T>(run: () => T): T {
  const slips: string[] = [];
  const result = collecting(slips, run);
  if (slips.length > 0) throw new TypeError([...new Set(slips)].join("\n"));
  return result;
}

/** For the test kit: as `strictly`, but outside strict mode it only warns of the slips that are not certain. */
export function inTest<T>(run: () => T): T {
  const outer = tolerates;
  tolerates = !isStrict();
  try {
    return strictly(run);
  } finally {
    tolerates = outer;
  }
}

/** What other libraries call our options, in small letters. */
const SYNONYMS: Record<string, string> = {
  commandId: "idempotencykey idempotencyid idempotenttoken idempotency requestid messageid dedupid dedupekey key",
  expected: "version revision ifmatch etag ifseq seq streamversion",
  nodes: "url urls host hosts address addresses endpoint endpoints server servers port",
  token: "apikey auth authorization bearer accesstoken",
  signal: "abort abortsignal",
  timeoutMs: "deadline deadlinems",
  tries: "retries retry attempts maxattempts maximumattempts maxretries",
  concurrent: "concurrency parallel",
  perSecond: "rate rps",
  from: "start since after offset cursor position begin",
  start: "from since begin",
  after: "position dependson",
  position: "after dependson",
  dependsOn: "after position",
  follow: "live tail subscribe watch",
  backwards: "reverse direction",
  id: "ids entity entityid aggregateid stream streamid",
  atSeq: "at seq version revision asof",
  atTime: "time date timestamp",
  create: "setup init",
  drop: "reset teardown",
  log: "logger",
  batch: "maxevents maxbatch maxbatchsize size limit",
  forget: "ondelete ondeleted delete deleted remove",
  evolve: "apply reduce reducer reducers on",
  decide: "handle handlers execute",
  alone: "neveralone notalone",
  state: "initial initialstate",
};

/** The number of letters to add, drop, replace or swap. */
function distance(one: string, other: string): number {
  const rows = [Array.from({ length: other.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= one.length; i++) {
    const row = (rows[i] = [i]);
    for (let j = 1; j <= other.length; j++) {
      row[j] = Math.min(rows[i - 1][j] + 1, row[j - 1] + 1, rows[i - 1][j - 1] + Number(one[i - 1] !== other[j - 1]));
      if (i > 1 && j > 1 && one[i - 1] === other[j - 2] && one[i - 2] === other[j - 1])
        row[j] = Math.min(row[j], rows[i - 2][j - 2] + 1);
    }
  }
  return rows[one.length][other.length];
}

function isNear(key: string, option: string): boolean {
  const [typed, real] = [key, option].map((name) => name.toLowerCase().replace(/[_-]/g, ""));
  if (Object.hasOwn(SYNONYMS, option) && SYNONYMS[option].split(" ").includes(typed)) return true;
  const shorter = Math.min(typed.length, real.length);
  if (shorter >= 4 && (typed.startsWith(real) || real.startsWith(typed))) return true;
  return distance(typed.slice(0, 40), real) <= (shorter < 3 ? 0 : shorter < 7 ? 1 : 2);
}

/**
 * Checks an object of options. Throws a TypeError if it is no object, or if a key is among `misleading`. Any other
 * unknown key is a slip, and in strict mode an error if it is a near miss of an option that is not given.
 */
export function checkOptions(
  place: string,
  options: unknown,
  known: readonly string[],
  misleading: readonly string[] = [],
): void {
  if (options === undefined || options === null) return;
  const there = (): string => `the options are ${known.join(", ")}`;
  if (typeof options !== "object" || Array.isArray(options)) {
    const found = Array.isArray(options) ? "a list" : `a ${typeof options}`;
    throw new TypeError(`${place}: expected an object of options, found ${found}; ${there()}`);
  }
  const given = options as Record<string, unknown>;
  for (const key in given) {
    if (known.includes(key) || given[key] === undefined) continue;
    const meant = known.find((option) => given[option] === undefined && isNear(key, option));
    const problem = `${place}: no option "${key}"; ${meant ? `did you mean "${meant}"? (${there()})` : there()}`;
    if (misleading.includes(key)) throw new TypeError(problem);
    if (meant) doubt(problem);
    else slip(`${place}: no option "${key}", so it has no effect; ${there()}`);
  }
}
