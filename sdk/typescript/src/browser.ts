// troupe/browser: a client over `fetch`, and what a module needs to define an aggregate that pages import too.
// Nothing that this file imports, directly or not, may import a module of Node.js or use its globals while loading.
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
export type { CallOptions, WithDeletions } from "./calls.js";
export type { EntitiesOptions, EntityPage, EntityPageOptions, ListedEntity } from "./entities.js";
export * from "./errors.js";
export { Client } from "./http-client.js";
export type {
  ClientOptions,
  Deletion,
  EventsOptions,
  FeedEvent,
  FeedOptions,
  SendOptions,
  Sent,
  StateOptions,
  StoredEvent,
  TogetherOptions,
} from "./http-client.js";
export type { Fetch, Token } from "./http.js";
export type { Json } from "./json.js";
export type { Metadata } from "./metadata.js";
export { part } from "./parts.js";
export type { CommandPart, PartOptions } from "./parts.js";
export { EntityExists, EntityNotFound, refusal } from "./refusals.js";
export type { RefusalClass } from "./refusals.js";
export { Mismatch, t } from "./schema.js";
export type { Fields, Infer, Input, Message, Schema, StandardSchema } from "./schema.js";
export { shaped } from "./standard-shape.js";
export type { Duration, PointInTime } from "./timers.js";
export { versions } from "./versions.js";
export type { Versions } from "./versions.js";
export type { Personal, PersonalFields, PersonalOfEvent } from "./personal.js";
