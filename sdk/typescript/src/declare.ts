// Builds the declaration of an aggregate that a worker sends to the nodes: a Type message of work.proto, as JSON.
import { checkHasCode, declarationOf } from "./contract.js";
import { Code } from "./digest.js";
import { hash32 } from "./hash.js";
import type { EventType, Rules, Signature } from "./rules.js";
import { type Form, UNION_TAG } from "./schema.js";

const FORMATS: Record<string, string | undefined> = { date: "date-time", bigint: "bigint" };

/** The messages and enums of one type. Without `detailed` they have only what nodes without releases take. */
class Shapes {
  readonly messages: object[] = [];
  readonly enums: object[] = [];
  readonly #names = new Set(["string", "int64", "double", "bool", "any"]);

  constructor(private readonly detailed: boolean) {}

  /** `constant` is the field that tells this variant of a union from the others, and its value. */
  typeOf(form: Form, wish: string, constant?: [field: string, value: string]): string {
    if (form.kind === "array" || form.kind === "record") return "any"; // A Field has one level of these.
    if (form.kind !== "enum" && form.kind !== "object") return form.kind;
    const name = this.#unique(wish);
    if (form.kind === "enum") this.enums.push({ name, values: form.values });
    if (form.kind === "object") {
      const fields = Object.entries(form.fields).map(([key, inner]) =>
        key === constant?.[0]
          ? { name: key, type: "string", constants: [JSON.stringify(constant[1])] }
          : { name: key, ...this.#field(inner, name + capital(key)) },
      );
      this.messages.push({ name, fields });
    }
    return name;
  }

  event({ name, versions: { newest, oldest, schema, schemas } }: EventType): object {
    const message = this.typeOf(schema.form, name);
    const older = this.detailed
      ? schemas.slice(0, -1).map(({ form }, i) => this.typeOf(form, `${name}V${oldest + i}`))
      : undefined;
    return { name, version: newest, oldest, message, older };
  }

  #unique(wish: string): string {
    const stem = wish.replace(/\W/g, "_").slice(0, 58);
    let name = stem;
    for (let n = 2; this.#names.has(name); n++) name = `${stem}${n}`;
    this.#names.add(name);
    return name;
  }

  #field(form: Form, wish: string): object {
    const { kind, optional, nullable, initial } = form;
    const inner = "item" in form ? form.item : form;
    const type = inner !== form && inner.nullable ? "any" : this.typeOf(inner, wish);
    const field = { type, repeated: kind === "array", map: kind === "record", optional, nullable };
    if (!this.detailed) return field;
    const union = inner[UNION_TAG];
    const detail = "detail" in inner ? inner.detail : undefined;
    if (inner !== form && type === "any") {
      const item =
        inner.kind === "any" && !(union ?? inner.choices ?? inner.tuple)
          ? undefined
          : { ...inner, optional: undefined, initial: undefined };
      return { ...field, default_json: initial, item: item && this.#field(item, wish) };
    }
    const each = (forms?: Form[]) => forms?.map((one) => this.#field(one, wish));
    if (form.tuple) return { ...field, repeated: true, default_json: initial, tuple: each(form.tuple) };
    const choices =
      each(form.choices) ??
      union?.values.map((value, i) => ({
        type: this.typeOf((detail as Form[])[i], wish + capital(value), [union.field, value]),
      }));
    return {
      ...field,
      default_json: initial,
      format: typeof detail === "string" ? FORMATS[detail] : undefined,
      choices,
    };
  }
}

const capital = (name: string): string => name.charAt(0).toUpperCase() + name.slice(1);
const number = (digest: string): number => parseInt(digest.slice(0, 8), 16) || 1;

/** A further value of an enum does not change what a stored event is read as. */
const meaningOf = (form: Form): string =>
  JSON.stringify(form, (key, value: unknown) => (key === "values" && Array.isArray(value) ? undefined : value));

/**
 * The digests of an aggregate's code, and the slips in its definition. Also tells
 * each evolve function which objects it shares with the rest of the program.
 */
export function inspectCode(rules: Rules) {
  checkHasCode(rules);
  const calls = [...rules.commands.values(), ...rules.queries.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  const events = [...rules.events.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  const functions = rules.mapper ? [rules.mapper] : [...calls, ...events].map(({ handler }) => handler);
  const roots = [...functions, ...events.flatMap(({ versions }) => versions.upcasters)];
  return Code.of(roots, (code) => {
    const digestsOf = ({ handler, versions: { schemas, upcasters } }: EventType) => ({
      evolve_code: number(code.digestOfState(handler, ...upcasters, ...schemas.map(({ form }) => meaningOf(form)))),
      upcast_code: upcasters.length > 0 ? number(code.digest(...upcasters)) : undefined,
    });
    for (const { handler, evolver } of events) {
      const objects = code.objectsOf(handler);
      evolver.shared = objects.size > 0 ? objects : undefined;
    }
    // The functions of `unique` are this package's. Under tsx their imports lead to all of its variables.
    const slips = (rules.owner === undefined ? code.sharedVariables : []).map(
      (name) =>
        `aggregate "${rules.name}": its functions change and read the variable ${name}, which all entities share ` +
        "and no event restores; keep it in the state",
    );
    const preconditions = calls.flatMap(({ name, precondition }) => (precondition ? `${precondition} ${name}` : []));
    return {
      all: code.digest(...roots, ...preconditions),
      events: new Map(events.map((event) => [event.name, digestsOf(event)])),
      slips: [...rules.slips, ...slips],
    };
  });
}

/** Without `release` the declaration has only the fields that nodes without releases know. */
export function declare(rules: Rules, release?: { label: string; code: ReturnType<typeof inspectCode> }): object {
  const shapes = new Shapes(release !== undefined);
  const signature = ({ name, schema, reply }: Signature): object => ({
    name,
    message: shapes.typeOf(schema.form, name),
    reply: reply?.form.kind === "object" ? shapes.typeOf(reply.form, `${name}Reply`) : "",
  });
  const neverAlone = [...rules.commands.values()].filter(({ alone }) => alone === false).map(({ name }) => name);
  return {
    name: rules.name,
    snapshot_version: hash32(JSON.stringify([rules.snapshotVersion, rules.state.form])) || 1,
    commands: [...rules.commands.values()].map(signature),
    queries: [...rules.queries.values()].map(signature),
    events: [...rules.events.values()].map((one) => ({ ...shapes.event(one), ...release?.code.events.get(one.name) })),
    messages: shapes.messages,
    enums: shapes.enums,
    personal: rules.personal.length > 0 ? rules.personal : undefined, // Older nodes reject the field.
    never_alone: neverAlone.length > 0 ? neverAlone : undefined, // Likewise.
    code: release?.code.all,
    label: release?.label,
  };
}

/** The part of the declaration that says how events are read. */
export function declareEvents(rules: Rules): object {
  const declared = declarationOf(rules);
  if (declared) return { ...declared, commands: undefined, queries: undefined };
  const shapes = new Shapes(true);
  const events = [...rules.events.values()].map((one) => shapes.event(one));
  return { name: rules.name, events, messages: shapes.messages, enums: shapes.enums };
}
