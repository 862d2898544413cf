package io.troupe.tests;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.Subscription;
import io.troupe.Worker;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.testing.TroupeExtension;
import java.lang.reflect.Method;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

class StarterTest {
    @RegisterExtension
    static TroupeExtension bed = new TroupeExtension();

    @EnableAsync
    @EnableAutoConfiguration
    static class Application {
        /** Makes the worker fail, and stays in main as a test runner would, until the starter waits for that. */
        public static void main(String[] arguments) throws ReflectiveOperationException {
            var context = start(arguments[0], Rows.class, 3);
            Thread keeper = Thread.getAllStackTraces().keySet().stream()
                    .filter(thread -> thread.getName().equals("troupe-keeper")).findAny().orElseThrow();
            Object worker = new DirectFieldAccessor(context.getBean("troupeWorker")).getPropertyValue("worker");
            Method fail = Worker.class.getDeclaredMethod("fail", Throwable.class);
            fail.setAccessible(true);
            fail.invoke(worker, new IllegalStateException("planted"));
            assertTrue(Threads.await(() -> !context.isActive() && keeper.getState() != Thread.State.RUNNABLE, 90_000));
            assertTrue(Stream.of(keeper.getStackTrace()).noneMatch(frame -> frame.getMethodName().equals("exit")));
            System.out.println("main has survived");
        }
    }

    @Follows(types = "purse")
    @Projection(value = "rows", setup = "CREATE TABLE seen (id TEXT)")
    static class Rows {
        @On
        public void on(Stored<Object> event, Sql db) {}
    }

    static class AsyncMethod extends Rows {
        @Async
        @Override
        public void on(Stored<Object> event, Sql db) {}
    }

    @Async
    @Follows(types = "purse")
    @Subscription("mails")
    static class AsyncClass {
        @On
        public void on(Stored<Object> event) {}
    }

    private static ConfigurableApplicationContext start(String url, Class<?> consumer, int poolSize) {
        return new SpringApplicationBuilder(Application.class, consumer).run(
                "--troupe.url=" + url,
                "--spring.datasource.url=jdbc:sqlite::memory:",
                "--spring.datasource.hikari.maximum-pool-size=" + poolSize,
                "--spring.main.banner-mode=off",
                "--logging.level.root=off");
    }

    private static void refuses(String part, Class<?> consumer, int poolSize) {
        String error = Failures.describe(
                assertThrows(RuntimeException.class, () -> start(bed.node().url(), consumer, poolSize).close()));
        assertTrue(error.contains(part), error);
    }

    @ParameterizedTest
    @ValueSource(classes = {AsyncMethod.class, AsyncClass.class})
    void refusesAnAsyncConsumer(Class<?> consumer) {
        refuses("remove @Async", consumer, 3);
    }

    @Test
    void refusesAPoolThatTheProjectionsWouldExhaust() {
        refuses("to at least 3", Rows.class, 2);
    }

    @Test
    void aFailedWorkerExitsWithOneAfterMainHasReturned() throws Exception {
        Process child = new ProcessBuilder(
                        System.getProperty("java.home") + "/bin/java", "-XX:TieredStopAtLevel=1",
                        "-cp", System.getProperty("java.class.path"), Application.class.getName(), bed.node().url())
                .redirectErrorStream(true)
                .start();
        String output = new String(child.getInputStream().readAllBytes(), UTF_8);
        assertTrue(output.contains("main has survived"), output);
        assertEquals(1, child.waitFor());
    }
}
