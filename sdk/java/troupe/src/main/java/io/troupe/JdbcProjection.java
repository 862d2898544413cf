package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.Threads;
import io.troupe.internal.projections.Progress;
import io.troupe.internal.projections.ProjectionModel;
import java.sql.DriverManager;
import java.time.Duration;
import java.util.function.BiConsumer;
import javax.sql.DataSource;

/** An instance of a {@link Projection} with its database. Pass it to the worker. */
public final class JdbcProjection {
    private final ProjectionModel model;

    /** Uses a JDBC URL, such as "jdbc:sqlite:shop.db". */
    public JdbcProjection(Object projection, String url) {
        model = ProjectionModel.of(projection, () -> DriverManager.getConnection(url));
    }

    /** Uses a pool, of which a worker keeps one connection, and two during a rebuild. */
    public JdbcProjection(Object projection, DataSource pool) {
        model = ProjectionModel.of(projection, pool::getConnection);
    }

    /** Uses a pool, and has a framework make each call of a method, in the same thread and with its own set-up. */
    public JdbcProjection(Object projection, DataSource pool, BiConsumer<Sql, Runnable> around) {
        model = ProjectionModel.of(projection, pool::getConnection, around);
    }

    /**
     * Waits until the tables include a command's events, or fails with TIMEOUT. It works in any process. It fails with
     * GONE if the tables were built from another event history than that of the process's open clients. The message
     * of a TIMEOUT may quote the error of another user's event, so do not show it to end users.
     */
    public void await(Position position, Duration timeout) {
        long deadlineMs = Threads.nowMs() + Arguments.positiveMs("timeout", timeout);
        for (int looks = 0; ; looks++) {
            boolean isLate = Threads.nowMs() >= deadlineMs;
            if (Progress.hasReached(model, position, isLate || looks % 40 == 39)) {
                return;
            }
            if (isLate || Thread.currentThread().isInterrupted()) {
                throw new TroupeException(
                        Code.TIMEOUT,
                        "projection " + model.name() + " has not reached " + position
                                + Progress.whyBehind(model, position));
            }
            Threads.pause(Math.min(50, 2 + looks));
        }
    }

    /** Asks a worker with this definition to rebuild, from any process. {@link #await} then waits for the swap. */
    public void rebuild() {
        Progress.askForRebuild(model);
    }

    ProjectionModel model() {
        return model;
    }
}
