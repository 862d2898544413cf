// The personal fields of events, which `troupe erase` replaces (docs/personal-data.md).
import { show } from "./schema.js";

/** Says whose personal data a field of an event is. */
export interface Personal {
  /** The kind of person, such as "customer". A marker outlasts the release that has it. */
  subject: string;
  /**
   * The field with the person's id. It is looked up beside the marked one, then at the top of the entity's latest event
   * that has it, then in the objects around the field. "$.who" means only the second, and "../who" one object up. By
   * default the entity's id counts.
   */
  by?: string;
  /** The value that replaces the whole field, as it is stored in JSON. A string, or a list of them, needs none. */
  standIn?: unknown;
  /** Has no effect: a path means every member of a union or tuple unless it names one. */
  everyMember?: boolean;
}

/**
 * By the field's path, such as "address" or "lines.note". A path passes through arrays, and "*" through records.
 * "pay[kind=card].no" names one member of a union, and "pair.1.name" one item of a tuple.
 */
export type PersonalFields = Record<string, Personal>;

/** The personal fields of one event. An event with `versions` has them by version: `{ 1: {...}, 2: {...} }`. */
export type PersonalOfEvent = PersonalFields | Record<number, PersonalFields>;

interface Versioned {
  versions: { oldest: number; newest: number };
}

const isObject = (value: unknown): value is Record<string, unknown> => Object(value) === value && !Array.isArray(value);

function marksOfVersion(event: string, version: number, fields: unknown): object[] {
  if (!isObject(fields)) throw new TypeError(`${event}: expected its fields by name, found ${show(fields)}`);
  const marks = Object.entries(fields).map(([field, personal]) => {
    if (!isObject(personal) || typeof personal.subject !== "string")
      throw new TypeError(`${event}.${field}: expected { subject: "customer", ... }, found ${show(personal)}`);
    const { subject, by, standIn, ...others } = personal;
    for (const name of Object.keys(others).filter((one) => one !== "everyMember"))
      throw new TypeError(`${event}.${field}: there is no option "${name}", only subject, by and standIn`);
    return { event, version, field, subject, by, stand_in: JSON.stringify(standIn) };
  });
  return marks.length > 0 ? marks : [{ event, version }];
}

/** @internal The Personal messages of work.proto. The node checks them against the events' fields. */
export function marksOf(personal: unknown, find: (event: string) => Versioned): object[] {
  if (!isObject(personal)) throw new TypeError(`expected the events by name, found ${show(personal)}`);
  return Object.entries(personal).flatMap(([event, fields]) => {
    if (event === "$metadata") return marksOfVersion(event, 1, fields).filter((mark) => "field" in mark);
    const { oldest, newest } = find(event).versions;
    const keys = isObject(fields) ? Object.keys(fields) : [];
    const byVersion =
      keys.length > 0 && keys.every((key) => /^\d+$/.test(key)) ? (fields as object) : { [newest]: fields };
    for (let version = oldest; version <= newest; version++)
      if (!(version in byVersion))
        throw new TypeError(
          `${event}: events are erased as they are stored, so list the personal fields of each version: ` +
            `{ ${oldest}: {...}, ${newest}: {...} }, with {} for none`,
        );
    return Object.entries(byVersion).flatMap(([version, one]) => marksOfVersion(event, Number(version), one));
  });
}
