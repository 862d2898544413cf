package io.troupe.internal.projections;

import io.troupe.internal.Failures;
import java.sql.SQLException;
import java.util.Objects;

/** Carries an SQLException, and tells the kinds of failures apart however a library has wrapped them. */
final class SqlFailure extends RuntimeException {
    SqlFailure(Exception cause) {
        super(cause.getMessage(), cause);
    }

    /** Recognizes a deadlock, a serialization failure, or a lock that was not free. */
    static boolean isContention(Throwable error) {
        return matches(error, "40001|40P01|55P03|\\[SQLITE_(BUSY|LOCKED)");
    }

    /** Recognizes a database that is unreachable, full or read-only, for which no event is to blame. */
    static boolean isOutage(Throwable error) {
        return matches(error, "08|53|57P|58|25006|42501|\\[SQLITE_(FULL|IOERR|READONLY)");
    }

    static boolean isViolation(Throwable error) {
        return matches(error, "23|\\[SQLITE_CONSTRAINT");
    }

    private static boolean matches(Throwable error, String prefix) {
        return Failures.causes(error)
                .anyMatch(cause -> cause instanceof SQLException sql
                        && Objects.toString(sql.getSQLState(), String.valueOf(sql.getMessage()))
                                .matches("(?s)(" + prefix + ").*"));
    }
}
