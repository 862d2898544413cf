// `client.schedules`, which adds, lists and operates schedules through the calls of timers.proto.
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { CALL, type CallOptions, checkCallOptions, payloadOf, rulesOf } from "./calls.js";
import { BadRequest, Unavailable } from "./errors.js";
import { unlessThrows } from "./log.js";
import { type Metadata, printMetadata } from "./metadata.js";
import { show, t } from "./schema.js";
import { type Caller, Kind } from "./wire.js";

/** A recurring command. */
export interface Schedule {
  name: string;
  /** The rule in its canonical form, such as "daily 02:30 Europe/Berlin". */
  rule: string;
  /** The aggregate and the id of the entity that gets the command. */
  type: string;
  id: string;
  command: string;
  /** The command's fields as JSON, or undefined if they take more than 4,096 bytes. */
  data: unknown;
  missed: "once" | "skip";
  /** "failing" means that the command cannot be delivered, for the reason in `error`. */
  state: "waiting" | "failing" | "paused";
  /** The time of the next run. For a paused schedule, the time at which it would run. */
  next: Date | undefined;
  /** The time of the last run, or undefined before the first. */
  last: Date | undefined;
  /** The error or refusal of the last attempt, or "". */
  error: string;
  /** Likely mistakes in the rule. Show them to the person who wrote it. */
  warnings: string[];
}

/** The options of `Schedules.add`. */
export interface ScheduleOptions extends CallOptions {
  /** What to do about runs that an outage prevented: make up for them with one run (the default), or skip them. */
  missed?: "once" | "skip" | undefined;
  /** The metadata of every command that the schedule sends. */
  metadata?: Metadata | undefined;
}

const text = t.string.default("");
const LISTING = t.object({
  items: t
    .array(
      t.object({
        name: text,
        rule: text,
        entity: text,
        command: text,
        payload: text,
        missed: text,
        state: text,
        error: text,
        next_ms: t.array(t.int).default([]),
        last_ms: t.int.default(0),
        warnings: t.array(t.string).default([]),
      }),
    )
    .default([]),
  more: t.boolean.default(false),
  next: text,
  missed: t.array(t.object({ shard: t.int.default(0), why: text })).default([]),
});

const dateOf = (ms: number | undefined): Date | undefined => (ms ? new Date(ms) : undefined);

/** The schedules of a cluster. A call that names a schedule which does not exist rejects with `NotFound`. */
export class Schedules {
  readonly #send: Caller;

  /** @internal */
  constructor(send: Caller) {
    this.#send = send;
  }

  /**
   * Adds a schedule that sends `command` to one entity at the times of `rule`, or replaces the schedule of that name.
   * Adding an identical schedule changes nothing, so a program may do this every time it starts.
   *
   * @example await client.schedules.add("fees", "daily 02:30 Europe/Berlin", account, "bob", "Charge", { amount: 5 })
   */
  add<T extends Types, K extends Name<T["commands"]>>(
    name: string,
    rule: string,
    aggregate: Target<T>,
    id: string,
    command: K,
    ...args: Args<T["commands"][K], ScheduleOptions>
  ): Promise<Schedule>;
  async add(
    name: string,
    rule: string,
    target: Target,
    id: string,
    command: string,
    data?: unknown,
    options: ScheduleOptions = {},
  ): Promise<Schedule> {
    checkCallOptions("schedules.add", options, [...CALL, "missed", "metadata"]);
    if (typeof id !== "string") throw new BadRequest(`id: expected text, found ${show(id)}`);
    const payload = payloadOf(rulesOf(target)?.commands.find(command).schema, data);
    const { missed, metadata, ...rest } = options;
    const ask = { rule, entity: `${nameOf(target)}/${id}`, command, payload, missed };
    return (await this.#command("Add", name, rest, ask, printMetadata(metadata)))[0];
  }

  /** Stops the schedule's runs until `resume`. */
  async pause(name: string, options: CallOptions = {}): Promise<Schedule> {
    return (await this.#command("Pause", name, options))[0];
  }

  /** Continues a paused schedule with its first time from now. */
  async resume(name: string, options: CallOptions = {}): Promise<Schedule> {
    return (await this.#command("Resume", name, options))[0];
  }

  /** Has the schedule's command sent now, even if the schedule is paused. The next time does not change. */
  async run(name: string, options: CallOptions = {}): Promise<Schedule> {
    return (await this.#command("Run", name, options))[0];
  }

  /** Deletes the schedule. */
  async remove(name: string, options: CallOptions = {}): Promise<void> {
    await this.#command("Remove", name, options);
  }

  /** Resolves with all schedules, sorted by name. Rejects with `Unavailable` if a shard does not respond. */
  async list(options: CallOptions = {}): Promise<Schedule[]> {
    checkCallOptions("schedules.list", options, CALL);
    const all: Schedule[] = [];
    for (let after = ""; ;) {
      const { schedules, more, next } = await this.#ask("Schedules", { after, limit: 1000 }, options);
      all.push(...schedules);
      if (!more) return all;
      after = next;
    }
  }

  async #command(
    command: string,
    name: string,
    options: CallOptions,
    ask: object = {},
    metadata = "",
  ): Promise<Schedule[]> {
    checkCallOptions(`schedules.${command.toLowerCase()}`, options, CALL);
    if (typeof name !== "string" || !name)
      throw new BadRequest(`name: expected the name of a schedule, found ${show(name)}`);
    return (await this.#ask(command, { name, ...ask }, options, metadata)).schedules;
  }

  async #ask(name: string, ask: object, options: CallOptions, metadata = "") {
    const kind = name === "Schedules" ? Kind.query : Kind.command;
    const call = { kind, type: "$timers", id: "all", name, payload: JSON.stringify(ask), metadata };
    const response = (await this.#send(call, options)).toString();
    const { items, more, next, missed } = LISTING.read(t.json.parse(response || "{}"), "lenient");
    if (missed.length > 0) throw new Unavailable(`shard ${missed[0].shard} did not respond: ${missed[0].why}`);
    const schedules = items.map(({ entity, payload, next_ms: nextMs, last_ms: lastMs, ...rest }) => {
      const [type] = entity.split("/", 1);
      const id = entity.slice(type.length + 1);
      const data = unlessThrows(() => t.json.parse(payload || "{}")); // The node may have truncated it.
      return { ...rest, type, id, data, next: dateOf(nextMs.at(0)), last: dateOf(lastMs) } as Schedule;
    });
    return { schedules, more, next };
  }
}
