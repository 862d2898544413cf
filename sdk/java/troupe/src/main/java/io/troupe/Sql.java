package io.troupe;

import java.sql.Connection;
import java.util.List;

/**
 * Runs statements in a projection's transaction. A write through another connection is repeated on each retry.
 */
public interface Sql {

    /** Runs one statement with a ? for each value, and returns the number of changed rows. */
    int update(String statement, Object... values);

    /** Runs one query with a ? for each value, and returns its rows. */
    List<List<Object>> query(String statement, Object... values);

    /**
     * Returns the connection, for a library such as jOOQ. It cannot commit or roll back, and close does nothing.
     */
    Connection connection();
}
