package io.troupe.tests;

import static io.troupe.tests.Support.PATIENCE;
import static io.troupe.tests.Support.contains;
import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.troupe;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Code;
import io.troupe.Deleted;
import io.troupe.Follows;
import io.troupe.JdbcProjection;
import io.troupe.On;
import io.troupe.Position;
import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.Worker;
import io.troupe.internal.projections.Database;
import io.troupe.testing.ProjectionFixture;
import io.troupe.testing.TestNode;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Added;
import io.troupe.tests.Purse.Noted;
import java.io.IOException;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.ds.PGSimpleDataSource;

class ProjectionTest {
    private static final String SETUP = "CREATE TABLE sums (id TEXT, cents INT)";

    @RegisterExtension
    final TroupeExtension bed = new TroupeExtension(Purse.class);

    @TempDir
    Path directory;

    private String url;

    @Projection(value = "sums", setup = SETUP, reset = "DROP TABLE sums", parks = true)
    @Follows(Purse.class)
    static class Sums {
        volatile long poison = 13;
        volatile int factor = 1;
        final Map<Position, Set<String>> commandIds = new ConcurrentHashMap<>();

        @On
        void added(Stored<Added> event, Sql db) throws SQLException {
            commandIds.computeIfAbsent(event.position(), key -> ConcurrentHashMap.newKeySet())
                    .add(new String(event.commandId(), UTF_8));
            db.update("INSERT INTO sums VALUES (?, ?)", event.id(), event.data().cents() * factor);
            if (event.data().cents() == poison) {
                db.connection().commit();
            }
            if (event.data().cents() == 99) {
                try (var statement = db.connection().createStatement()) {
                    fails("nowhere", () -> statement.execute("SELECT * FROM nowhere"));
                }
            }
        }

        @On
        void deleted(Stored<Deleted> event, Sql db) {
            db.update("DELETE FROM sums WHERE id = ?", event.id());
        }
    }

    @Projection(value = "sums", version = 2, setup = SETUP, reset = "DROP TABLE sums", parallel = true)
    @Follows(Purse.class)
    static class Tenfold extends Sums {
        Tenfold() {
            factor = 10;
        }
    }

    private void open(String dialect) {
        url = "jdbc:sqlite:" + directory.resolve("test.db");
        if (dialect.equals("postgresql")) {
            String server = System.getenv("TROUPE_TEST_POSTGRES");
            Assumptions.assumeTrue(server != null, "make test-java starts a server");
            String schema = "s" + Long.toHexString(new Random().nextLong());
            url = server + "&currentSchema=" + schema;
            try (Database db = new Database(() -> DriverManager.getConnection(url))) {
                db.update("CREATE SCHEMA " + schema);
            }
        }
    }

    private String rows() {
        try (Database db = new Database(() -> DriverManager.getConnection(url))) {
            return db.query("SELECT cents FROM sums ORDER BY cents").toString();
        }
    }

    private Position add(String id, long cents) {
        return bed.client().send(id, PurseCommands.add(cents)).position();
    }

    private Worker serve(JdbcProjection projection) {
        return Worker.builder(projection).nodes(bed.node().url()).start();
    }

    @ParameterizedTest
    @ValueSource(strings = {"sqlite", "postgresql"})
    void resumesAndRebuildsWithEachEventOnce(String dialect) {
        open(dialect);
        var first = new JdbcProjection(new Sums(), url);
        var second = new JdbcProjection(new Tenfold(), url);
        try (Worker worker = serve(first)) {
            first.await(add("a", 1), PATIENCE);
            assertTrue(worker.isReady());
        }
        Position last = add("b", 2);
        fails(Code.TIMEOUT, () -> first.await(last, Duration.ofMillis(1)));
        try (Worker old = serve(first)) {
            first.await(last, PATIENCE);
            assertEquals("[[1], [2]]", rows());
            try (Worker next = serve(second)) {
                second.await(last, PATIENCE);
                second.await(add("a", 3), PATIENCE);
                assertEquals("[[10], [20], [30]]", rows());
                fails("the database has version 2", first::rebuild);
                assertFalse(old.onExit().isDone() || next.onExit().isDone());
            }
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"sqlite", "postgresql"})
    void parksRedrivesAndForgets(String dialect) {
        open(dialect);
        Sums sums = new Sums();
        var projection = new JdbcProjection(sums, url);
        List<Position> sent = List.of(add("a", 13), add("a", 1), add("b", 13), add("b", 2));
        try (Worker worker = serve(projection)) {
            sent.forEach(position -> projection.await(position, PATIENCE));
            assertEquals("[[1], [2]]", rows());
            contains("must not commit", troupe(bed.node().url(), "projection", "parked", "sums"));
            contains("failed 2", troupe(bed.node().url(), "projection", "redrive", "sums"));
            projection.await(bed.client().send("b", PurseCommands.close()).position(), PATIENCE);
            sums.poison = 0;
            contains("applied 1,", troupe(bed.node().url(), "projection", "redrive", "sums"));
            assertEquals("[[1], [13]]", rows());
            assertEquals(1, sums.commandIds.get(sent.get(0)).size(), "a redriven event keeps its command id");
            assertTrue(worker.isReady());
        }
    }

    @Test
    void theKitAppliesEventsAndRejectsSlips() {
        try (var kit = new ProjectionFixture(new Sums(), "jdbc:sqlite::memory:")) {
            Sql db = kit.given(Purse.class, "a", new Added(5, "EUR")).sql();
            assertEquals(List.of(List.of("a", 5)), db.query("SELECT * FROM sums"));
            fails("do not fit", () -> db.update("INSERT INTO sums VALUES (?, ?)", "a"));
            fails("a call of its own", () -> db.update("DELETE FROM sums; DROP TABLE sums"));
            fails("a call of its own", () -> db.update("DELETE FROM sums WHERE id = 'x'; DROP TABLE sums"));
            assertEquals(0, db.update("DELETE FROM sums /* a; b */ WHERE id = 'x; y'"));
            fails("not a value of SQL", () -> db.update("DELETE FROM sums WHERE id = ?", new Noted("a")));
        }
    }

    @Test
    void anErrorThatAMethodHidesIsBlamedOnItsEvent() {
        open("postgresql");
        add("a", 1);
        add("a", 99);
        add("a", 1);
        try (Worker worker = serve(new JdbcProjection(new Tenfold(), url))) {
            Support.until("it stops there", () -> troupe(bed.node().url(), "projection", "status", "sums")
                    .contains("purse/a event 2"));
            assertTrue(worker.isReady());
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"sqlite", "postgresql"})
    void aTimeoutSaysWhyTheProjectionHasStopped(String dialect) {
        open(dialect);
        var projection = new JdbcProjection(new Tenfold(), url);
        Position poison = add("a", 13);
        Supplier<String> why = () -> fails(Code.TIMEOUT, () -> projection.await(poison, Duration.ofMillis(1)))
                .getMessage();
        contains("troupe projection status", why.get());
        try (Worker worker = serve(projection)) {
            Support.until("it stops", () -> troupe(bed.node().url(), "projection", "status", "sums")
                    .contains("must not commit"));
            Support.until("the timeout says so", () -> why.get().matches(
                    "(?s).*; its state is \"stopped\" at " + poison + ", with the error: .*must not commit.*"));
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void awaitRefusesTheTablesOfAnotherCluster(boolean isFenced) {
        open("sqlite");
        var projection = new JdbcProjection(isFenced ? new Tenfold() : new Sums(), url);
        try (TestNode other = TestNode.start(Purse.class, projection)) {
            for (int i = 0; i < 5; i++) {
                projection.await(other.client().send("a", PurseCommands.add(1)).position(), PATIENCE);
            }
        }
        fails(Code.GONE, () -> projection.await(add("a", 1), PATIENCE));
    }

    @Test
    void aRebuildThatWaitsForAConnectionShowsInTheStatus() {
        open("postgresql");
        Semaphore free = new Semaphore(1);
        var pool = new PGSimpleDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                free.acquireUninterruptibly();
                return DriverManager.getConnection(url);
            }
        };
        var reader = new JdbcProjection(new Sums(), url);
        try (Worker worker = serve(new JdbcProjection(new Sums(), pool))) {
            reader.await(add("a", 1), PATIENCE);
            reader.rebuild();
            Support.until("the status says why", () -> troupe(bed.node().url(), "projection", "status", "sums")
                    .contains("second connection"));
            free.release();
            reader.await(add("a", 2), PATIENCE);
            assertEquals("[[1], [2]]", rows());
            Support.until("the swap has cleared the error", () -> !troupe(
                    bed.node().url(), "projection", "status", "sums").contains("second connection"));
        }
    }

    @Projection(value = "sums", version = 2, setup = SETUP, reset = "DROP TABLE sums")
    @Follows(Purse.class)
    static class Stuck extends Sums {
        Stuck() {
            poison = 1;
        }
    }

    @Test
    void aWorkerReportsAnAbandonedRebuildThatTheClusterHasForgotten() {
        open("sqlite");
        var first = new JdbcProjection(new Sums(), url);
        BooleanSupplier isRebuilding = () -> troupe(bed.node().url(), "projection", "status", "sums", "--json")
                .contains("\"rebuilding\":true");
        try (Worker worker = serve(first)) {
            first.await(add("a", 1), PATIENCE);
        }
        try (Worker worker = serve(new JdbcProjection(new Stuck(), url))) {
            Support.until("the rebuild has begun", isRebuilding);
        }
        Support.until("the projection is removed", () -> troupe(bed.node().url(), "projection", "remove", "sums")
                .matches("(?s).*no (worker has the )?projection \"sums\".*"));
        try (Worker worker = serve(first)) {
            Support.until("the rebuild is known again", isRebuilding);
        }
    }

    record Dao(PGSimpleDataSource pool) {}

    @Projection(value = "strays", setup = SETUP)
    @Follows(Purse.class)
    static class Strays extends Sums {
        Dao dao;
    }

    @Test
    void warnsOfAProjectionWithItsOwnPool() throws IOException {
        new JdbcProjection(new Sums(), "jdbc:sqlite::memory:");
        new JdbcProjection(new Strays(), new PGSimpleDataSource(), (db, method) -> method.run());
        new JdbcProjection(new Strays(), "jdbc:sqlite::memory:");
        List<String> warnings = Support.logged("outside the projection's transaction");
        assertEquals(1, warnings.size(), warnings::toString);
        contains("Strays.dao.pool", warnings.get(0));
    }

    @Projection(value = "sums", tables = "others")
    @Follows(Purse.class)
    static class Namesake extends Sums {}

    @ParameterizedTest
    @ValueSource(strings = {"sqlite", "postgresql"})
    void aProgramAsksForARebuild(String dialect) {
        open(dialect);
        Sums sums = new Sums();
        var asker = new JdbcProjection(new Sums(), url);
        Position last = add("a", 1);
        asker.rebuild();
        try (Worker worker = serve(new JdbcProjection(sums, url))) {
            asker.await(last, PATIENCE);
            sums.factor = 7;
            asker.rebuild();
            asker.await(last, PATIENCE);
            assertEquals("[[7]]", rows());
            fails("belongs to another", new JdbcProjection(new Namesake(), url)::rebuild);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"sqlite", "postgresql"})
    void aSecondWorkerTakesOverFromOneThatLeavesInATransaction(String dialect) throws InterruptedException {
        open(dialect);
        CountDownLatch written = new CountDownLatch(1);
        Sums hanging = new Sums() {
            @Override
            void added(Stored<Added> event, Sql db) throws SQLException {
                super.added(event, db);
                if (event.seq() == 2) {
                    written.countDown();
                    fails("Interrupted", new CountDownLatch(1)::await);
                    throw new IllegalStateException("interrupted");
                }
            }
        };
        var projection = new JdbcProjection(new Sums(), url);
        try (Worker first = Worker.builder(new JdbcProjection(hanging, url))
                .nodes(bed.node().url()).grace(Duration.ofMillis(1)).start()) {
            projection.await(add("a", 1), PATIENCE);
            add("a", 2);
            written.await();
            try (Worker second = serve(projection)) {
                first.close();
                projection.await(add("a", 3), PATIENCE);
                assertEquals("[[1], [2], [3]]", rows());
            }
        }
    }
}
