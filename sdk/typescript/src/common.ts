// The public names that troupe and troupe/browser have in common.
export { aggregate, refuse } from "./aggregate.js";
export type {
  Aggregate,
  CommandContext,
  Context,
  DecideContext,
  Definition,
  Deleter,
  Frozen,
  Target,
  Types,
} from "./aggregate.js";
export type { EntitiesOptions, EntityPage, EntityPageOptions, ListedEntity } from "./entities.js";
export * from "./errors.js";
export type { Json } from "./json.js";
export type { Metadata } from "./metadata.js";
export { part } from "./parts.js";
export type { CommandPart, PartOptions } from "./parts.js";
export { EntityExists, EntityNotFound, refusal } from "./refusals.js";
export type { RefusalClass } from "./refusals.js";
export { Mismatch, t } from "./schema.js";
export type { Fields, Infer, Input, Message, Schema, StandardSchema } from "./schema.js";
export { shaped } from "./standard-shape.js";
export type { Duration } from "./timers.js";
export { versions } from "./versions.js";
export type { Versions } from "./versions.js";
export type { Personal, PersonalFields, PersonalOfEvent } from "./personal.js";
