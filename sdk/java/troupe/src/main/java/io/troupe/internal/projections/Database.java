package io.troupe.internal.projections;

import io.troupe.Code;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Json;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/**
 * One JDBC connection, which is opened on demand and again after it has failed. Its lock serializes
 * transactions.
 */
public final class Database implements Sql, AutoCloseable {
    /** SQLite's literals, quoted names and comments. */
    private static final Pattern QUOTED =
            Pattern.compile("'[^']*'|\"[^\"]*\"|`[^`]*`|\\[[^]]*]|--[^\n]*|/\\*.*?\\*/", Pattern.DOTALL);

    private static final Pattern SEVERAL = Pattern.compile(";\\s*\\w");
    private static final int PREPARED_MAX = 64;

    private final Callable<Connection> connect;
    private final Map<String, PreparedStatement> prepared = new HashMap<>();
    private Connection open;
    private boolean isSqlite;
    private boolean hasFailed;
    private boolean wasLent;
    private boolean isClosed;

    public Database(Callable<Connection> connect) {
        this.connect = connect;
    }

    private Connection use() throws Exception {
        if (isClosed) {
            throw new SQLException("the projection has stopped", "08003");
        }
        if (open == null) {
            open = connect.call();
            String product = open.getMetaData().getDatabaseProductName();
            isSqlite = product.equals("SQLite");
            if (!isSqlite && !product.equals("PostgreSQL")) {
                disconnect();
                throw new TroupeException(
                        Code.BAD_REQUEST,
                        "a projection needs PostgreSQL or SQLite; for " + product + ", use a @Subscription");
            }
            open.setAutoCommit(true);
        }
        return open;
    }

    private synchronized <T> T attempt(Callable<T> work) {
        try {
            return work.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            hasFailed = true;
            throw new SqlFailure(e);
        }
    }

    boolean isSqlite() {
        return attempt(() -> use() != null && isSqlite);
    }

    public <T> T transaction(Supplier<T> work) {
        return attempt(() -> {
            Connection used = use();
            boolean isCommitted = false;
            try {
                used.setAutoCommit(false);
                T result = work.get();
                used.commit();
                isCommitted = true;
                return result;
            } finally {
                finish(isCommitted);
            }
        });
    }

    private void finish(boolean isCommitted) {
        try {
            if (!isCommitted) {
                open.rollback();
                forgetStatements();
            }
            open.setAutoCommit(true);
        } catch (SQLException broken) {
            disconnect();
        }
    }

    /** Runs a statement without parameters, in which a ? may be an operator. */
    List<List<Object>> execute(String sql) {
        return attempt(() -> {
            try (Statement statement = use().createStatement()) {
                statement.setEscapeProcessing(false);
                return statement.execute(sql) ? rows(statement.getResultSet()) : List.of();
            }
        });
    }

    /** Runs the program's setup or reset. SQLite's driver runs several statements only as an update. */
    public void define(String sql) {
        attempt(() -> {
            try (Statement statement = use().createStatement()) {
                return isSqlite ? statement.executeUpdate(sql) : statement.execute(sql);
            }
        });
    }

    List<String> column(String sql, Object... values) {
        return (values.length == 0 ? execute(sql) : query(sql, values))
                .stream().map(row -> Objects.toString(row.get(0), "")).toList();
    }

    @Override
    public int update(String statement, Object... values) {
        return attempt(() -> bind(statement, values).executeUpdate());
    }

    @Override
    public List<List<Object>> query(String statement, Object... values) {
        return attempt(() -> rows(bind(statement, values).executeQuery()));
    }

    private PreparedStatement bind(String sql, Object[] values) throws Exception {
        if (hasFailed || prepared.size() > PREPARED_MAX) {
            forgetStatements();
        }
        if (!prepared.containsKey(sql)) {
            // SQLite's driver would ignore all statements but the first.
            boolean isCut = isSqlite() && SEVERAL.matcher(QUOTED.matcher(sql).replaceAll(" ")).find();
            Arguments.check(!isCut, "give each statement a call of its own: %s", sql);
            prepared.put(sql, use().prepareStatement(sql));
        }
        PreparedStatement statement = prepared.get(sql);
        statement.clearParameters();
        // SQLite's driver would take a missing value for NULL.
        Arguments.check(
                !isSqlite || statement.getParameterMetaData().getParameterCount() == values.length,
                "%d values do not fit %s",
                values.length,
                sql);
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, parameter(values[i]));
        }
        return statement;
    }

    private Object parameter(Object value) {
        if (value instanceof Optional<?> optional) {
            return parameter(optional.orElse(null));
        }
        if (value != null && Reflection.isRecord(value.getClass())
                || value instanceof Collection<?>
                || value instanceof Map<?, ?>
                || value instanceof Stored<?>) {
            throw new IllegalArgumentException(value.getClass().getName() + " is not a value of SQL; pass its fields");
        }
        if (value instanceof Enum<?> || isSqlite && value instanceof Instant) {
            return Json.parse(Json.bytes(value)).asString();
        }
        return value instanceof Instant time ? time.atOffset(ZoneOffset.UTC) : value;
    }

    private static List<List<Object>> rows(ResultSet found) throws SQLException {
        try (found) {
            List<List<Object>> rows = new ArrayList<>();
            while (found.next()) {
                Object[] row = new Object[found.getMetaData().getColumnCount()];
                for (int i = 0; i < row.length; i++) {
                    row[i] = found.getObject(i + 1);
                }
                rows.add(Arrays.asList(row));
            }
            return rows;
        }
    }

    @Override
    public Connection connection() {
        Connection real = attempt(this::use);
        return (Connection) Proxy.newProxyInstance(
                getClass().getClassLoader(), new Class<?>[] {Connection.class}, (proxy, method, arguments) -> {
                    wasLent = true;
                    String name = method.getName();
                    if (name.equals("commit")
                            || name.equals("rollback") && arguments == null
                            || name.equals("setAutoCommit") && (Boolean) arguments[0]) {
                        throw new IllegalStateException(
                                "a projection must not " + name + "; its rows commit with the position");
                    }
                    return name.equals("close") ? null : Reflection.invoke(method, real, arguments);
                });
    }

    /** Throws if a method has caught an error that has aborted PostgreSQL's transaction. */
    void endEvent() {
        if (hasFailed || wasLent && !isSqlite) {
            wasLent = false;
            execute("SELECT 1");
        }
        if (hasFailed) {
            attempt(() -> {
                forgetStatements();
                return null;
            });
            hasFailed = false;
        }
    }

    private void forgetStatements() throws SQLException {
        for (PreparedStatement statement : prepared.values()) {
            statement.close();
        }
        prepared.clear();
    }

    private void disconnect() {
        try (Connection last = open) {
            open = null;
            prepared.clear();
        } catch (SQLException e) {
            // The connection is given up either way.
        }
    }

    @Override
    public synchronized void close() {
        isClosed = true;
        disconnect();
    }
}
