package io.troupe.tests;

import static io.troupe.tests.Support.contains;
import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.troupe;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpServer;
import io.troupe.Client;
import io.troupe.Code;
import io.troupe.CommandCall;
import io.troupe.Deleted;
import io.troupe.Feed;
import io.troupe.Mapper;
import io.troupe.Part;
import io.troupe.Position;
import io.troupe.ReadOptions;
import io.troupe.Refused;
import io.troupe.Schedules;
import io.troupe.SendOptions;
import io.troupe.Sent;
import io.troupe.Stored;
import io.troupe.TroupeException;
import io.troupe.Unique;
import io.troupe.testing.TestNode;
import io.troupe.testing.TroupeExtension;
import io.troupe.tests.Purse.Noted;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import tools.jackson.databind.JsonNode;

class ClientTest {
    static final Unique NAMES = new Unique("username", Purse.class);

    @RegisterExtension
    static final TroupeExtension TROUPE =
            new TroupeExtension(Purse.class, Meeting.class, NAMES, new Mapper("payments", message -> PurseCommands.add(
                            message.get("n").longValue())
                    .to("p")));

    private final Client client = TROUPE.client();
    private final String id = UUID.randomUUID().toString();

    @Test
    void aCommandIdTakesEffectOnce() {
        SendOptions once = new SendOptions().commandId("one");
        assertFalse(client.send(id, PurseCommands.add(5), once).repeated());
        assertTrue(client.send(id, PurseCommands.add(5), once).repeated());
        assertEquals(5, client.query(id, PurseCommands.total()));
    }

    @Test
    void aCommandAndItsCallerSeeTheSameId() {
        List<String> ids = List.of(
                client.send(id, PurseCommands.sign()).commandId(),
                client.sendAsync(id, PurseCommands.sign()).join().commandId(),
                client.together(PurseCommands.sign().to(id), PurseCommands.add().to("other-" + id)).get(0).commandId());
        assertEquals(ids, client.state(Purse.class, id).notes);
        assertEquals(3, Set.copyOf(ids).size());
    }

    @Test
    void failuresHaveTheirCodes() {
        fails(Code.NOT_FOUND, () -> client.query(id, PurseCommands.total()));
        client.send(id, PurseCommands.add(5), new SendOptions().expected(0));
        assertEquals(
                1,
                fails(Code.CONFLICT, () -> client.send(id, PurseCommands.add(), new SendOptions().expected(0)))
                        .seq());
        assertEquals(
                Optional.of(new Purse.TooLittle(5)),
                assertThrows(Refused.class, () -> client.send(id, PurseCommands.add(-6)))
                        .as(Purse.TooLittle.class));
        fails(Code.BAD_REQUEST, () -> client.send(id, CommandCall.json("purse", "Remind", Map.of("delay", "P1M"))));
        fails(Code.TOO_LARGE, () -> client.send(id, PurseCommands.note("x".repeat(2 << 20))));
    }

    @Test
    void aCommandThatChangesTheStateLeavesNoTrace() {
        client.send(id, PurseCommands.add());
        fails(Code.INTERNAL, () -> client.send(id, PurseCommands.cheat()));
        assertEquals(1, client.query(id, PurseCommands.total()));
    }

    @Test
    void concurrentCallsKeepTheirOrderAndTheirReplies() {
        for (int round = 0; round < 3; round++) {
            var results = Stream.generate(() -> client.sendAsync(id, PurseCommands.add()))
                    .limit(900)
                    .toList();
            for (int i = 0; i < 900; i++) {
                assertEquals(round * 900 + i + 1, results.get(i).join().reply());
            }
        }
        List<Long> seqs = Stream.iterate(1L, seq -> seq + 1).limit(2700).toList();
        assertEquals(
                seqs, client.events(Purse.class, id).stream().map(Stored::seq).toList());
        assertEquals(
                seqs,
                client.events("purse", id)
                        .backwards()
                        .map(event -> 2701 - event.seq())
                        .toList());
        assertEquals(7, client.state(Purse.class, id, 7).cents);
    }

    @Test
    void aCallbackMayBlockOnTheClient() {
        assertEquals(
                2,
                client.sendAsync(id, PurseCommands.add())
                        .thenApply(first -> client.send(id, PurseCommands.add()))
                        .join()
                        .reply());
    }

    @Test
    void aFeedOfOneEntityTellsItsCommand() {
        client.together(
                List.of(PurseCommands.add(1).to(id), PurseCommands.add(1).to(id + "-payee")),
                new SendOptions().commandId("pay-7"));
        client.send(id, PurseCommands.add(1), new SendOptions().commandId("pay-8"));
        var events = client.feed(Purse.class).id(id).stream().toList();
        assertEquals(List.of(2, 0), events.stream().map(one -> one.togetherEvents()).toList());
        assertEquals("pay-8", new String(events.get(1).commandId(), StandardCharsets.UTF_8));
    }

    @Test
    void aFeedKeepsItsPositionIfItsEndCannotBeRead() {
        client.send(id, PurseCommands.add(3));
        Feed feed = client.feed(Purse.class).id(id).tag("x".repeat(1000));
        assertThrows(TroupeException.class, () -> feed.from("end"));
        assertEquals(1, feed.tag("money").stream().count());
    }

    @Test
    void aFeedFiltersAndResumes() {
        Feed feed = client.feed(Purse.class).tag("money").deletions().from("end");
        client.send(id, PurseCommands.note("untagged"));
        Sent<Long> sent = client.send(id, PurseCommands.add(3));
        Feed.Page page = feed.next(Duration.ofSeconds(30));
        assertEquals(
                List.of(sent.position()),
                page.events().stream().map(Stored::position).toList());
        assertEquals(List.of(id), client.entities(Purse.class, id).toList());
        client.send(id, PurseCommands.close());
        assertEquals(new Deleted(), feed.follow().findFirst().orElseThrow().data());
        assertEquals(
                1,
                client.feed("purse").deletions().from(page.position()).stream().count());
    }

    @Test
    void readsWaitForAPosition() {
        Position last = client.send(id, PurseCommands.add(5)).position();
        ReadOptions own = new ReadOptions().stale().after(last);
        assertEquals(5, client.state(Purse.class, id, own).cents);
        assertEquals(1, client.events(Purse.class, id).options(own).stream().count());
        fails("remove stale()", client.events(Purse.class, id).options(own)::follow);
        ReadOptions never = new ReadOptions().stale().after(new Position(last.shard(), 1L << 40))
                .timeout(Duration.ofMillis(200));
        fails(Code.TIMEOUT, () -> client.state(Purse.class, id, never));
        fails(Code.TIMEOUT, () -> client.state(Purse.class, id, 1, never));
        fails(Code.TIMEOUT, () -> client.state(Purse.class, id, Instant.now(), never));
        fails(Code.TIMEOUT, () -> client.state("purse", id, never));
        fails(Code.TIMEOUT, () -> client.events(Purse.class, id).options(never).stream().count());
    }

    @Test
    void queriesAndTransactionsHaveFutures() {
        fails("has no events", client.queryAsync(id, PurseCommands.total())::join);
        List<Part<?>> parts = List.of(PurseCommands.add(2).to(id), PurseCommands.add(3).to("other-" + id));
        var sent = client.togetherAsync(parts, new SendOptions().commandId("both")).join();
        assertEquals(List.of(3L, "both"), List.of(sent.get(1).reply(), sent.get(1).commandId()));
        fails("too little", client.togetherAsync(parts.get(0), PurseCommands.add(-9).to("other-" + id))::join);
        fails("Part.expecting", () -> client.togetherAsync(parts, new SendOptions().expected(1)));
        assertEquals(2, client.queryAsync(id, PurseCommands.total()).join());
    }

    @Test
    void aListOfEntitiesResumes() {
        Stream.of("a", "b", "c").forEach(end -> client.send(id + end, PurseCommands.add()));
        assertEquals(List.of(id + "b", id + "c"), client.entities(Purse.class, id, id + "a").toList());
    }

    @Test
    void aFeedSelectsShards() {
        int shard = client.send(id, PurseCommands.add()).position().shard();
        assertEquals(1, client.feed(Purse.class).id(id).shards(shard).stream().count());
        assertEquals(0, client.feed(Purse.class).id(id).shards(shard == 0 ? 1 : 0).stream().count());
    }

    @Test
    void aFeedResumesAtAnEventWithoutLosingOne() {
        Feed feed = client.feed(Purse.class).id(id);
        client.send(id, PurseCommands.add());
        feed.next(Duration.ZERO);
        client.send(id, PurseCommands.add());
        client.send(id, PurseCommands.add());
        assertEquals(
                List.of(2L, 0L),
                feed.next(Duration.ZERO).events().stream()
                        .map(event -> feed.from(event.resume()).stream().count())
                        .toList());
    }

    @Test
    void anEventTellsItsCauses() {
        Position cause = client.send("other-" + id, PurseCommands.add()).position();
        client.send(id, PurseCommands.add());
        client.send(id, PurseCommands.add(), new SendOptions().dependsOn(cause));
        assertEquals(
                List.of(List.of(), List.of(cause)),
                client.events(Purse.class, id).stream().map(Stored::dependsOn).toList());
    }

    @Test
    void aScheduleSendsItsMetadata() {
        try (TestNode node = TestNode.start(Purse.class)) {
            node.client().schedules()
                    .add("s", "every 24h", id, PurseCommands.note("by "), Schedules.Missed.ONCE, Map.of("user", "ann"));
            node.advance(Duration.ofDays(1));
            assertEquals(List.of("by ann"), node.client().state(Purse.class, id).notes);
        }
    }

    @Test
    void metadataReachesTheCommandAndItsEvent() {
        client.send(id, PurseCommands.note("by "), new SendOptions().metadata(Map.of("user", "ann")));
        Stored<Object> event =
                client.events(Purse.class, id).follow().findFirst().orElseThrow();
        assertEquals(List.of(new Noted("by ann"), Map.of("user", "ann")), List.of(event.data(), event.metadata()));
    }

    @Test
    void aUniqueValueIsClaimedWithItsOwnerOrNotAtAll() {
        assertEquals("78352bae17eb6789b087bccad1370630", NAMES.id(" Ａnn "));
        client.together(NAMES.claim("Ann", id), PurseCommands.register("Ann").to(id));
        Part<?> claim = NAMES.claim("ANN", "other");
        assertEquals(
                Optional.of(claim),
                fails(
                                Code.REFUSED,
                                () -> client.together(
                                        PurseCommands.register("ANN").to("other"), claim))
                        .failedPart());
        fails(Code.NOT_FOUND, () -> client.state("purse", "other"));
        client.together(NAMES.rename("ann", "Bea", id), new SendOptions());
        assertEquals(
                List.of("", id, ""),
                Stream.of("ann", "bea", "cy")
                        .map(name -> NAMES.owner(client, name).orElse(""))
                        .toList());
    }

    @Test
    void anErasureReplacesMarkedFields() {
        client.together(NAMES.claim("Eve", id), PurseCommands.register("Eve").to(id));
        contains("complete", troupe(TROUPE.node().url(), "erase", "purse/" + id, "--why", "test"));
        contains("erased-", client.state(Purse.class, id).name);
        assertEquals(Optional.empty(), NAMES.owner(client, "Eve"));
    }

    private String namesAfterErasing(String person) {
        troupe(TROUPE.node().url(), "erase", person, "--why", "test");
        return Pattern.compile("\"name\":\"(\\w+)")
                .matcher(troupe(TROUPE.node().url(), "events", "meeting/" + id))
                .results()
                .map(found -> found.group(1))
                .collect(Collectors.joining(" "));
    }

    @Test
    void anErasureReplacesOnlyTheMarkedMemberOfAUnionOrTuple() {
        client.send(id, MeetingCommands.hold());
        assertEquals("Cups Ann gone Hats Cy", namesAfterErasing("clerk/1"));
        assertEquals("Cups Ann gone Hats erased", namesAfterErasing("guest/1"));
        assertEquals("Cups erased gone Hats erased", namesAfterErasing("guest/2"));
    }

    @Test
    void timersAndSchedulesFireByTheNodesClock() {
        client.send(id, PurseCommands.remind(Duration.ofDays(2)));
        Schedules schedules = client.schedules();
        schedules.add("daily", "every 24h", id, PurseCommands.add(10));
        TROUPE.node().advance(Duration.ofDays(1));
        assertEquals(List.of(), client.state(Purse.class, id).notes);
        assertEquals(List.of(schedules.pause("daily")), schedules.list());
        TROUPE.node().advance(Duration.ofDays(1));
        assertEquals(List.of("due"), client.state(Purse.class, id).notes);
        assertEquals(10, client.query(id, PurseCommands.total()));
        schedules.remove("daily");
        assertEquals(List.of(), schedules.list());
    }

    @Test
    void aMapperReturnsAnAddressedCommand() {
        JsonNode reply = client.send("0", CommandCall.json("payments", "Map", Map.of("json", "{\"n\":4}")))
                .reply();
        assertEquals(
                "{\"entity\":\"purse/p\",\"command\":\"Add\",\"data\":{\"amount\":4}}",
                reply.get("json").asString());
    }

    @Test
    void effectsReportTheirOutcome() throws IOException {
        HttpServer echo = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        echo.createContext("/", exchange -> {
            byte[] body = exchange.getRequestBody().readAllBytes();
            exchange.sendResponseHeaders(200, body.length);
            exchange.getResponseBody().write(body);
            exchange.close();
        });
        echo.start();
        String host = "127.0.0.1:" + echo.getAddress().getPort();
        try (TestNode node = TestNode.startWith(List.of("--effects-allow", host), Purse.class, new Errands())) {
            node.client().send(id, PurseCommands.mail("http://" + host));
            node.client().send(id, PurseCommands.ask("http://" + host));
            assertEquals(
                    Set.of(new Noted("mail true {\"cents\":0}"), new Noted("saga true [1]")),
                    node.client()
                            .events(Purse.class, id)
                            .follow()
                            .map(Stored::data)
                            .filter(Noted.class::isInstance)
                            .limit(2)
                            .collect(Collectors.toSet()));
        } finally {
            echo.stop(0);
        }
    }

    @Test
    void aCallbackMayWaitForAnotherCommand() throws Exception {
        CompletableFuture<Void> all = new CompletableFuture<>();
        AtomicInteger left = new AtomicInteger(50);
        Thread caller = Thread.currentThread();
        for (int i = 0; i < 50; i++) {
            client.sendAsync("callbacks", PurseCommands.add()).thenRun(() -> {
                if (left.decrementAndGet() == 0) {
                    all.complete(null);
                } else if (Thread.currentThread() != caller) {
                    all.join();
                }
            });
        }
        all.get(Support.PATIENCE.toSeconds(), TimeUnit.SECONDS);
        assertEquals(50, client.state(Purse.class, "callbacks").cents);
    }
}
