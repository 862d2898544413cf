package app;

import static io.troupe.testing.AggregateFixture.given;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.troupe.testing.TroupeExtension;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class CounterTest {
    @RegisterExtension
    static TroupeExtension troupe = new TroupeExtension(Counter.class);

    @Test
    void theRulesWithoutANode() {
        given(Counter.class, new Counter.Added(2)).when(CounterCommands.clear()).then(new Counter.Cleared());
        given(Counter.class).when(CounterCommands.add(0)).thenRefused("positive");
    }

    @Test
    void itClearsItselfInARealNode() {
        troupe.client().send("a", CounterCommands.add(2));
        assertEquals(2, troupe.client().query("a", CounterCommands.value()));
        troupe.node().advance(Duration.ofDays(1));
        assertEquals(0, troupe.client().query("a", CounterCommands.value()));
    }
}
