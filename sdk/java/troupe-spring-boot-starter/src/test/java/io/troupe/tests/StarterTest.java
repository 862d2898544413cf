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
import io.troupe.testing.TestNode;
import io.troupe.testing.TroupeExtension;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import jakarta.persistence.SequenceGenerator;
import java.io.IOException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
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

    @Entity
    static class Cached {
        @Id
        @GeneratedValue
        long id;
    }

    @Entity
    static class Uncached {
        @Id
        @GeneratedValue(generator = "single")
        @SequenceGenerator(name = "single", allocationSize = 1)
        long id;
    }

    @Entity
    static class Migrated {
        @Id
        @GeneratedValue
        long id;
    }

    /** SQLite has no sequences, so tables stand for them. */
    @Follows(types = "purse")
    @Projection(value = "jpa", setup = {"CREATE TABLE StarterTest$Cached_seq (n)", "CREATE TABLE single (n)"})
    static class WithJpa extends Rows {
        @Bean
        static EntityManagerFactory entities() {
            return new Configuration()
                    .addAnnotatedClass(Cached.class).addAnnotatedClass(Uncached.class).addAnnotatedClass(Migrated.class)
                    .setProperty("hibernate.dialect", "org.hibernate.dialect.PostgreSQLDialect")
                    .setProperty("hibernate.boot.allow_jdbc_metadata_access", false)
                    .buildSessionFactory();
        }
    }

    private static ConfigurableApplicationContext start(String url, Class<?> consumer, int poolSize, String... more) {
        return new SpringApplicationBuilder(Application.class, consumer).properties(more).run(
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
        String withoutOptionalJars = System.getProperty("java.class.path")
                .replaceAll("[^:]*(boot-health|hibernate|jakarta.persistence)[^:]*\\.jar", "absent");
        Process child = new ProcessBuilder(
                        System.getProperty("java.home") + "/bin/java", "-XX:TieredStopAtLevel=1",
                        "-XX:+UseSerialGC", "--enable-native-access=ALL-UNNAMED", "-cp", withoutOptionalJars,
                        Application.class.getName(), bed.node().url())
                .redirectErrorStream(true)
                .start();
        String output = new String(child.getInputStream().readAllBytes(), UTF_8);
        assertTrue(output.contains("main has survived"), output);
        assertEquals(1, child.waitFor());
    }

    @Test
    void warnsOfCachedIdsFromASequenceThatSetupCreates(@TempDir Path directory) throws IOException {
        Path log = directory.resolve("log");
        start(bed.node().url(), WithJpa.class, 3, "logging.level.io.troupe=warn", "logging.file.name=" + log,
                "logging.threshold.console=off").close();
        var warnings = Files.readAllLines(log).stream().filter(line -> line.contains("allocationSize")).toList();
        assertEquals(1, warnings.size(), warnings::toString);
        assertTrue(warnings.get(0).contains("the ids of " + Cached.class.getName()), warnings::toString);
    }

    private static String health(ConfigurableApplicationContext context) {
        return context.getBean("troupeHealthIndicator", HealthIndicator.class).health().toString();
    }

    @Test
    void healthSaysWhyTheWorkerDoesNotServe() {
        try (var context = start(bed.node().url(), Rows.class, 3, "troupe.worker.enabled=false")) {
            assertEquals("UP {worker=no worker runs in this application}", health(context));
        }
        try (TestNode node = TestNode.start(); var context = start(node.url(), Rows.class, 3)) {
            assertTrue(Threads.await(() -> health(context).equals("UP {worker=serving}"), 90_000));
            node.close();
            assertTrue(Threads.await(() -> health(context).startsWith("DOWN {worker=rows has not heard"), 90_000));
        }
    }
}
