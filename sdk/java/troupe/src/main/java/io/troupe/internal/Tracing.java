package io.troupe.internal;

import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.troupe.Step;
import io.troupe.Stored;
import java.util.function.Consumer;

/** Connects calls and steps with OpenTelemetry, if the application has that library. */
public final class Tracing {
    private static final boolean IS_PRESENT =
            Tracing.class.getClassLoader().getResource("io/opentelemetry/api/trace/Span.class") != null;

    private Tracing() {}

    /** Returns a call's traceparent: the given one unless it is invalid, or for null that of the current span. */
    public static String traceparent(String given) {
        if (given == null) {
            return IS_PRESENT ? Library.current() : "";
        }
        return given.matches("[!-~]{1,512}") ? given : "";
    }

    /** Starts an attempt's span in this thread. The result ends the span, with the attempt's error or null. */
    public static Consumer<Throwable> start(String process, Stored<?> event, Step step) {
        return IS_PRESENT ? Library.start(process, event, step) : error -> {};
    }

    /** Has all uses of the library, so that the outer class loads without it. */
    private static final class Library {
        static String current() {
            SpanContext span = Span.current().getSpanContext();
            return span.isValid()
                    ? String.join("-", "00", span.getTraceId(), span.getSpanId(), span.getTraceFlags().asHex())
                    : "";
        }

        /** Avoids get(), after which the application could no longer register its SDK. */
        static OpenTelemetry global() {
            try {
                return GlobalOpenTelemetry.getOrNoop();
            } catch (NoSuchMethodError olderApi) {
                return GlobalOpenTelemetry.get();
            }
        }

        static Consumer<Throwable> start(String process, Stored<?> event, Step step) {
            String[] parts = event.traceparent().split("-");
            SpanContext parent = parts.length < 4
                    ? SpanContext.getInvalid()
                    : SpanContext.createFromRemoteParent(
                            parts[1], parts[2], TraceFlags.fromHex(parts[3], 0), TraceState.getDefault());
            Span span = global().getTracer("troupe")
                    .spanBuilder("step " + step.name())
                    .setParent(Context.root().with(Span.wrap(parent)))
                    .setAttribute("troupe.process", process)
                    .setAttribute("troupe.entity", event.type() + "/" + event.id())
                    .setAttribute("troupe.step.key", step.key())
                    .setAttribute("troupe.step.attempt", step.attempt())
                    .startSpan();
            Scope scope = span.makeCurrent();
            return error -> {
                scope.close();
                if (error != null) {
                    span.recordException(error).setStatus(StatusCode.ERROR, Failures.describe(error));
                }
                span.end();
            };
        }
    }
}
