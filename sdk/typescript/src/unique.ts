// `unique`, a ready-made aggregate that gives each value at most one owner (docs/unique-values.md). Its messages and
// entity ids are the same as those of the Python package.
import { createHmac } from "node:crypto";
import { type Aggregate, aggregate, refuse } from "./aggregate.js";
import { BadRequest } from "./errors.js";
import type { Logger } from "./log.js";
import { type CommandPart, part } from "./parts.js";
import type { Rules } from "./rules.js";
import { show, t } from "./schema.js";
import { checkOptions } from "./slips.js";

/** The options of `unique`. `key` and `fold` determine the entity ids, so they may not change once a value is claimed. */
export interface UniqueOptions {
  /** The aggregate, or its name, whose ids the owners are. Deleting or erasing one then frees its values. */
  owner?: { readonly name: string } | string;
  /** A secret. Without one, whoever can read the entity ids can test whether a guessed value is among them. */
  key?: string | Uint8Array;
  /** Maps all spellings of a value to one. Default: NFKC, without surrounding whitespace, in lower case. */
  fold?: (value: string) => string;
}

/** The aggregate that `unique` makes, with the functions that make parts for `together`. */
export interface Unique<N extends string = string> extends Aggregate<{
  name: N;
  state: { owner: string | null };
  commands: { Claim: { owner: string }; Release: { owner: string } };
  queries: { Owner: Record<string, never> };
  replies: { Claim: undefined; Release: undefined; Owner: string | null };
  events: { Claimed: { owner: string }; Released: Record<string, never> };
  emitted: { Claimed: { owner: string }; Released: Record<string, never> };
}> {
  /** Returns the id of the value's entity: a keyed hash, so that the value itself is never stored. */
  readonly id: (value: string) => string;
  /** Returns a part that is refused if another owner has the value. */
  readonly claim: (value: string, owner: string) => CommandPart<undefined>;
  /** Returns a part that frees the value, and is refused unless `owner` has it or it was erased. */
  readonly release: (value: string, owner: string) => CommandPart<undefined>;
  /** Returns the release of `from` and the claim of `to`, or only the claim if both are spellings of one value. */
  readonly rename: (from: string, to: string, owner: string) => CommandPart<undefined>[];
}

/** What Python's `strip` removes. `trim` would keep U+001C to U+001F and U+0085, and remove U+FEFF. */
const isSpace = (one: string): boolean => /\p{White_Space}/u.test(one) || (one >= "\x1c" && one <= "\x1f");

function defaultFold(value: string): string {
  const text = value.normalize("NFKC");
  let [start, end] = [0, text.length];
  while (start < end && isSpace(text[start])) start++;
  while (start < end && isSpace(text[end - 1])) end--;
  return text.slice(start, end).toLowerCase();
}

const isErased = (text: string | null): boolean => text !== null && /^erased-[0-9]+-[0-9]+$/.test(text);

function ownership<N extends string>(name: N) {
  return aggregate(name, {
    state: { owner: t.string.nullable().default(null) },
    commands: { Claim: { owner: t.string }, Release: { owner: t.string } },
    events: { Claimed: { owner: t.string }, Released: {} },
    queries: { Owner: {} },
    decide: {
      Claim(state, { owner }, { emit }) {
        if (state.owner === owner) return;
        if (state.owner !== null && !isErased(state.owner)) refuse(`the ${name} is taken`);
        emit("Claimed", { owner });
      },
      Release(state, { owner }, { emit }) {
        if (state.owner !== owner && (isErased(owner) || isErased(state.owner))) return;
        if (state.owner !== owner) refuse(`the ${name} does not belong to this owner`);
        emit("Released");
      },
    },
    evolve: { Claimed: (_, { owner }) => ({ owner }), Released: () => ({ owner: null }) },
    answer: { Owner: ({ owner }) => (isErased(owner) ? null : owner) },
  });
}

/** @internal Says which of a worker's unique values may not go with their owners. Each may be intended. */
export function logDoubtfulOwners(served: ReadonlyMap<string, Rules>, log: Logger): void {
  for (const { name, owner } of served.values()) {
    if (owner === undefined) continue;
    const marks = (served.get(owner)?.personal ?? []) as { subject?: string; by?: string }[];
    const kinds = marks.flatMap(({ subject, by }) => (subject && !by ? [subject] : []));
    if (!owner) log.info(`unique "${name}" has no owner, so a value stays taken when its owner is deleted or erased`);
    else if (!served.has(owner))
      log.warn(`unique "${name}": this worker serves no aggregate "${owner}"; check the owner's name`);
    else if (kinds.length > 0 && !kinds.includes(owner))
      log.warn(
        `unique "${name}": its values are released by \`troupe erase ${owner}/ID\`, but the fields of that aggregate are ` +
          `marked with the subject "${kinds[0]}"; use one name for both`,
      );
  }
}

/**
 * Defines an aggregate whose entities are unique values, such as user names. Serve it with `work` like any other.
 *
 * @example
 * const username = unique("username", { owner: user });
 * await client.together([username.claim("Ann", "u1"), part(user, "u1", "Register", { name: "Ann" })]);
 */
export function unique<N extends string>(name: N, options: UniqueOptions = {}): Unique<N> {
  const values = ownership(name);
  const wrong = (problem: string): never => {
    throw new TypeError(`unique "${name}": ${problem}`);
  };
  checkOptions(`unique "${name}"`, options, ["owner", "key", "fold"], ["secret", "salt", "normalize"]);
  // An unset environment variable would give every value a second id, and so a second owner.
  if ("key" in options && typeof options.key !== "string" && !ArrayBuffer.isView(options.key))
    wrong(`key: expected text or bytes, found ${typeof options.key}; leave the option out to use no key`);
  const { key = "", fold = defaultFold } = options;
  if (typeof fold !== "function") wrong(`fold: expected a function, found ${show(fold)}`);
  const kind = typeof options.owner === "object" ? options.owner?.name : options.owner;
  if (options.owner !== undefined && !(typeof kind === "string" && /^[a-z][a-z0-9_-]{0,31}$/.test(kind)))
    wrong(`owner: expected an aggregate, or its name such as "user", found ${show(options.owner)}`);
  if (kind)
    values.rules.personal.push({ event: "Claimed", field: "owner", subject: kind, by: "owner", with_entity: true });
  values.rules.owner = kind ?? "";

  // No message quotes the value, which may be personal data.
  const id = (value: string): string => {
    if (typeof value !== "string") throw new BadRequest(`the ${name} must be text, found ${typeof value}`);
    const folded = fold(value);
    if (typeof folded !== "string") wrong(`fold: expected it to return text, found ${typeof folded}`);
    if (!folded) throw new BadRequest(`the ${name} is empty`);
    if (/\p{Cs}/u.test(folded)) throw new BadRequest(`the ${name} contains a lone UTF-16 surrogate`);
    return createHmac("sha256", key).update(folded).digest("hex").slice(0, 32);
  };
  const partOf = (command: "Claim" | "Release") => (value: string, owner: string) => {
    if (typeof owner !== "string" || !owner)
      throw new BadRequest(`the owner of the ${name}: expected text that is not empty, found ${show(owner)}`);
    return part(values, id(value), command, { owner: command === "Release" && isErased(value) ? value : owner });
  };
  const [claim, release] = [partOf("Claim"), partOf("Release")];
  const rename: Unique["rename"] = (from, to, owner) =>
    id(from) === id(to) || isErased(from) ? [claim(to, owner)] : [release(from, owner), claim(to, owner)];
  return { ...(values as Aggregate as Unique<N>), id, claim, release, rename };
}
