// The package's public API: define aggregates, process managers, projections and subscriptions, serve them with `work`,
// and call them through a `Client`. The test kit is in testing.ts.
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
export type {
  CallOptions,
  Deletion,
  EventsOptions,
  FeedEvent,
  FeedOptions,
  ReadOptions,
  SendOptions,
  Sent,
  StateOptions,
  TogetherOptions,
  ViewOptions,
  WithDeletions,
} from "./calls.js";
export { Client } from "./client.js";
export type { ClientOptions } from "./client.js";
export type { CredentialOptions } from "./credentials.js";
export { postgres, sqlite } from "./database.js";
export type { Database, Row, Sql, Transaction } from "./database.js";
export type { Effect, EffectAnswer, EffectRequest } from "./effects.js";
export type { EntitiesOptions, EntityPage, EntityPageOptions, ListedEntity } from "./entities.js";
export * from "./errors.js";
export type { Changed, Envelope, StoredEvent } from "./events.js";
export type { Json } from "./json.js";
export type { Logger } from "./log.js";
export { mapper } from "./mapper.js";
export type { InletMessage, Mapped, OutletEvent } from "./mapper.js";
export type { Metadata } from "./metadata.js";
export { part } from "./parts.js";
export type { CommandPart, PartOptions } from "./parts.js";
export type { Position } from "./position.js";
export { processManager } from "./process.js";
export type { ProcessManager, ProcessOptions } from "./process.js";
export { projection } from "./projection.js";
export type { Projection, ProjectionOptions, ProjectionTools } from "./projection.js";
export { EntityExists, EntityNotFound, refusal } from "./refusals.js";
export type { RefusalClass } from "./refusals.js";
export { Cancelled, RunFailed, StepFailed } from "./run-errors.js";
export type { RunHandle, RunOperation, RunState, RunStatus } from "./run-handle.js";
export type { Schedule, ScheduleOptions, Schedules } from "./schedules.js";
export { Mismatch, t } from "./schema.js";
export type { Fields, Infer, Input, Message, Schema, StandardSchema } from "./schema.js";
export { strict } from "./slips.js";
export { shaped } from "./standard-shape.js";
export { limit } from "./step.js";
export type { Limit, LimitOptions, StepContext, StepOptions } from "./step.js";
export type { Handlers } from "./subscriber.js";
export { subscription } from "./subscription.js";
export type { Identified, SubscribedEvent, Subscription, SubscriptionOptions } from "./subscription.js";
export type { Duration, PointInTime } from "./timers.js";
export type {
  AwaitedEvent,
  DurableTools,
  ProcessTools,
  Recorded,
  RunTools,
  TogetherTool,
  WaitOptions,
} from "./tools.js";
export { unique } from "./unique.js";
export type { Unique, UniqueOptions } from "./unique.js";
export { versions } from "./versions.js";
export type { Versions } from "./versions.js";
export type { View } from "./view.js";
export { work } from "./worker.js";
export type { Part, WorkOptions, Working } from "./worker.js";
export type { Personal, PersonalFields, PersonalOfEvent } from "./personal.js";
