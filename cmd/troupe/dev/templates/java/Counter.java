package app;

import static io.troupe.Refused.require;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Decision;
import io.troupe.Evolve;
import io.troupe.Query;
import io.troupe.Timer;
import java.time.Duration;

/** A counter that clears itself after a day without an addition. The compiler writes CounterCommands. */
@Aggregate("counter")
class Counter {
    record Added(long n) {}

    record Cleared() {}

    long total;

    @Command
    Decision add(long n) {
        require(n > 0, "n must be positive");
        return Decision.of(new Added(n), Timer.after("clear", Duration.ofDays(1), CounterCommands.clear()));
    }

    @Command
    Cleared clear() {
        return new Cleared();
    }

    @Query
    long value() {
        return total;
    }

    @Evolve
    void on(Added event) {
        total += event.n();
    }

    @Evolve
    void on(Cleared event) {
        total = 0;
    }
}
