// The user's own metadata on commands and events, such as the acting user, a tenant or a correlation id.
import { BadRequest, TooLarge } from "./errors.js";
import { show, tagOf } from "./schema.js";

/**
 * Strings that travel with a command and are stored with its events. At most 16 keys, which match
 * `[A-Za-z0-9_.-]{1,64}`, and at most 2,048 bytes as JSON. A key whose value is undefined is left out.
 */
export type Metadata = Readonly<Record<string, string | undefined>>;

/** The package always sets `metadata`. It is optional only in the types of objects that tests may build by hand. */
export type WithMetadata<T> = T & { readonly metadata: Metadata };

/** @internal */
export const NO_METADATA: Metadata = Object.freeze({});

const KEYS_MAX = 16;
const BYTES_MAX = 2048;

/** @internal Returns the JSON text, or "" for no metadata. Throws `BadRequest` for what a node would reject. */
export function printMetadata(metadata: Metadata | undefined): string {
  if (metadata === undefined || metadata === NO_METADATA) return "";
  const wrong = (problem: string): never => {
    throw new BadRequest(`metadata: ${problem}`);
  };
  if (tagOf(metadata) !== "Object") wrong(`expected an object of strings, found ${show(metadata)}`);
  const entries = Object.entries(metadata).filter(([, value]) => value !== undefined);
  if (entries.length > KEYS_MAX) wrong(`has ${entries.length} keys; the limit is ${KEYS_MAX}`);
  for (const [key, value] of entries) {
    if (!/^[\w.-]{1,64}$/.test(key)) wrong(`the key ${show(key)} must match [A-Za-z0-9_.-]{1,64}`);
    if (typeof value !== "string") wrong(`${key}: expected a string, found ${show(value)}`);
    else if (/\p{Cs}/u.test(value)) wrong(`${key}: contains a lone UTF-16 surrogate`);
  }
  const text = entries.length > 0 ? JSON.stringify(Object.fromEntries(entries)) : "";
  const size = 3 * text.length > BYTES_MAX ? new TextEncoder().encode(text).length : 0;
  if (size > BYTES_MAX) throw new TooLarge(`metadata: has ${size} bytes; the limit is ${BYTES_MAX}`);
  return text;
}

/** @internal Parses what `printMetadata` or a node wrote. */
export function parseMetadata(text: string): Metadata {
  return text ? Object.freeze(JSON.parse(text) as Metadata) : NO_METADATA;
}
