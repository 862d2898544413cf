package io.troupe.internal.projections;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.internal.consumers.Follower;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.worker.Settings;
import java.security.SecureRandom;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.StreamSupport;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** Runs a projection. A node says which sessions it needs, and which SQL (docs/projection-protocol.md). */
public final class ProjectionWorker extends Follower {
    private static final Logger LOG = LoggerFactory.getLogger(ProjectionWorker.class);
    private static final long LOOK_MS = 500;
    private static final int QUIET_LOOKS = 60;

    final ProjectionModel projection;
    final Database live;
    private final Scripts scripts;
    private final List<ProjectionSession> sessions = new CopyOnWriteArrayList<>();
    private final Semaphore wakeUps = new Semaphore(0);
    private final Failures failures = new Failures(LOG);
    private List<ObjectNode> plans = List.of();
    private JsonNode lastLook = Json.object();
    private String database = "";

    /** Holds the last result of the script "watch". If it is null, the next look asks the node. */
    private Object watched;

    private int looks;
    private volatile boolean isOwned = true;

    /** Says that a task has failed in the database, or that the node does not take it. */
    private static final class TaskFailed extends RuntimeException {
        TaskFailed(String text) {
            super(text);
        }
    }

    public ProjectionWorker(ProjectionModel projection, Settings settings) {
        super(projection.consumer(), settings);
        this.projection = projection;
        live = new Database(projection.connect());
        scripts = new Scripts(projection, live);
    }

    static Call task(Map<String, ?> request) {
        return new Call(Call.Kind.CLUSTER, "", "", "tables", Json.bytes(request))
                .json()
                .apart(0);
    }

    /** Runs the node's scripts for a task, and returns its last response. */
    JsonNode perform(String task, List<ProjectionSession> concerned, Map<String, ?> more) {
        List<Object> results = new ArrayList<>();
        Map<String, Object> request = new HashMap<>(more);
        request.putAll(Map.of("task", task, "timeMs", System.currentTimeMillis(), "results", results));
        request.put("seed", HexFormat.of().toHexDigits(new SecureRandom().nextLong()));
        request.putAll(
                Map.of("dialect", live.isSqlite() ? "sqlite" : "postgresql", "projection", projection.describe()));
        concerned.forEach(
                session -> request.put(session.isRebuild ? "next" : "live", session.facts(task.equals("look"))));
        JsonNode response = ask(request);
        while (response.has("script")) {
            request.put("replayer", response.get("replayer"));
            results.add(scripts.run(response.get("script")));
            response = ask(request);
        }
        for (JsonNode line : response.path("log")) {
            switch (line.get(0).asString()) {
                case "info" -> LOG.info(line.get(1).asString());
                case "warning" -> LOG.warn(line.get(1).asString());
                default -> LOG.error(line.get(1).asString());
            }
        }
        if (!response.has("error")) {
            return response;
        }
        String error = response.get("error").asString();
        boolean isFatal = response.path("fatal").asBoolean();
        throw isFatal || response.path("busy").asBoolean()
                ? new TroupeException(isFatal ? Code.BAD_REQUEST : Code.BUSY, error)
                : new TaskFailed(error);
    }

    private JsonNode ask(Map<String, ?> request) {
        Answer answer = submit(task(request)).join();
        if (answer.code().isDenied()
                || Set.of(Code.BAD_REQUEST, Code.NOT_FOUND, Code.TOO_LARGE).contains(answer.code())) {
            String advice = "; the node is older than this package, so upgrade the nodes first";
            throw new TaskFailed(answer.error() + (answer.error().contains("\"tables\" is not known") ? advice : ""));
        }
        return Json.parse(answer.checked().payload());
    }

    @Override
    protected void serve() {
        try {
            boolean isDue = looks++ % QUIET_LOOKS == 0 || wakeUps.tryAcquire(LOOK_MS, TimeUnit.MILLISECONDS);
            wakeUps.drainPermits();
            look(isDue);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        } catch (TroupeException e) {
            if (e.code() == Code.BAD_REQUEST) {
                throw e;
            }
            // The sessions go on, and speak for themselves, while no node responds or a lock is not free.
            warn(plans.isEmpty() && !isLeaving ? e.getMessage() : "");
        } catch (RuntimeException e) {
            if (!SqlFailure.isContention(e)) {
                complain(e);
                plans = List.of((plans.isEmpty()
                                ? Json.object()
                                : plans.get(plans.size() - 1).deepCopy())
                        .put("problem", Scripts.describe(e)));
            }
        }
        followPlans();
    }

    private void look(boolean isDue) {
        Object before = watched;
        watched = null;
        Object now = lastLook.has("watch") ? scripts.run(lastLook.get("watch")) : null;
        if (isDue
                || before == null
                || !before.equals(now)
                || lastLook.path("again").asBoolean()) {
            JsonNode seen = perform("look", sessions, Collections.singletonMap("memory", lastLook.get("memory")));
            if (before == null || !seen.get("id").equals(lastLook.get("id"))) {
                database = scripts.identity(seen.get("id").asString());
            }
            warn(seen.path("note").asString());
            lastLook = seen;
            isOwned = seen.get("owned").asBoolean();
            plans = StreamSupport.stream(seen.get("plans").spliterator(), false)
                    .map(plan -> ((ObjectNode) plan).put("database", database))
                    .toList();
        }
        watched = now;
    }

    private void followPlans() {
        for (ProjectionSession session : sessions) {
            if (plans.contains(session.plan)) {
                session.check();
                continue;
            }
            session.stop();
            sessions.remove(session);
            if (session.isRebuild) {
                tryTask("sweep", List.of());
            }
        }
        plans.forEach(this::ensureSession);
    }

    private synchronized void ensureSession(JsonNode plan) {
        if (!isLeaving && sessions.stream().noneMatch(session -> session.plan.equals(plan))) {
            ProjectionSession session = new ProjectionSession(this, plan, settings);
            sessions.add(session);
            session.joined().thenRun(() -> joined().complete(null));
            session.start();
        }
    }

    void claim(ProjectionSession session) {
        if (!isOwned) {
            isOwned = tryTask("claim", List.of(session));
        }
    }

    private boolean tryTask(String task, List<ProjectionSession> concerned) {
        try {
            perform(task, concerned, Map.of());
            return true;
        } catch (RuntimeException e) {
            LOG.debug("{}: the task {} has failed", name(), task, e);
            return false;
        }
    }

    void wake() {
        wakeUps.release();
    }

    void complain(RuntimeException error) {
        if (!isLeaving) {
            failures.log("projection " + name() + " stops, and will retry", error);
        }
    }

    @Override
    public boolean isConnected() {
        return sessions.stream().anyMatch(Follower::isConnected);
    }

    @Override
    protected void drain() {
        sessions.forEach(Follower::stop);
        closeSoon(live);
    }

    /** Closes a connection, without waiting long for a method that hangs in its transaction. */
    static void closeSoon(Database db) {
        Threads.await(Threads.POOL.submit(db::close)::isDone, 1000);
    }
}
