// Joins the program's OpenTelemetry traces. @opentelemetry/api keeps its tracer provider and context manager in a
// global object, which all its copies share. Using that object needs no import, so it works in bundles and browsers.
import { textOf } from "./log.js";

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
}
interface Span {
  spanContext(): SpanContext;
  recordException(error: unknown): void;
  setStatus(status: { code: number; message: string }): void;
  end(): void;
}
interface Context {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
}
interface Api {
  context?: { active(): Context; with<T>(context: Context, run: () => T): T };
  trace?: { getTracer(name: string): { startSpan(name: string, options: object, parent: Context): Span } };
}

const API = Symbol.for("opentelemetry.js.api.1");
const SPAN = Symbol.for("OpenTelemetry Context Key SPAN");
const STATUS_ERROR = 2;
const SPAN_METHODS = "setAttribute setAttributes addEvent addLink addLinks setStatus updateName recordException end";

const apiOf = (): Api | undefined => (globalThis as Record<symbol, Api | undefined>)[API];

/** The methods of a span that records nothing. */
const REMOTE_SPAN: object = {
  ...Object.fromEntries(
    SPAN_METHODS.split(" ").map((name) => [
      name,
      function (this: unknown) {
        return this;
      },
    ]),
  ),
  isRecording: () => false,
};

/** @internal Returns the W3C traceparent of the active span, if there is one. */
export function activeTraceparent(): string | undefined {
  const ids = (apiOf()?.context?.active().getValue(SPAN) as Span | undefined)?.spanContext();
  if (!ids || /^0*$/.test(ids.traceId)) return undefined;
  return `00-${ids.traceId}-${ids.spanId}-${(ids.traceFlags & 255).toString(16).padStart(2, "0")}`;
}

/** @internal Runs a function with the span that `traceparent` names as the active one, or without an active span. */
export function inTrace<T>(traceparent: string | undefined, run: () => T): T {
  const manager = apiOf()?.context;
  if (!manager) return run();
  const [, traceId, spanId, flags] = (traceparent ?? "").split("-");
  const ids = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
  const span = flags ? { ...REMOTE_SPAN, spanContext: () => ids } : undefined;
  return manager.with(manager.active().setValue(SPAN, span), run);
}

/** @internal Runs a function in a new span, whose parent `traceparent` names. */
export function inSpan<T>(
  name: string,
  traceparent: string | undefined,
  attributes: () => Record<string, string | number>,
  run: () => Promise<T>,
): Promise<T> {
  const api = apiOf();
  if (!api?.context || !api.trace) return run();
  const { context, trace } = api;
  return inTrace(traceparent, async () => {
    const span = trace.getTracer("troupe").startSpan(name, { attributes: attributes() }, context.active());
    try {
      return await context.with(context.active().setValue(SPAN, span), run);
    } catch (error) {
      span.recordException(error);
      span.setStatus({ code: STATUS_ERROR, message: textOf(error) });
      throw error;
    } finally {
      span.end();
    }
  });
}
