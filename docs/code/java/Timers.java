// The examples of timers.md and effects.md.
package timers;

import static io.troupe.testing.AggregateFixture.given;

import io.troupe.*;
import java.time.Duration;
import java.util.Map;

record Warned(boolean arrived) {}

@Aggregate("trial")
class Trial {
    // docs: timer
    @Command Timer begin(String email) { return Timer.after("end", Duration.ofDays(14), TrialCommands.warn(email)); }
    @Command Timer buy() { return Timer.clear("end"); }
    // docs: end

    // docs: effect
    @Command Effect warn(String email) {
        return Effect.post("https://api.mail.example/v1/send").json(Map.of("to", email))
                .outcome(TrialCommands.mailedOutcome());
    }

    @Command Warned mailed(boolean ok) { return new Warned(ok); }
    // docs: end

    @Evolve void on(Warned event) {}
}

public class Timers {
    public static void main(String[] args) {
        String email = "ann@example.com";
        // docs: test-timer
        given(Trial.class).when(TrialCommands.begin(email))
                .whenTimePasses(Duration.ofDays(14)).thenFired(TrialCommands.warn(email));
        // docs: end
        // docs: test-effect
        given(Trial.class).when(TrialCommands.warn(email)).whenEffectEnds(202, "").then(new Warned(true));
        // docs: end
        given(Trial.class).when(TrialCommands.begin(email)).when(TrialCommands.buy())
                .whenTimePasses(Duration.ofDays(14)).thenFired();
    }
}
