// Feeds a subscription in a test, with the repeats that a crash would cause.
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { RawEvent } from "./events.js";
import { textOf } from "./log.js";
import { print } from "./matching.js";
import type { Subscription } from "./subscription.js";
import type { History } from "./testing.js";

const REPLAYS_MAX = 32;
/** The events of a later call are no repeats of those of an earlier call. */
let lastOffset = 0;

/**
 * Passes the events of the scenarios to a subscription, and resolves with `read()`, which returns what the store then
 * holds. The events are then delivered again, from several starting points, as after a crash. The test fails if that
 * throws or changes the result of `read`.
 *
 * @example const totals = await deliver(cache, () => redis.hGetAll("totals"), given(order, { Placed }))
 */
export async function deliver<T>(
  subscription: Subscription,
  read: () => T,
  ...scenarios: History[]
): Promise<Awaited<T>> {
  if (typeof read !== "function")
    throw new TypeError("deliver: the second argument must be a function that returns what the store holds");
  const pass = async (some: RawEvent[]): Promise<Awaited<T>> => {
    for (const batch of subscription.batches(some)) await subscription.call(batch);
    return await read();
  };
  const events = scenarios
    .flatMap((scenario) => scenario.feed(subscription.options.tag, true))
    .map(({ envelope, payload }) => ({ envelope: { ...envelope, offset: ++lastOffset }, payload }));
  const result = await pass(events);
  const first = structuredClone(result);
  for (let start = 0; start < events.length; start += Math.floor(events.length / REPLAYS_MAX) + 1) {
    const { type, id, seq } = events[start].envelope;
    const from = `${type}/${id} event ${seq}`;
    const problem = `${subscription.name} does not tolerate repeats: when the events from ${from} on arrive again,`;
    const again = await pass(events.slice(start)).catch((error: unknown) =>
      assert.fail(`${problem} it throws ${textOf(error)}`),
    );
    if (!isDeepStrictEqual(structuredClone(again), first))
      assert.fail(`${problem} the store changes from ${print(first)} to ${print(again)}`);
  }
  return result;
}
