// The errors that a failed call rejects with: one class for each error code of the protocol.
import { brand } from "./brand.js";

/** The part of a `together` call that has caused an error. */
export interface FailedPart {
  /** The part's place in the caller's list, from 0. */
  readonly index: number;
  /** The name of the aggregate. */
  readonly type: string;
  readonly id: string;
}

/** The base class of the errors that a failed call rejects with. Each error code has a subclass. */
export abstract class TroupeError extends Error {
  /** The error code, as the protocol and the `troupe` command name it. */
  abstract readonly code: string;
  override readonly name: string = this.constructor.name;
  /** The id of the failed command. Retry with this id, and the command takes effect at most once. */
  commandId: string | undefined;
  /** The entity's sequence number, or 0 if the node did not report it. */
  seq = 0;
  /** After `together`, the part that failed. It is absent if the call failed as a whole. */
  declare part?: FailedPart;

  /** @internal Returns the error for a code of the protocol other than OK. */
  static ofCode(code: number, message: string): TroupeError {
    return new (Object.values(CLASSES).at(code - 1) ?? Unknown)(message);
  }
}

/** A business rule refused the command or query, for the reason in `message`. Nothing was written. */
export class Refused extends TroupeError {
  readonly code = "REFUSED";
  /** The reply that the handler passed as the second argument of `refuse`. */
  reply: unknown;
  /** The name of a named refusal (see `refusal`), even if this program has no class for it. */
  declare readonly kind?: string;
  /** The fields of a named refusal. */
  declare readonly fields?: unknown;
}

/** The entity is not at the `expected` sequence number; `seq` holds the actual one. Nothing was written. */
export class Conflict extends TroupeError {
  readonly code = "CONFLICT";
}

/** The call is malformed; the message names the field. */
export class BadRequest extends TroupeError {
  readonly code = "BAD_REQUEST";
}

/** The type, command or query does not exist, or the entity being read has no events. */
export class NotFound extends TroupeError {
  readonly code = "NOT_FOUND";
}

/** The node was over a limit until the deadline. Nothing was written. */
export class Busy extends TroupeError {
  readonly code = "BUSY";
}

/** No node or worker served the call before the deadline. Nothing was written. */
export class Unavailable extends TroupeError {
  readonly code = "UNAVAILABLE";
}

/** The command may or may not have taken effect. Retry it with this error's `commandId`. */
export class Unknown extends TroupeError {
  readonly code = "UNKNOWN";
}

/** The entity is quarantined because its aggregate cannot apply its stored events. */
export class Quarantined extends TroupeError {
  readonly code = "QUARANTINED";
}

/** The call exceeds the size limit that the message names. */
export class TooLarge extends TroupeError {
  readonly code = "TOO_LARGE";
}

/** The deadline passed. A command may or may not have taken effect; retry it with this error's `commandId`. */
export class Timeout extends TroupeError {
  readonly code = "TIMEOUT";
}

/** The call hit a bug, such as an unexpected exception in `decide`. Nothing was written. */
export class Internal extends TroupeError {
  readonly code = "INTERNAL";
}

/** The position refers to event history that was lost when the store was restored from a copy. */
export class Gone extends TroupeError {
  readonly code = "GONE";
}

/** The token is missing, unknown, expired or revoked. Nothing was written. */
export class Unauthenticated extends TroupeError {
  readonly code = "UNAUTHENTICATED";
}

/** The token lacks the permission that the message names. Nothing was written. */
export class Forbidden extends TroupeError {
  readonly code = "FORBIDDEN";
}

/** In the order of their codes, from 1. */
const CLASSES = {
  Refused,
  Conflict,
  BadRequest,
  NotFound,
  Busy,
  Unavailable,
  Unknown,
  Quarantined,
  TooLarge,
  Timeout,
  Internal,
  Gone,
  Unauthenticated,
  Forbidden,
};
for (const [name, type] of Object.entries({ TroupeError, ...CLASSES })) brand(type, name);
