// Callers within a JVM, each with one call in flight to a random account. Troupe and Pekko get the same ones.
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Function;

record Callers(Function<String, CompletionStage<?>> call, long untilNanos, LongAdder count) {
    static final int ENTITIES = 10_000;
    static final String REF = "r".repeat(124);

    /** Returns the number of calls and their rate as JSON. */
    static CompletableFuture<String> run(int callers, double seconds, Function<String, CompletionStage<?>> call) {
        long began = System.nanoTime();
        Callers all = new Callers(call, began + (long) (seconds * 1e9), new LongAdder());
        CompletableFuture<?>[] ends = new CompletableFuture<?>[callers];
        for (int i = 0; i < callers; i++) {
            all.next(ends[i] = new CompletableFuture<>());
        }
        return CompletableFuture.allOf(ends).thenApply(none ->
                "{\"count\":" + all.count + ",\"value\":" + all.count.sum() * 1e9 / (System.nanoTime() - began) + "}");
    }

    private void next(CompletableFuture<?> end) {
        if (System.nanoTime() > untilNanos) {
            end.complete(null);
            return;
        }
        count.increment();
        call.apply("a" + ThreadLocalRandom.current().nextInt(ENTITIES)).whenCompleteAsync((reply, error) -> {
            if (error == null) {
                next(end);
            } else {
                end.completeExceptionally(error);
            }
        }, Runnable::run);
    }
}
