package io.troupe.internal.projections;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Code;
import io.troupe.Position;
import io.troupe.Projection;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.json.Json;
import java.util.List;
import tools.jackson.databind.JsonNode;

/** Reads feed positions, and how far a projection's tables have come, and asks for rebuilds. */
public final class Progress {
    private Progress() {}

    /** Returns a shard's offset in a position that was split at its dots. */
    static long offset(String[] position, long shard) {
        String part = shard + 1 < position.length ? position[(int) shard + 1] : "";
        int mark = part.indexOf('-');
        return Long.parseLong("0" + (mark < 0 ? part : part.substring(0, mark)), 16);
    }

    /**
     * Takes a connection for one look only, so that waiting requests cannot exhaust the pool. The cluster is asked
     * about the tables' history if they seem to have reached the position, or if they are slow to.
     */
    public static boolean hasReached(ProjectionModel model, Position position, boolean isSlow) {
        JsonNode asked;
        JsonNode state;
        String stored;
        try (Database db = new Database(model.connect())) {
            if (!exists(db, "troupe_projections")) {
                return false;
            }
            // The position is read last, because a rebuild may lower it in between.
            asked = state(db, "rebuild:" + model.name());
            state = state(db, model.name());
            stored = unfenced(
                    String.join("", db.column("SELECT position FROM troupe_positions WHERE name = ?", model.name())));
        } catch (SqlFailure e) {
            if (SqlFailure.isContention(e)) {
                return false;
            }
            throw e;
        }
        int version = model.options().version();
        boolean awaitsRebuild = !asked.isEmpty() && asked.path("version").asInt() <= version
                || state.at("/next/awaited").asBoolean()
                        && state.at("/next/version").asInt() <= version;
        if (awaitsRebuild) {
            return false;
        }
        boolean isThere = state.at("/live/version").asInt() >= version
                && offset(stored.split("\\."), position.shard()) >= position.offset();
        String gone = state.at("/gone/position").asString().equals(stored) ? state.at("/gone/why").asString() : "";
        // A worker of another cluster may have left or removed the note, so the cluster's response counts more.
        if (!stored.isEmpty() && (isThere || isSlow || !gone.isEmpty())) {
            gone = Histories.whyGone(model.consumer(), stored).orElse(gone);
        }
        if (!gone.isEmpty() && !state.hasNonNull("next")) {
            throw new TroupeException(Code.GONE, "rebuild projection " + model.name() + ": " + gone);
        }
        return isThere && gone.isEmpty();
    }

    /** Returns the end of a timeout's message, with the reason if a cluster knows one. */
    public static String whyBehind(ProjectionModel model, Position position) {
        String why;
        try (Database db = new Database(model.connect())) {
            String database = new Scripts(model, db).identity(state(db, model.name()).path("id").asString());
            why = Histories.whyStopped(model.name(), database, position.toString());
        } catch (SqlFailure noTables) {
            why = "";
        }
        return why.isEmpty() ? "; troupe projection status says why" : why;
    }

    /** Undoes the form in which a position of a version above 1 is stored, which no node would accept. */
    private static String unfenced(String stored) {
        if (!stored.startsWith("f1.") || !stored.contains("-")) {
            return stored;
        }
        String parts = stored.replace("f1.0-000000", "f1.").replace("-000000", "").substring(3);
        return parts.isEmpty() ? "" : "f2." + parts;
    }

    /** Leaves a row that a worker with this definition acts on, even if that is the first to use the database. */
    public static void askForRebuild(ProjectionModel model) {
        Projection options = model.options();
        String name = model.name();
        Arguments.check(
                options.reset().length + options.tables().length > 0,
                "projection %s: a rebuild needs `reset`, which undoes `setup`, or the `tables` that migrations made",
                name);
        JsonNode claim = Json.parse(Json.bytes(model.describe().get("claim")));
        try (Database db = new Database(model.connect())) {
            if (!exists(db, "troupe_projections")) {
                db.transaction(() -> createBookkeeping(db));
            }
            JsonNode state = state(db, name);
            JsonNode newest = state.path(state.hasNonNull("next") ? "next" : "live");
            int version = newest.path("version").asInt();
            Arguments.check(
                    version <= options.version(),
                    "projection %s: the database has version %d, and this program has %d; see troupe projection status",
                    name, version, options.version());
            Arguments.check(
                    version < options.version() || !newest.has("types") || isSame(claim, newest),
                    "projection %s: in this database the name belongs to another one, of %s",
                    name, newest.path("source").asString());
            db.update(
                    "INSERT INTO troupe_projections VALUES (?, ?)"
                            + " ON CONFLICT (name) DO UPDATE SET state = excluded.state",
                    "rebuild:" + name, claim.toString());
        }
    }

    private static boolean isSame(JsonNode mine, JsonNode other) {
        boolean isRelated = (mine.get("tables").isEmpty() || other.path("tables").isEmpty())
                && List.of("", mine.get("source").asString()).contains(other.path("source").asString());
        for (JsonNode table : mine.get("tables")) {
            isRelated |= other.path("tables").toString().contains(table.toString());
        }
        return isRelated && mine.get("types").equals(other.get("types")) && mine.get("tag").equals(other.get("tag"));
    }

    private static int createBookkeeping(Database db) {
        if (!db.isSqlite()) {
            // Workers create the tables under the same lock.
            String key = ProjectionModel.hash(db.column("SELECT current_schema()").get(0) + "/");
            db.execute("SELECT pg_advisory_xact_lock(" + Long.parseLong(key, 16) + ")");
        }
        db.update("CREATE TABLE IF NOT EXISTS troupe_positions (name TEXT PRIMARY KEY, position TEXT NOT NULL)");
        return db.update("CREATE TABLE IF NOT EXISTS troupe_projections (name TEXT PRIMARY KEY, state TEXT NOT NULL)");
    }

    private static boolean exists(Database db, String table) {
        String query = db.isSqlite()
                ? "SELECT 1 FROM sqlite_master WHERE name = ?"
                : "SELECT 1 FROM pg_tables WHERE schemaname = current_schema() AND tablename = ?";
        return !db.query(query, table).isEmpty();
    }

    private static JsonNode state(Database db, String name) {
        return Json.parse(String.join("", db.column("SELECT state FROM troupe_projections WHERE name = ?", name))
                .getBytes(UTF_8));
    }
}
