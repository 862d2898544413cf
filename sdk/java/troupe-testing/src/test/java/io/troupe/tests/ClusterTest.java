package io.troupe.tests;

import static io.troupe.tests.Support.PATIENCE;
import static io.troupe.tests.Support.fails;
import static io.troupe.tests.Support.logged;
import static io.troupe.tests.Support.troupe;
import static io.troupe.tests.Support.until;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.Client;
import io.troupe.Code;
import io.troupe.Feed;
import io.troupe.Worker;
import io.troupe.internal.json.Json;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Cluster;
import io.troupe.internal.wire.Endpoint;
import java.io.File;
import java.io.IOException;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

class ClusterTest {
    private final List<Process> nodes = new ArrayList<>();

    @TempDir
    Path directory;

    @AfterEach
    void stopNodes() {
        nodes.forEach(node -> node.destroyForcibly().onExit().join());
    }

    /** Starts a node on free ports, and returns its URL. */
    private String start(String scheme, String... options) throws IOException {
        ProcessBuilder builder =
                new ProcessBuilder(System.getenv().getOrDefault("TROUPED", "trouped"), "--data", data(nodes.size()));
        builder.command()
                .addAll(List.of(
                        ("--examples no --shards 6 --http none --rpc " + scheme + "://127.0.0.1:0").split(" ")));
        builder.command().addAll(List.of(options));
        Process node =
                builder.redirectError(new File(data(nodes.size()) + ".log")).start();
        nodes.add(node);
        String ready = node.inputReader()
                .lines()
                .filter(line -> line.startsWith("ready"))
                .findFirst()
                .orElse(null);
        assertNotNull(ready, Files.readString(Path.of(data(nodes.size() - 1) + ".log")));
        return ready.replaceFirst(".* (\\S*tcp://[\\d.:]+).*", "$1");
    }

    private String data(int node) {
        return directory.resolve("n" + node).toString();
    }

    @Test
    void commandsTakeEffectOnceThroughRoutingAndAKill() throws IOException {
        String first = start("tcp");
        String urls = String.join(",", first, start("tcp", "--join", first), start("tcp", "--join", first));
        until("each node is a voter of all groups, and leads some", () -> {
            JsonNode status = Json.parse(troupe(first, "cluster", "status", "--json")
                    .lines()
                    .findFirst()
                    .orElseThrow()
                    .getBytes(UTF_8));
            return Collections.frequency(status.findValuesAsString("voter"), "true") == 21
                    && !status.findValuesAsString("leaders").contains("0");
        });
        try (Worker worker = Worker.builder(Purse.class).nodes(first).start().awaitReady(PATIENCE);
                Client client = Client.builder().nodes(urls).timeout(PATIENCE).build();
                Cluster raw = new Cluster(new Endpoint(first, "", ""))) {
            until(
                    "no call is forwarded",
                    () -> IntStream.range(0, 40)
                                    .mapToObj(i -> raw.call(
                                                    new Call(
                                                                    Call.Kind.COMMAND,
                                                                    "purse",
                                                                    "r".repeat(i + 1),
                                                                    "Add",
                                                                    Buffer.EMPTY)
                                                            .json()
                                                            .routed(),
                                                    60_000)
                                            .checked())
                                    .filter(answer -> answer.fields().has(14))
                                    .count()
                            == 0);
            var results = IntStream.range(0, 4000)
                    .mapToObj(i -> client.sendAsync("p" + i % 40, PurseCommands.add()))
                    .toList();
            results.get(200).join();
            nodes.get(0).destroyForcibly();
            results.forEach(CompletableFuture::join);
            for (int i = 0; i < 40; i++) {
                assertEquals(100, client.query("p" + i, PurseCommands.total()));
            }
            assertTrue(worker.isReady());
        }
    }

    @Test
    void aFeedWarnsIfItsNodeHasNoLeader() throws IOException {
        String first = start("tcp");
        start("tcp", "--join", first);
        until("both nodes are voters of all groups", () -> Collections.frequency(
                Json.parse(troupe(first, "cluster", "status", "--json").getBytes(UTF_8)).findValuesAsString("voter"),
                "true") == 14);
        try (Client client = Client.builder().nodes(first).timeout(PATIENCE).build()) {
            Feed feed = client.feed();
            until("the feed is whole", () -> !feed.next(Duration.ZERO).more() && !feed.isStale());
            nodes.get(1).destroyForcibly();
            until("the feed is stale", () -> feed.stream().toList().isEmpty() && feed.isStale());
            assertFalse(logged("the end of the feed may be out of date").isEmpty());
        }
    }

    @Test
    void aClientKeepsNoThreadForANodeThatIsGoneAndDialsItAgainOnDemand() throws IOException {
        String url = "ipc://" + directory.resolve("node.sock");
        start("tcp", "--rpc", url);
        try (Cluster cluster = new Cluster(new Endpoint(url, "", ""))) {
            Supplier<Code> status = () -> cluster.call(
                            new Call(Call.Kind.CLUSTER, "", "", "status", Buffer.EMPTY).json(), PATIENCE.toMillis())
                    .code();
            assertEquals(Code.OK, status.get());
            List<Thread> writers = Thread.getAllStackTraces().keySet().stream()
                    .filter(thread -> thread.getName().equals("troupe-send " + url))
                    .toList();
            assertFalse(writers.isEmpty());
            stopNodes();
            until("the writer has ended", () -> writers.stream().noneMatch(Thread::isAlive));
            start("tcp", "--rpc", url);
            assertEquals(Code.OK, status.get());
        }
    }

    @Test
    void tlsNeedsTheRightAuthorityAndToken() throws Exception {
        String url = start("tls+tcp", "--tls", "auto");
        String pem = data(0) + "/tls/ca.pem";
        String token = addToken("test");
        byte[] der =
                Base64.getMimeDecoder().decode(Files.readString(Path.of(pem)).replaceAll("-----.*", ""));
        String fingerprint = "sha256:"
                + HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(der));
        try (Worker worker = Worker.builder(Purse.class)
                .nodes(url)
                .ca(pem)
                .token(token)
                .start()
                .awaitReady(PATIENCE)) {
            assertEquals(1, add(url, fingerprint, token));
            assertTrue(worker.isReady());
            fails(Code.UNAUTHENTICATED, () -> add(url, pem, "troupe_" + "0".repeat(48)));
            fails("not trusted", () -> add(url, "sha256:" + "0".repeat(64), token));
            fails("not trusted", () -> add(url, "", token));
        }
        fails("unencrypted", () -> new Endpoint("tcp://node.invalid:7470", token, ""));
    }

    /** Is a worker in a process of its own, which has its own environment and lacks the optional libraries. */
    static class Child {
        public static void main(String[] args) {
            Worker.run(Purse.class, new Errands());
        }
    }

    @Test
    void aWorkerSendsHeartbeatsAndFollowsItsTokenFile() throws IOException {
        String url = start("tls+tcp", "--tls", "auto");
        String pem = data(0) + "/tls/ca.pem";
        Path file = Files.writeString(directory.resolve("token"), addToken("old"));
        String token = addToken("new");
        String jars = System.getProperty("java.class.path").replaceAll(":[^:]*opentelemetry[^:]*", "");
        ProcessBuilder child = new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
                "-XX:TieredStopAtLevel=1", "-cp", jars, Child.class.getName());
        try (DatagramSocket supervisor = new DatagramSocket(new InetSocketAddress("127.0.0.1", 0));
                Client client = Client.builder().nodes(url).ca(pem).token(token).build()) {
            child.environment().putAll(Map.of("TROUPE_URL", url, "TROUPE_CA", pem, "TROUPE_TOKEN", "",
                    "TROUPE_TOKEN_FILE", file.toString(), "TROUPE_HEARTBEAT", supervisor.getLocalPort() + ":key"));
            nodes.add(child.redirectError(ProcessBuilder.Redirect.INHERIT).start());
            supervisor.setSoTimeout((int) PATIENCE.toMillis());
            DatagramPacket beat = new DatagramPacket(new byte[64], 64);
            String said;
            do {
                supervisor.receive(beat);
                said = new String(beat.getData(), 0, beat.getLength(), UTF_8);
            } while (said.equals("key live") && !Thread.interrupted());
            assertEquals("key ready", said);
            String old = Files.readString(file);
            Files.writeString(file, token + "\n");
            troupe("ipc://" + data(0) + "/local.sock", "token", "revoke", "old");
            fails(Code.UNAUTHENTICATED, () -> add(url, pem, old));
            var sent = client.send("a", PurseCommands.ask("decline"));
            assertEquals("declined 4", client.runOf(Errands.class, sent).result(String.class));
        }
    }

    private String addToken(String name) {
        return Pattern.compile("troupe_[0-9a-f]{48}")
                .matcher(troupe("ipc://" + data(0) + "/local.sock", "token", "add", name, "--preset", "admin"))
                .results()
                .findFirst()
                .orElseThrow()
                .group();
    }

    private static long add(String url, String ca, String token) {
        try (Client client = Client.builder().nodes(url).ca(ca).token(token).build()) {
            return client.send("a", PurseCommands.add()).reply();
        }
    }
}
