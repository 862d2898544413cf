package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a class that turns events into rows of PostgreSQL or SQLite. Each {@link On} method takes a {@link
 * Stored} event and {@link Sql}. The rows commit with the position, so each event is applied exactly once.
 * Give the worker a {@link JdbcProjection} of an instance.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Projection {

    /** Returns the projection's name, which is unique within its database. */
    String value();

    /** Returns a number to raise in order to rebuild the tables, without downtime for readers. */
    int version() default 1;

    /** Returns the statements that create the tables. */
    String[] setup() default {};

    /** Returns the statements that undo the setup, for a rebuild. */
    String[] reset() default {};

    /** Returns all tables that the projection writes, if migrations create them. A rebuild replaces their rows. */
    String[] tables() default {};

    /** Returns true to move an event that keeps failing to the dead letters, instead of stopping at it. */
    boolean parks() default false;

    /** Returns true to let the transactions of several workers run concurrently in PostgreSQL. */
    boolean parallel() default false;
}
