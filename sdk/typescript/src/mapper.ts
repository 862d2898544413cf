// `mapper`, which lets inlets and outlets call a function (docs/inlets.md). To a node it is an aggregate without events.
import { type Aggregate, aggregate } from "./aggregate.js";
import type { Json } from "./json.js";
import type { Metadata } from "./metadata.js";
import { type CommandPart, encodeParts } from "./parts.js";
import { show, t } from "./schema.js";

/** What an inlet gives its mapper. `Value` is not checked at run time. */
export interface InletMessage<Value = Json> {
  id: string;
  key?: string;
  /** Instead of `key`, if that is not UTF-8. */
  keyBase64?: string;
  /** Absent if the message is not JSON. It then has `text`, or `base64` if it is not UTF-8. */
  value: Value;
  text?: string;
  base64?: string;
  headers: Record<string, string>;
  /** The timestamp of a Kafka record. */
  timeMs?: number;
}

/** What an outlet gives its mapper: an event as `troupe feed` prints it. `Data` is not checked at run time. */
export interface OutletEvent<Data = Json> {
  type: string;
  id: string;
  seq: number;
  event: string;
  version: number;
  data: Data;
  timeMs: number;
  metadata?: Metadata;
}

/** A command for an inlet, a public event for an outlet, or nothing. */
export type Mapped =
  | CommandPart
  | { entity: string; command: string; data?: unknown; metadata?: Metadata }
  | { event?: string; data?: unknown; version?: number; metadata?: Metadata; topic?: string; key?: string }
  | null
  | undefined;

function print(result: Mapped): string {
  if (result instanceof Promise) {
    result.catch(() => undefined);
    throw new TypeError("a mapper cannot be async");
  }
  if (typeof result !== "object" || result === null || !("aggregate" in result))
    return t.json.stringify(result ?? null);
  const [{ type, id, name, payload, expected }] = encodeParts([result]);
  if (expected !== undefined) throw new TypeError("a mapper's command cannot have `expected`");
  return `{"entity":${JSON.stringify(`${type}/${id}`)},"command":${JSON.stringify(name)},"data":${payload || "{}"}}`;
}

/**
 * Makes a function available to `--mapper` of inlets and outlets. Serve the result with `work`. The function may be
 * called several times for one input, so it must depend on nothing else.
 *
 * @example mapper("payments", ({ value }: InletMessage<Payment>) => part(order, value.order, "Pay", value.sum))
 */
export function mapper<Input = InletMessage>(name: string, map: (input: Input) => Mapped): Aggregate {
  if (typeof map !== "function") throw new TypeError(`mapper "${name}": expected a function, found ${show(map)}`);
  const served = aggregate(name, {
    state: {},
    commands: { Map: { json: t.string } },
    replies: { Map: { json: t.string } },
    events: {},
    decide: { Map: (_, { json }) => ({ json: print(map(t.json.parse(json) as Input)) }) },
    evolve: {},
  });
  served.rules.mapper = map;
  return served;
}
