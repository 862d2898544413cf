package io.troupe.testing;

import io.troupe.Sql;
import io.troupe.internal.Arguments;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.projections.Database;
import io.troupe.internal.projections.ProjectionModel;
import io.troupe.internal.wire.Message;
import java.sql.DriverManager;
import java.util.Map;
import java.util.stream.Stream;

/** Tests a projection without a node, on an empty database such as "jdbc:sqlite::memory:". */
public final class ProjectionFixture implements AutoCloseable {
    private final ConsumerModel model;
    private final EventLog log;
    private final Database db;

    /** Connects, and runs the setup of an instance of a {@link io.troupe.Projection}. */
    public ProjectionFixture(Object projection, String url) {
        ProjectionModel found = ProjectionModel.of(projection, () -> DriverManager.getConnection(url));
        model = found.consumer();
        log = new EventLog(model);
        db = new Database(found.connect());
        Stream.of(found.options().setup()).forEach(db::define);
    }

    /** Sets the metadata of the following events. */
    public ProjectionFixture withMetadata(Map<String, String> entries) {
        log.metadata = Arguments.metadata(entries);
        return this;
    }

    /** Applies events of an entity, which may include {@link io.troupe.Deleted} and {@link io.troupe.Changed}. */
    public ProjectionFixture given(Class<?> aggregate, String id, Object... events) {
        for (Object event : events) {
            Message stored = new Message(log.append(aggregate, id, event).toArray());
            if (log.isDelivered(stored) && model.handlerOf(stored) != null) {
                db.transaction(() ->
                        model.invoke(model.handlerOf(stored), model.decoder().decode(stored), db));
            }
        }
        return this;
    }

    /** Returns the database, to read the rows or to run migrations. */
    public Sql sql() {
        return db;
    }

    @Override
    public void close() {
        db.close();
    }
}
