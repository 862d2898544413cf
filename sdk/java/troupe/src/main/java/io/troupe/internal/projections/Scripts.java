package io.troupe.internal.projections;

import io.troupe.internal.Arguments;
import io.troupe.internal.Environment;
import io.troupe.internal.Failures;
import io.troupe.internal.Threads;
import io.troupe.internal.wire.Buffer;
import java.io.File;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;

/** Runs the SQL that a node sends for a projection's tables (docs/projection-protocol.md). */
record Scripts(ProjectionModel model, Database db) {

    /** Says that a check has found a row. "unfit" means that the program's SQL would not stay within a rebuild. */
    static final class CheckFailed extends RuntimeException {
        final String kind;

        CheckFailed(String kind, String text) {
            super(text);
            this.kind = kind;
        }
    }

    static String describe(Throwable error) {
        return Buffer.cut(
                (error.getClass().getName().startsWith("io.troupe.")
                                ? String.valueOf(error.getMessage())
                                : Failures.describe(error))
                        .replace('\0', ' '),
                900);
    }

    static Path rebuildFile(JsonNode path) {
        return Path.of(
                Arguments.matching("the file of a rebuild", path.asString(), ".*-troupe_rebuild_[0-9a-f_]+(-[a-z]+)?"));
    }

    static Database openFile(JsonNode path) {
        return new Database(() -> DriverManager.getConnection("jdbc:sqlite:" + rebuildFile(path)));
    }

    /** Runs a script, and returns its result or its failure. */
    Map<String, Object> run(JsonNode script) {
        Threads.pause(script.path("pauseMs").asLong());
        try {
            script.path("remove").forEach(path -> rebuildFile(path).toFile().delete());
            if (script.has("list")) {
                return Map.of(
                        "rows", List.of(rebuildsOf(new File(script.get("list").asString()))));
            }
            try (Database other = script.has("file") ? openFile(script.get("file")) : null) {
                return Map.of("rows", new Scripts(model, other == null ? db : other).transaction(script));
            }
        } catch (RuntimeException e) {
            return Map.of(
                    "error",
                    describe(e),
                    "check",
                    e instanceof CheckFailed check ? check.kind : "",
                    "busy",
                    SqlFailure.isContention(e));
        }
    }

    private static List<List<String>> rebuildsOf(File file) {
        String prefix = file.getName() + "-";
        return Stream.ofNullable(file.getAbsoluteFile().getParentFile().list())
                .flatMap(Stream::of)
                .filter(name -> name.startsWith(prefix + "troupe_rebuild_"))
                .map(name -> List.of(name.substring(prefix.length())))
                .toList();
    }

    private List<Object> transaction(JsonNode script) {
        synchronized (db) {
            try {
                steps(script.path("before"));
                return db.transaction(() -> steps(script.path("steps")));
            } finally {
                steps(script.path("after"));
            }
        }
    }

    List<Object> steps(JsonNode steps) {
        List<Object> results = new ArrayList<>();
        for (JsonNode step : steps) {
            try {
                step(step, results);
            } catch (RuntimeException e) {
                throw step.has("blame") && !SqlFailure.isContention(e)
                        ? new CheckFailed("unfit", step.get("blame").asString() + ": " + e.getMessage())
                        : e;
            }
        }
        return results;
    }

    private void step(JsonNode step, List<Object> results) {
        if (step.has("own")) {
            model.own(step.get("own").asString()).forEach(db::define);
            return;
        }
        String given = step.get("sql").asString();
        for (String sql : step.has("each") ? db.column(given) : List.of(given)) {
            List<List<String>> rows = db.execute(sql).stream()
                    .map(row -> row.stream()
                            .map(value -> Objects.toString(value, ""))
                            .toList())
                    .toList();
            if (step.has("check") && !rows.isEmpty()) {
                throw new CheckFailed(step.get("check").asString(), rows.get(0).get(0));
            }
            if (step.has("rows")) {
                results.add(rows);
            }
        }
    }

    /** Returns a text that is the same at all workers that write these tables, and another for a copy of them. */
    String identity(String id) {
        String shown;
        String where;
        if (db.isSqlite()) {
            String file = value("SELECT file FROM pragma_database_list WHERE name = 'main'");
            shown = "sqlite:" + new File(file).getName();
            where = Environment.hostName() + "/" + file;
        } else {
            shown = value("SELECT concat('postgresql:', current_database(), '/', current_schema())");
            where = value("SELECT concat_ws('/', host(inet_server_addr()), current_setting('port'))");
            try {
                where += "/" + value("SELECT system_identifier::text FROM pg_control_system()");
            } catch (SqlFailure withheld) {
                // Some hosts do not tell it.
            }
        }
        return Buffer.cut(shown.replaceAll("[^!-~]", "_"), 100) + "#"
                + ProjectionModel.hash(id + "/" + shown + "/" + where);
    }

    private String value(String sql) {
        return db.transaction(() -> db.column(sql).get(0));
    }
}
