// What a worker tells the nodes of an aggregate: a Type of work.proto, as JSON.
import { hash32 } from "./hash.js";
import type { Rules, Signature } from "./rules.js";
import type { Form } from "./schema.js";

export function declare(rules: Rules): object {
  const messages: object[] = [];
  const enums: object[] = [];
  const names = new Set(["string", "int64", "double", "bool", "any"]);

  function unique(wish: string): string {
    const stem = wish.replace(/\W/g, "_").slice(0, 58);
    let name = stem;
    for (let n = 2; names.has(name); n++) name = `${stem}${n}`;
    names.add(name);
    return name;
  }

  function typeOf(form: Form, wish: string): string {
    if (form.kind === "array" || form.kind === "record") return "any"; // A Field has one level of these.
    if (form.kind !== "enum" && form.kind !== "object") return form.kind;
    const name = unique(wish);
    if (form.kind === "enum") enums.push({ name, values: form.values });
    if (form.kind === "object") {
      const fields = Object.entries(form.fields).map(([key, inner]) => field(name, key, inner));
      messages.push({ name, fields });
    }
    return name;
  }

  function field(owner: string, name: string, form: Form): object {
    const { kind, optional, nullable } = form;
    const wish = owner + name.charAt(0).toUpperCase() + name.slice(1);
    const type = "item" in form ? (form.item.nullable ? "any" : typeOf(form.item, wish)) : typeOf(form, wish);
    return { name, type, repeated: kind === "array", map: kind === "record", optional, nullable };
  }

  const signature = ({ name, schema, reply }: Signature): object => ({
    name,
    message: typeOf(schema.form, name),
    reply: reply?.form.kind === "object" ? typeOf(reply.form, `${name}Reply`) : "",
  });

  return {
    name: rules.name,
    snapshot_version: hash32(JSON.stringify([rules.snapshotVersion, rules.state.form])) || 1,
    commands: [...rules.commands.values()].map(signature),
    queries: [...rules.queries.values()].map(signature),
    events: [...rules.events.values()].map(({ name, versions }) => ({
      name,
      version: versions.newest,
      oldest: versions.oldest,
      message: typeOf(versions.schema.form, name),
    })),
    messages,
    enums,
  };
}
