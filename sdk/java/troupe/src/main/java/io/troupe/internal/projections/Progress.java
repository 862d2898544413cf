package io.troupe.internal.projections;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import io.troupe.Code;
import io.troupe.Position;
import io.troupe.TroupeException;
import io.troupe.internal.json.Json;

/** Reads feed positions, and how far a projection's tables have come. */
public final class Progress {
    private Progress() {}

    /** Returns a shard's offset in a position that was split at its dots. */
    static long offset(String[] position, long shard) {
        String part = shard + 1 < position.length ? position[(int) shard + 1] : "";
        int mark = part.indexOf('-');
        return Long.parseLong("0" + (mark < 0 ? part : part.substring(0, mark)), 16);
    }

    /** Takes a connection for one look only, so that waiting requests cannot exhaust the pool. */
    public static boolean hasReached(ProjectionModel model, Position position) {
        try (Database db = new Database(model.connect())) {
            return hasReached(db, model, position);
        } catch (SqlFailure e) {
            if (SqlFailure.isContention(e)) {
                return false;
            }
            throw e;
        }
    }

    private static boolean hasReached(Database db, ProjectionModel model, Position position) {
        String exists = db.isSqlite()
                ? "SELECT 1 FROM sqlite_master WHERE name = ?"
                : "SELECT 1 FROM pg_tables WHERE schemaname = current_schema() AND tablename = ?";
        if (db.query(exists, "troupe_projections").isEmpty()) {
            return false;
        }
        // The position is read last, because a rebuild may lower it in between.
        JsonNode asked = state(db, "rebuild:" + model.name());
        JsonNode state = state(db, model.name());
        String stored =
                String.join("", db.column("SELECT position FROM troupe_positions WHERE name = ?", model.name()));
        if (state.hasNonNull("gone") && !state.hasNonNull("next") && asked.isEmpty()) {
            throw new TroupeException(
                    Code.GONE,
                    "rebuild projection " + model.name() + ": "
                            + state.at("/gone/why").asText());
        }
        int version = model.options().version();
        boolean awaitsRebuild = !asked.isEmpty() && asked.path("version").asInt() <= version
                || state.at("/next/awaited").asBoolean()
                        && state.at("/next/version").asInt() <= version;
        return !awaitsRebuild
                && state.at("/live/version").asInt() >= version
                && offset(stored.split("\\."), position.shard()) >= position.offset();
    }

    private static JsonNode state(Database db, String name) {
        return Json.parse(String.join("", db.column("SELECT state FROM troupe_projections WHERE name = ?", name))
                .getBytes(UTF_8));
    }
}
