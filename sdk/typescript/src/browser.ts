// troupe/browser: a client over `fetch`, and what a module needs to define an aggregate that pages import too.
// Nothing that this file imports, directly or not, may import a module of Node.js or use its globals while loading.
export * from "./common.js";
export type { CallOptions, WithDeletions } from "./calls.js";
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
