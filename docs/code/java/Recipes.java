// The examples of saga-recipes.md.
package recipes;

import static io.troupe.Refused.require;

import io.troupe.*;
import io.troupe.testing.*;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

record Ordered(String path) {}

@Aggregate("report")
class Report {
    @Command(on = Command.Entities.NEW) Ordered order(String path) { return new Ordered(path); }

    @Evolve void on(Ordered event) {}
}

@ProcessManager("fetching")
@Follows(Report.class)
class Fetching {
    @On String ordered(Stored<Ordered> event, Saga saga) {
        var options = new StepOptions().backoff(Duration.ofMinutes(1), Duration.ofMinutes(1))
                .timeout(Duration.ofDays(1));
        return saga.step("fetch", String.class, options, step -> Files.readString(Path.of(event.data().path())));
    }
}

record Recorded() {}

@Aggregate("video")
class Video {
    @Command(on = Command.Entities.NEW) Recorded add() { return new Recorded(); }

    @Evolve void on(Recorded event) {}
}

interface Studio {
    String render(String video) throws InterruptedException;

    void removeScratchFiles(String video);
}

@ProcessManager("rendering")
@Follows(Video.class)
record Rendering(Studio studio) {
    @On String recorded(Stored<Recorded> event, Saga saga) {
        try {
            return saga.step("render", String.class, step -> studio.render(event.id()));
        } catch (RunException.Cancelled e) { // The cancellation also interrupts the step's thread.
            saga.step("clean-up", step -> studio.removeScratchFiles(event.id()));
            throw e;
        }
    }
}

record Submitted(List<String> texts) {}
record Started(String text) {}
record Counted(int words) {}

@Aggregate("batch")
class Batch {
    @Command(on = Command.Entities.NEW) Submitted submit(List<String> texts) { return new Submitted(texts); }

    @Evolve void on(Submitted event) {}
}

@Aggregate("item")
class Item {
    @Command(on = Command.Entities.NEW) Started start(String text) { return new Started(text); }
    @Command Counted finish(int words) { return new Counted(words); }

    @Evolve void on(Started event) {}
    @Evolve void on(Counted event) {}
}

interface Counter { int countWords(String text) throws InterruptedException; }

@ProcessManager("child")
@Follows(Item.class)
record Child(Counter counter) {
    @On void started(Stored<Started> event, Saga saga) {
        int words = saga.step("count", Integer.class, step -> counter.countWords(event.data().text()));
        saga.send(event.id(), ItemCommands.finish(words));
    }
}

@ProcessManager("parent")
@Follows(Batch.class)
class Parent {
    @On int submitted(Stored<Submitted> event, Saga saga) {
        var texts = event.data().texts().listIterator(); // The branches take turns, so they may share it.
        var lanes = new ArrayList<Pending<Integer>>();
        for (int lane = 0; lane < 3; lane++) {
            lanes.add(saga.startBranch(() -> {
                int words = 0;
                while (texts.hasNext()) {
                    String id = event.id() + "-" + texts.nextIndex();
                    saga.send(id, ItemCommands.start(texts.next()));
                    words += saga.waitFor(Item.class, id, Counted.class).data().words();
                }
                return words;
            }));
        }
        return lanes.stream().mapToInt(Pending::get).sum();
    }
}

record Uploaded(String tenant, String name) {}

@Aggregate("upload")
class Upload {
    @Command(on = Command.Entities.NEW) Uploaded add(String tenant, String name) { return new Uploaded(tenant, name); }

    @Evolve void on(Uploaded event) {}
}

interface Converter { String convert(String name) throws InterruptedException; }

@ProcessManager("converting")
@Follows(Upload.class)
record Converting(Converter converter) {
    @On String uploaded(Stored<Uploaded> event, Saga saga) {
        // For each tenant, two attempts run at once, and they start at least 50 ms apart.
        var limit = new StepOptions.Limit("converter", event.data().tenant(), 2, Duration.ofMillis(50));
        var options = new StepOptions().limit(limit).tries(3);
        return saga.step("convert", String.class, options, step -> converter.convert(event.data().name()));
    }
}

record Asked(String question) {}
record Answered(String text) {}

@Aggregate("chat")
class Chat {
    @Command Asked ask(String question) { return new Asked(question); }
    @Command Answered answer(String text) { return new Answered(text); }

    @Evolve void on(Asked event) {}
    @Evolve void on(Answered event) {}
}

record Turn(String text, List<String> searches) {}

interface Model { Turn ask(List<String> messages) throws IOException; }

interface Tool { String search(String word) throws IOException; }

@ProcessManager("agent")
@Follows(Chat.class)
record Agent(Model model, Tool tool) {
    @On void asked(Stored<Asked> event, Saga saga) {
        String text;
        try {
            text = answer(event.data().question(), saga);
        } catch (RunException.StepFailed e) {
            text = "I cannot answer now";
        }
        saga.send(event.id(), ChatCommands.answer(text));
    }

    private String answer(String question, Saga saga) {
        var messages = new ArrayList<>(List.of(question));
        var options = new StepOptions().timeout(Duration.ofMinutes(2)).tries(5);
        for (int round = 0; round < 20; round++) {
            var soFar = List.copyOf(messages);
            Turn turn = saga.step("model-" + round, Turn.class, options, step -> model.ask(soFar));
            if (turn.searches().isEmpty()) return turn.text();
            var searches = new ArrayList<Pending<String>>();
            for (String word : turn.searches()) {
                String name = "search-" + round + "-" + searches.size();
                searches.add(saga.startStep(name, String.class, options, step -> tool.search(word)));
            }
            for (var search : searches) messages.add(search.get());
        }
        return "I have found no answer";
    }
}

record Owned(String by) {}
record Requested(String name) {}
record Renamed(String to) {}

@Aggregate("handle")
class Handle {
    String owner = "";

    @Command Owned claim(String user) {
        require(owner.isEmpty() || owner.equals(user), "the name is taken");
        return new Owned(user);
    }

    @Command Owned release() { return new Owned(""); }

    @Evolve void on(Owned event) { owner = event.by(); }
}

@Aggregate("user")
class User {
    String name = "";

    @Command Requested requestName(String name) {
        require(name.matches("[a-z0-9]{1,30}"), "a name has 1 to 30 lower-case letters or digits");
        return new Requested(name);
    }

    @Command Reply<String> rename(String to) { return Reply.of(name, new Renamed(to)); }

    @Evolve void on(Requested event) {}
    @Evolve void on(Renamed event) { name = event.to(); }
}

@ProcessManager("naming")
@Follows(User.class)
class Naming {
    @On void requested(Stored<Requested> event, Saga saga) {
        String name = event.data().name();
        try {
            saga.send(name, HandleCommands.claim(event.id()));
        } catch (Refused taken) {
            return;
        }
        String old = saga.send(event.id(), UserCommands.rename(name)).reply();
        if (!old.isEmpty() && !old.equals(name)) saga.send(old, HandleCommands.release());
    }
}

/** Stands in for a slow service: its calls block until the test lets them end. */
class Gate {
    private final Semaphore entered = new Semaphore(0);
    private final CountDownLatch opened = new CountDownLatch(1);

    <T> T pass(T result) throws InterruptedException {
        entered.release();
        opened.await();
        return result;
    }

    /** Asserts that so many calls arrive, and no further one for a while. */
    void expectCalls(int count) throws InterruptedException {
        assert entered.tryAcquire(count, 60, TimeUnit.SECONDS) : "fewer than " + count + " calls";
        assert !entered.tryAcquire(300, TimeUnit.MILLISECONDS) : "more than " + count + " calls";
    }

    void open() { opened.countDown(); }
}

class StuckStudio implements Studio {
    final Gate gate = new Gate();
    final CountDownLatch interrupted = new CountDownLatch(1);
    volatile String cleaned = "";

    @Override public String render(String video) throws InterruptedException {
        try {
            return gate.pass(video);
        } finally {
            interrupted.countDown();
        }
    }

    @Override public void removeScratchFiles(String video) { cleaned = video; }
}

public class Recipes {
    public static void main(String[] args) throws Exception {
        var studio = new StuckStudio();
        var counting = new Gate();
        var converting = new Gate();
        try (TestNode node = TestNode.start(Report.class, Video.class, Batch.class, Item.class, Upload.class,
                Handle.class, User.class, new Fetching(), new Rendering(studio), new Parent(), new Naming(),
                new Child(text -> counting.pass(text.split(" ").length)),
                new Converting(name -> converting.pass(name + ".pdf")))) {
            cleansUpAfterACancellation(node.client(), studio);
            runsThreeChildrenAtATime(node.client(), counting);
            limitsEachTenant(node.client(), converting);
            releasesTheOldName(node.client());
            pollsEachMinute(node);
        }
        theAgentUsesItsToolOrGivesUp();
    }

    static void pollsEachMinute(TestNode node) throws IOException {
        Path file = Files.createTempDirectory(Path.of(""), "reports").resolve("r1").toAbsolutePath();
        RunHandle run = node.client().runOf(Fetching.class, node.client().send("r1", ReportCommands.order("" + file)));
        node.advance(Duration.ofSeconds(150));
        int attempts = run.status().operations().get(0).attempts();
        assert 3 <= attempts && attempts <= 5 : run.status();
        Files.writeString(file, "ready");
        node.advance(Duration.ofMinutes(2));
        assert run.result(String.class).equals("ready");
    }

    static void cleansUpAfterACancellation(Client client, StuckStudio studio) throws InterruptedException {
        RunHandle run = client.runOf(Rendering.class, client.send("v1", VideoCommands.add()));
        studio.gate.expectCalls(1);
        run.cancel();
        try {
            run.await();
            assert false : "the run is done";
        } catch (RunException e) {
            assert run.status().state().equals("cancelled") : run.status();
        }
        assert studio.cleaned.equals("v1") && studio.interrupted.await(60, TimeUnit.SECONDS);
    }

    static void runsThreeChildrenAtATime(Client client, Gate gate) throws InterruptedException {
        var texts = List.of("a", "a b", "a b c", "a b c d", "a b c d e");
        RunHandle run = client.runOf(Parent.class, client.send("b1", BatchCommands.submit(texts)));
        gate.expectCalls(3);
        gate.open();
        assert run.result(Integer.class) == 15;
    }

    static void limitsEachTenant(Client client, Gate gate) throws InterruptedException {
        List<RunHandle> runs = Stream.of("a1", "a2", "a3", "b1")
                .map(id -> client.runOf(Converting.class, client.send(id, UploadCommands.add(id.substring(0, 1), id))))
                .toList();
        gate.expectCalls(3); // Two are of the tenant a, and one is of b.
        gate.open();
        var results = runs.stream().map(run -> run.result(String.class)).toList();
        assert results.equals(List.of("a1.pdf", "a2.pdf", "a3.pdf", "b1.pdf")) : results;
    }

    static void releasesTheOldName(Client client) {
        assert request(client, "u1", "ann").equals("ann");
        assert request(client, "u1", "ann").equals("ann");
        assert request(client, "u2", "ann").isEmpty();
        assert request(client, "u1", "anna").equals("anna");
        assert request(client, "u2", "ann").equals("ann");
    }

    /** Requests a name, and returns the user's name once the run has ended. */
    static String request(Client client, String user, String name) {
        client.runOf(Naming.class, client.send(user, UserCommands.requestName(name))).await();
        return client.state(User.class, user).name;
    }

    static void theAgentUsesItsToolOrGivesUp() {
        Model model = messages -> messages.size() == 1
                ? new Turn("", List.of(messages.get(0).split(" ")))
                : new Turn(String.join(", ", messages), List.of());
        answers(new Agent(model, word -> word + "!"), "red tea, red!, tea!");
        answers(new Agent(model, word -> { throw new IOException("down"); }), "I cannot answer now");
        answers(new Agent(messages -> new Turn("", List.of("more")), word -> word), "I have found no answer");
    }

    static void answers(Agent agent, String text) {
        new SagaFixture(agent).when(Chat.class, "c1", new Asked("red tea"))
                .thenSent(ChatCommands.answer(text).to("c1"));
    }
}
