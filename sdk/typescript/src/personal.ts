// The personal fields of events, which `troupe erase` replaces (docs/removing.md).
import { standardError } from "./log.js";
import { type Form, UNION_TAG, show } from "./schema.js";

/** Says whose personal data a field of an event is. */
export interface Personal {
  /** The kind of person, such as "customer". A marker outlasts the release that has it. */
  subject: string;
  /**
   * The field with the person's id, beside the marked one or else in the entity's latest event that has it. Without
   * it, the entity's id is the person's.
   */
  by?: string;
  /** The value that replaces the whole field, as it is stored in JSON. A string, or a list of them, needs none. */
  standIn?: unknown;
  /** Confirms that the field is this person's in every member of a union or tuple that has it. */
  everyMember?: boolean;
}

/** By the field's path, such as "address" or "lines.note". A path passes through arrays, and "*" through records. */
export type PersonalFields = Record<string, Personal>;

/** The personal fields of one event. An event with `versions` has them by version: `{ 1: {...}, 2: {...} }`. */
export type PersonalOfEvent = PersonalFields | Record<number, PersonalFields>;

interface Versioned {
  versions: { oldest: number; newest: number; schemas: { form: Form }[] };
}

const isObject = (value: unknown): value is Record<string, unknown> => Object(value) === value && !Array.isArray(value);

/** For each declared value that a path reaches, the objects and records around it, the outermost first. */
function routesOf(form: Form, path: string[]): Form[][] {
  if (path.length === 0) return [[]];
  const members = form.choices ?? form.tuple ?? (form[UNION_TAG] && (form as { detail: Form[] }).detail);
  if (members) return members.flatMap((one) => routesOf(one, path));
  if (form.kind === "any") return [[form]];
  if (form.kind === "array") return routesOf(form.item, path);
  const [name, ...rest] = path;
  const fields = form.kind === "record" ? { [name]: form.item } : form.kind === "object" ? form.fields : {};
  return Object.entries(fields)
    .flatMap(([key, inner]) => (name === key || name === "*" ? routesOf(inner, rest) : []))
    .map((route) => [form, ...route]);
}

/** Only warns, even in strict mode, since the tests of existing programs have to keep passing. */
function checkRoutes(where: string, routes: Form[][], by: unknown, everyMember: unknown): void {
  if (routes.length > 1 && everyMember !== true)
    standardError.warn(
      `${where}: several members of a union or tuple have this personal field, and an erasure destroys it in all; ` +
        "give the fields different names, or confirm it with everyMember: true (docs/removing.md)",
    );
  // The node looks for the id beside the marked field and at the top of events, but not in between.
  const hasId = (form: Form) => form.kind === "object" && Object.keys(form.fields).some((key) => key === by);
  if (routes.some((route) => route.slice(1, -1).some(hasId) && !hasId(route[route.length - 1])))
    standardError.warn(
      `${where}: by cannot name the field ${show(by)} of an enclosing object, so an erasure misses the value; ` +
        "put the id beside it, or mark the whole field beside the id, with a standIn (docs/removing.md)",
    );
}

function marksOfVersion(event: string, version: number, fields: unknown, form?: Form): object[] {
  if (!isObject(fields)) throw new TypeError(`${event}: expected its fields by name, found ${show(fields)}`);
  const marks = Object.entries(fields).map(([field, personal]) => {
    if (!isObject(personal) || typeof personal.subject !== "string")
      throw new TypeError(`${event}.${field}: expected { subject: "customer", ... }, found ${show(personal)}`);
    const { subject, by, standIn, everyMember, ...others } = personal;
    for (const name of Object.keys(others))
      throw new TypeError(`${event}.${field}: there is no option "${name}", only subject, by, standIn and everyMember`);
    if (form) checkRoutes(`${event}.${field}`, routesOf(form, field.split(".")), by, everyMember);
    return { event, version, field, subject, by, stand_in: JSON.stringify(standIn) };
  });
  return marks.length > 0 ? marks : [{ event, version }];
}

/** @internal The Personal messages of work.proto. The node checks them against the events' fields. */
export function marksOf(personal: unknown, find: (event: string) => Versioned): object[] {
  if (!isObject(personal)) throw new TypeError(`expected the events by name, found ${show(personal)}`);
  return Object.entries(personal).flatMap(([event, fields]) => {
    if (event === "$metadata") return marksOfVersion(event, 1, fields).filter((mark) => "field" in mark);
    const { oldest, newest, schemas } = find(event).versions;
    const keys = isObject(fields) ? Object.keys(fields) : [];
    const byVersion = keys.length > 0 && keys.every((key) => /^\d+$/.test(key)) ? (fields as object) : { [newest]: fields };
    for (let version = oldest; version <= newest; version++)
      if (!(version in byVersion))
        throw new TypeError(
          `${event}: events are erased as they are stored, so list the personal fields of each version: ` +
            `{ ${oldest}: {...}, ${newest}: {...} }, with {} for none`,
        );
    return Object.entries(byVersion).flatMap(([version, one]) =>
      marksOfVersion(event, Number(version), one, schemas[Number(version) - oldest]?.form),
    );
  });
}
