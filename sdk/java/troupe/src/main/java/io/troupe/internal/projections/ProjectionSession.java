package io.troupe.internal.projections;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Threads;
import io.troupe.internal.consumers.DeliverySession;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import io.troupe.internal.worker.Settings;
import java.io.IOException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** Writes one generation of a projection's tables. When its plan changes, another session replaces it. */
final class ProjectionSession extends DeliverySession {
    private static final int STALE = 3;
    private static final int QUIET_POLLS = 3;
    private static final int LOCK_TRIES = 5;
    private static final long CONNECT_MS = 2000;

    final JsonNode plan;
    final boolean isRebuild;
    private final ProjectionWorker worker;
    private final ProjectionModel projection;
    private final AtomicBoolean caughtUp = new AtomicBoolean();
    private final Object opening = new Object();
    private volatile Tables tables;
    private volatile boolean isDrained;

    /** The last attempt to open a rebuild's connection, which completes with its problem or with "". */
    private CompletableFuture<String> connecting;

    private String whyUnconnected = "the rebuild waits for a second connection; if the pool is exhausted, enlarge it";
    private volatile String gone;
    private volatile String problem = "";
    private volatile long parked;

    /** Counts the polls in which the cluster has not objected to the position. */
    private volatile int quietPolls;

    /** After a deadlock, so many more deliveries take the exclusive lock. */
    private int exclusiveTurns;

    private record Start(String position, String problem) {}

    ProjectionSession(ProjectionWorker worker, JsonNode plan, Settings settings) {
        super(worker.projection.consumer(), settings);
        this.worker = worker;
        this.plan = plan;
        projection = worker.projection;
        isRebuild = plan.path("rebuilding").asBoolean();
    }

    ObjectNode facts(boolean isLook) {
        return Json.object()
                .put("cluster", plan.path("cluster").asString())
                .put("generation", plan.path("generation").asLong(1))
                .put("gone", gone)
                .put("caughtUp", isLook && caughtUp.getAndSet(false));
    }

    private Tables tables() {
        synchronized (opening) {
            if (tables == null) {
                JsonNode writer = plan.get("writer");
                tables = new Tables(
                        projection,
                        writer.has("file")
                                ? new Database(() -> openFile(writer))
                                : isRebuild ? new Database(projection.connect()) : worker.live,
                        writer);
                closeIfDrained();
            }
            return tables;
        }
    }

    private Connection openFile(JsonNode writer) throws IOException, SQLException {
        // toRealPath fails if the file is missing, which the driver would create.
        Connection connection = DriverManager.getConnection(
                "jdbc:sqlite:" + Scripts.rebuildFile(writer.get("file")).toRealPath());
        try {
            new Scripts(projection, new Database(() -> connection)).steps(writer.get("connect"));
            return connection;
        } catch (RuntimeException e) {
            connection.close();
            throw e;
        }
    }

    /** Connects in the background, because an exhausted pool blocks, and only a session that has joined is listed. */
    private String connectionProblem() {
        synchronized (opening) {
            if (connecting == null) {
                connecting = connect();
                Threads.await(connecting::isDone, CONNECT_MS);
            }
            if (connecting.isDone()) {
                whyUnconnected = connecting.join();
                connecting = whyUnconnected.isEmpty() ? connecting : connect();
            }
            return whyUnconnected;
        }
    }

    private CompletableFuture<String> connect() {
        return CompletableFuture.runAsync(tables().db()::isSqlite, Threads.POOL)
                .handle((done, error) -> error == null ? "" : Scripts.describe(error.getCause()));
    }

    private Start readStart() {
        if (!plan.path("problem").asString().isEmpty()) {
            return new Start("", plan.get("problem").asString());
        }
        String unconnected = isRebuild && !plan.get("writer").has("file") ? connectionProblem() : "";
        if (!unconnected.isEmpty()) {
            warn(unconnected);
            return new Start("", unconnected);
        }
        try {
            return tables().db().transaction(() -> {
                tables.steps("read");
                parked = tables.parkedCount();
                return new Start(tables.position("position"), "");
            });
        } catch (RuntimeException e) {
            return new Start("", Scripts.describe(explained(e)));
        }
    }

    @Override
    protected Message enter(Buffer fields) {
        if (plan.path("problem").asString().isEmpty()) {
            JsonNode nodes = Json.parse(insistOn(() -> ProjectionWorker.task(Map.of("task", "identify")))
                    .payload());
            if (!nodes.get("cluster").equals(plan.get("cluster"))) {
                worker.wake();
                throw new TroupeException(Code.NOT_FOUND, "the nodes now belong to another cluster");
            }
        }
        Start start = readStart();
        problem = start.problem;
        quietPolls = 0;
        long generation = plan.path("generation").asLong(1);
        // A later field overrides an earlier one. A rebuild from "now" begins where the first generation did.
        if (generation > 1 && new Message(fields.toArray()).has(9)) {
            fields.element(9, 0).number(10, plan.path("createdMs").asLong());
        }
        fields.text(5, plan.path("source").asString())
                .text(13, plan.path("database").asString())
                .number(14, generation);
        fields.flag(15, isRebuild)
                .text(16, start.position)
                .flag(18, projection.options().parks())
                .number(19, parked);
        fields.text(20, problem)
                .flag(21, plan.path("outdated").asBoolean())
                .flag(24, plan.path("foreign").asBoolean())
                .number(34, plan.path("unfinished").asLong());
        return join(fields);
    }

    @Override
    protected void polled(boolean hasCaughtUp, String why) {
        boolean isNews = hasCaughtUp || !why.equals(gone);
        caughtUp.set(hasCaughtUp);
        gone = why;
        quietPolls = why.isEmpty() && problem.isEmpty() ? quietPolls + 1 : 0;
        if (isNews) {
            worker.wake();
        }
    }

    void check() {
        if (!problem.isEmpty() && !readStart().problem.equals(problem)) {
            mustRejoin = true;
        }
        if (quietPolls >= QUIET_POLLS) {
            worker.claim(this);
        }
    }

    @Override
    protected Buffer deliver(Message delivery) {
        try {
            parked = apply(delivery);
        } catch (Tables.Stale stale) {
            return new Buffer().number(2, STALE).text(5, stale.getMessage());
        } catch (RuntimeException e) {
            RuntimeException error = explained(e);
            return failed(Scripts.describe(error), blamed(error, delivery));
        }
        delivery.messages(6).forEach(park -> warn("parks " + park.text(2)));
        worker.claim(this);
        return new Buffer().number(7, parked);
    }

    private long apply(Message delivery) {
        for (int tries = 1; ; tries++) {
            exclusiveTurns = Math.max(0, exclusiveTurns - 1);
            try {
                return tables().db()
                        .transaction(() ->
                                tables.apply(delivery, projection.options().parallel() && exclusiveTurns == 0));
            } catch (RuntimeException e) {
                if (!SqlFailure.isContention(e) || tries == LOCK_TRIES) {
                    throw e;
                }
                exclusiveTurns = 100;
                Threads.pause(10L * tries);
            }
        }
    }

    /** A deferred constraint blames the first event. The node retries that alone, and so finds the right one. */
    private static int blamed(RuntimeException error, Message delivery) {
        if (error instanceof Tables.EventFailed failure) {
            return failure.index;
        }
        List<Integer> parks =
                delivery.messages(6).stream().map(park -> park.integer(1)).toList();
        int count =
                SqlFailure.isViolation(error) ? delivery.message(2).messages(1).size() : 0;
        return IntStream.range(0, count)
                .filter(index -> !parks.contains(index))
                .findFirst()
                .orElse(-1);
    }

    /** Returns what to report for a failure, which in a rebuild may only mean that the rebuild has ended. */
    private RuntimeException explained(RuntimeException error) {
        RuntimeException cause = error;
        try {
            boolean isUnfit = error instanceof Scripts.CheckFailed check && check.kind.equals("unfit");
            Map<String, Object> facts = Map.of("error", Scripts.describe(error), "unfit", isUnfit);
            if (isRebuild && worker.perform("explain", List.of(this), facts).has("replaced")) {
                cause = new Tables.Replaced();
            }
        } catch (RuntimeException e) {
            cause = e;
        }
        if (cause instanceof Tables.Replaced) {
            worker.wake();
        } else {
            worker.complain(cause);
        }
        return cause;
    }

    @Override
    protected Buffer obey(Message order) {
        try {
            JsonNode writer =
                    worker.perform(order.text(2), List.of(this), Map.of()).get("writer");
            Map<String, ?> reply = Map.of();
            if (writer != null) {
                Tables live = new Tables(projection, worker.live, writer);
                reply = new ParkedEvents(live).obey(order.text(2), Json.parse(order.bytes(3)));
                parked = isRebuild ? parked : worker.live.transaction(live::parkedCount);
            }
            return new Buffer().bytes(6, Json.bytes(reply)).number(7, parked);
        } catch (RuntimeException e) {
            return failed(Scripts.describe(e), -1);
        } finally {
            worker.wake();
        }
    }

    @Override
    protected void drain() {
        super.drain();
        isDrained = true;
        closeIfDrained();
    }

    private void closeIfDrained() {
        if (isDrained && isRebuild && tables != null) {
            ProjectionWorker.closeSoon(tables.db());
        }
    }
}
