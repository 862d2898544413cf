import { brand } from "./brand.js";

/** A call that did not succeed. There is a subclass for each code. */
export abstract class TroupeError extends Error {
  /** As the protocol and the `troupe` command name it. */
  abstract readonly code: string;
  override readonly name: string = this.constructor.name;
  /** Of a command: send it again with this id, and it still takes effect once. */
  commandId: string | undefined;
  /** The entity's sequence number, if the node said it; else 0. */
  seq = 0;
}

/** A business rule said no, for the reason in `message`. Nothing was written. */
export class Refused extends TroupeError {
  readonly code = "REFUSED";
  /** The second argument of `refuse`. */
  reply: unknown;
}

/** The entity is at `seq`, not where `expected` said. Nothing was written. */
export class Conflict extends TroupeError {
  readonly code = "CONFLICT";
}

/** The call is malformed; the message names the field. */
export class BadRequest extends TroupeError {
  readonly code = "BAD_REQUEST";
}

/** No such type, command or query, or a read of an entity without events. */
export class NotFound extends TroupeError {
  readonly code = "NOT_FOUND";
}

/** The node was over a limit until the deadline. Nothing was written. */
export class Busy extends TroupeError {
  readonly code = "BUSY";
}

/** No node or worker served the call until the deadline. Nothing was written. */
export class Unavailable extends TroupeError {
  readonly code = "UNAVAILABLE";
}

/** The command may or may not have taken effect: repeat it with `commandId`. */
export class Unknown extends TroupeError {
  readonly code = "UNKNOWN";
}

/** The entity's stored events contradict its aggregate. */
export class Quarantined extends TroupeError {
  readonly code = "QUARANTINED";
}

/** Over the size limit that the message names. */
export class TooLarge extends TroupeError {
  readonly code = "TOO_LARGE";
}

/** The deadline passed. A command may or may not have taken effect: repeat it with `commandId`. */
export class Timeout extends TroupeError {
  readonly code = "TIMEOUT";
}

/** A defect, such as an exception in `decide`. Nothing was written. */
export class Internal extends TroupeError {
  readonly code = "INTERNAL";
}

/** The position belongs to a past that the store, put back from a copy, no longer has. */
export class Gone extends TroupeError {
  readonly code = "GONE";
}

/** There is no token, or one that is unknown, expired or revoked. Nothing was written. */
export class Unauthenticated extends TroupeError {
  readonly code = "UNAUTHENTICATED";
}

/** The token lacks the right that the message names. Nothing was written. */
export class Forbidden extends TroupeError {
  readonly code = "FORBIDDEN";
}

const CLASSES = {
  TroupeError,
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
for (const [name, type] of Object.entries(CLASSES)) brand(type, name);
