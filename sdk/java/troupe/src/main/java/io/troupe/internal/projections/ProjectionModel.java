package io.troupe.internal.projections;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.internal.Reflection;
import io.troupe.internal.model.ConsumerModel;
import java.lang.reflect.Method;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.sql.Connection;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.function.BiConsumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A projection's methods and options, and the way to its database. */
public record ProjectionModel(
        ConsumerModel consumer,
        Projection options,
        String source,
        Callable<Connection> connect,
        BiConsumer<Sql, Runnable> around) {
    private static final Logger LOG = LoggerFactory.getLogger(ProjectionModel.class);
    private static final Pattern CREATED = Pattern.compile(
            "(?i)\\bCREATE\\s+(?:\\w+\\s+)?TABLE\\s+(?:IF\\s+NOT\\s+EXISTS\\s+)?(?:\\S+?\\.)?[\"`\\[]?(\\w+)");
    private static final Pattern DROP = Pattern.compile(
            "(?i)\\bDROP\\s+(TABLE|VIEW|INDEX|TRIGGER|TYPE|SEQUENCE|FUNCTION)\\s+(?!\\s|IF\\b|CONCURRENTLY\\b)");
    private static final Pattern GATEWAY = Pattern.compile(
            "(javax?\\.sql|jakarta\\.persistence|org\\.(jooq|jdbi|springframework\\.jdbc))\\.(.*\\.)?"
                    + "(DataSource|Connection|EntityManager(Factory)?|DSLContext|Jdbi|\\w*Jdbc(Operations|Client))");

    /** Makes the model of a projection that no framework lends its connection to. */
    public static ProjectionModel of(Object target, Callable<Connection> connect) {
        gateways(target.getClass(), 2).findFirst().ifPresent(path -> LOG.warn(
                "{}.{} reaches a database outside the projection's transaction, so a write through it is repeated"
                        + " on each retry; write through the Sql parameter or its connection()",
                ConsumerModel.classOf(target).getSimpleName(), path));
        return of(target, connect, (db, method) -> method.run());
    }

    public static ProjectionModel of(Object target, Callable<Connection> connect, BiConsumer<Sql, Runnable> around) {
        Projection options = ConsumerModel.options(target, Projection.class);
        return new ProjectionModel(
                new ConsumerModel(target, options.value(), options.version(), Sql.class),
                options,
                ConsumerModel.classOf(target).getSimpleName(),
                connect,
                around);
    }

    /** Returns the paths of the fields, to a depth, whose declared types give access to a database. */
    private static Stream<String> gateways(Class<?> type, int depth) {
        if (type == null || depth == 0 || Reflection.isPlatform(type)) {
            return Stream.empty();
        }
        try {
            Stream<String> own = Stream.of(type.getDeclaredFields()).filter(field -> !field.isSynthetic())
                    .flatMap(field -> isGateway(field.getType())
                            ? Stream.of(field.getName())
                            : gateways(field.getType(), depth - 1).map(path -> field.getName() + "." + path));
            return Stream.concat(own, gateways(type.getSuperclass(), depth));
        } catch (LinkageError lacksOptionalDependency) {
            return Stream.empty();
        }
    }

    private static boolean isGateway(Class<?> type) {
        return type != null && (GATEWAY.matcher(type.getName()).matches() || isGateway(type.getSuperclass())
                || Stream.of(type.getInterfaces()).anyMatch(ProjectionModel::isGateway));
    }

    void apply(Method handler, Object event, Sql db) {
        around.accept(db, () -> consumer.invoke(handler, event, db));
    }

    public String name() {
        return consumer.name();
    }

    /** Returns the setup or the reset. A table that is new in this version is not there to be dropped. */
    List<String> own(String which) {
        return which.equals("setup")
                ? List.of(options.setup())
                : Stream.of(options.reset())
                        .map(sql -> DROP.matcher(sql).replaceAll("$0IF EXISTS "))
                        .toList();
    }

    /** Returns the member "projection" of a task (docs/projection-protocol.md). */
    Map<String, Object> describe() {
        String setup = String.join(" ", options.setup());
        Set<String> tables = new TreeSet<>();
        Stream.concat(CREATED.matcher(setup).results().map(found -> found.group(1)), Stream.of(options.tables()))
                .forEach(table -> tables.add(table.toLowerCase(Locale.ROOT)));
        Map<String, Object> claim = new HashMap<>(Map.of("version", options.version(), "tag", consumer.tag()));
        claim.putAll(Map.of("types", Set.copyOf(consumer.decoder().types()), "source", source, "tables", tables));
        claim.put(
                "shape",
                hash((setup + " " + String.join(" ", options.tables())).strip().replaceAll("\\s+", " ")));
        Map<String, Object> all = new HashMap<>(Map.of("name", name(), "consumer", name(), "claim", claim));
        all.putAll(Map.of("hasSetup", options.setup().length > 0, "hasReset", options.reset().length > 0));
        all.putAll(Map.of("tables", List.of(options.tables()), "words", List.of("`setup`", "`reset`", "`tables`")));
        return all;
    }

    static String hash(String text) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8)), 0, 6);
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }
}
