"""Connects calls and steps with OpenTelemetry. A program that has not imported that library has no spans to connect."""
import re
import sys
from typing import Any

_TRACEPARENT = re.compile(r"[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})")


def current_traceparent() -> str:
    """Returns the W3C traceparent of the current span, or "" if there is none."""
    trace = sys.modules.get("opentelemetry.trace")
    span = trace.get_current_span().get_span_context() if trace else None
    return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}" if span and span.is_valid else ""


def is_imported() -> bool:
    return "opentelemetry.trace" in sys.modules


def start_span(name: str, traceparent: str, attributes: dict[str, str | int]) -> Any:
    """Starts a span below `traceparent`, and makes it current for good. Call it in a context of its own.

    Call it only if `is_imported`.
    """
    trace = sys.modules["opentelemetry.trace"]
    contexts, parent = sys.modules["opentelemetry.context"], trace.INVALID_SPAN
    if found := _TRACEPARENT.match(traceparent):
        trace_id, span_id, flags = (int(part, 16) for part in found.groups())
        parent = trace.NonRecordingSpan(trace.SpanContext(trace_id, span_id, True, trace.TraceFlags(flags)))
    span = trace.get_tracer("troupe").start_span(name, trace.set_span_in_context(parent), attributes=attributes)
    contexts.attach(trace.set_span_in_context(span))
    return span


def end_span(span: Any, error: BaseException | None) -> None:
    if error is not None:
        trace = sys.modules["opentelemetry.trace"]
        span.record_exception(error)
        span.set_status(trace.Status(trace.StatusCode.ERROR, f"{type(error).__name__}: {error}"))
    span.end()
