package io.troupe.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.context.Scope;
import io.opentelemetry.sdk.testing.junit5.OpenTelemetryExtension;
import io.troupe.SendOptions;
import io.troupe.testing.TestNode;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class TracingTest {
    @RegisterExtension
    static final OpenTelemetryExtension OTEL = OpenTelemetryExtension.create();

    @Test
    void eachAttemptIsAChildOfTheSendersSpan() {
        Span request = OTEL.getOpenTelemetry().getTracer("test").spanBuilder("request").startSpan();
        try (TestNode node = TestNode.start(Purse.class, new Errands());
                Scope scope = request.makeCurrent()) {
            node.client().sendAsync("a", PurseCommands.ask("retry")).join();
            node.advance(Duration.ofDays(31));
            node.client().send("b", PurseCommands.ask("decline"));
            node.client().send("c", PurseCommands.ask("decline"), new SendOptions().traceparent(""));
            node.awaitIdle();
        }
        assertEquals(
                List.of("step flaky 1 ERROR", "step flaky 2 ERROR", "step flaky 3 UNSET", "step bank 1 UNSET"),
                OTEL.getSpans().stream()
                        .filter(span -> span.getParentSpanId().equals(request.getSpanContext().getSpanId()))
                        .map(span -> span.getName() + " "
                                + span.getAttributes().get(AttributeKey.longKey("troupe.step.attempt")) + " "
                                + span.getStatus().getStatusCode())
                        .toList());
    }
}
