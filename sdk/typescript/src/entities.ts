// The paged list of an aggregate's entities, as both clients read it.
import { CALL, type CallOptions, checkCallOptions } from "./calls.js";
import { BadRequest } from "./errors.js";
import { whole } from "./options.js";
import { show } from "./schema.js";

/** The options of `Client.entities`. */
export interface EntitiesOptions extends CallOptions {
  /** Lists only the ids that start with this text. */
  prefix?: string | undefined;
  /** Lists only the ids after this one: the `next` of the previous page, or any id. */
  after?: string | undefined;
}

/** The options of `Client.entityPage`. */
export interface EntityPageOptions extends EntitiesOptions {
  /** The maximum number of entities on the page, from 1 to 1,000. Default: 100. */
  limit?: number | undefined;
}

/** An entity that has events. */
export interface ListedEntity {
  id: string;
  /** The sequence number of its newest event. */
  seq: number;
}

/** One page of entities, sorted by the UTF-8 bytes of their ids. */
export interface EntityPage {
  entities: ListedEntity[];
  /** Pass it as `after` to get the next page. It is absent on the last page. */
  next?: string;
}

const PAGE_MAX = 1000;

/** @internal The validated parameters of a page. */
export function pageRequest({ prefix, after, limit }: EntityPageOptions): Record<string, string | number | undefined> {
  for (const [name, value] of Object.entries({ prefix, after })) {
    if (value !== undefined && (typeof value !== "string" || /\p{Cs}/u.test(value)))
      throw new BadRequest(`${name}: expected text, found ${show(value)}`);
  }
  return {
    prefix: prefix || undefined,
    after: after || undefined,
    limit: limit === undefined ? undefined : whole("limit", limit, 1, PAGE_MAX),
  };
}

/** @internal Iterates over the entities of all pages. */
export async function* allEntities(
  read: (options: EntityPageOptions) => Promise<EntityPage>,
  options: EntitiesOptions,
): AsyncGenerator<ListedEntity, void> {
  checkCallOptions("entities", options, [...CALL, "prefix", "after"]);
  const { timeoutMs, signal, traceparent, prefix } = options;
  let { after } = options;
  do {
    const page = await read({ timeoutMs, signal, traceparent, prefix, after, limit: PAGE_MAX });
    for (const entity of page.entities) {
      signal?.throwIfAborted();
      yield entity;
    }
    after = page.next;
  } while (after);
}
