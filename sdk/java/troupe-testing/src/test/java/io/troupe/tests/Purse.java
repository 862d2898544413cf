package io.troupe.tests;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Context;
import io.troupe.Decision;
import io.troupe.Default;
import io.troupe.Delete;
import io.troupe.Effect;
import io.troupe.Event;
import io.troupe.Evolve;
import io.troupe.Personal;
import io.troupe.Query;
import io.troupe.Refused;
import io.troupe.Reply;
import io.troupe.Timer;
import io.troupe.Upcast;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import tools.jackson.databind.node.ObjectNode;

@Aggregate("purse")
class Purse {
    @Event(version = 2, tags = "money")
    record Added(long cents, @Default("EUR") String currency) {
        @Upcast(from = 1)
        static ObjectNode fromEuros(ObjectNode old) {
            return old.put("cents", old.remove("euros").longValue() * 100);
        }
    }

    record Named(@Personal("purse") String name) {}

    record Asked(String what) {}

    record Noted(String text) {}

    record TooLittle(long balance) {}

    long cents;
    String name;
    final List<String> notes = new ArrayList<>();

    @Command
    Reply<Long> add(@Default("1") long amount) {
        Refused.require(cents + amount >= 0, "too little", new TooLittle(cents));
        return Reply.after(new Added(amount, "EUR"), () -> cents);
    }

    @Command(on = Command.Entities.NEW)
    Named register(String name) {
        return new Named(name);
    }

    @Command
    Asked ask(String what) {
        return new Asked(what);
    }

    @Command
    Noted note(Context context, String text) {
        return new Noted(text + context.metadata().getOrDefault("user", ""));
    }

    @Command
    Noted draw(Context context) {
        return new Noted(context.uuid().toString());
    }

    @Command
    Noted sign(Context context) {
        return new Noted(new String(context.commandId(), StandardCharsets.UTF_8));
    }

    @Command
    Timer remind(Duration delay) {
        return Timer.after("reminder", delay, PurseCommands.note("due"));
    }

    @Command
    Effect mail(String url) {
        return Effect.post(url).json(Map.of("cents", cents)).outcome(PurseCommands.mailedOutcome("mail"));
    }

    @Command
    Noted mailed(String what, boolean ok, String body) {
        return new Noted(what + " " + ok + " " + body);
    }

    @Command(on = Command.Entities.EXISTING)
    Delete close() {
        return Delete.ENTITY;
    }

    @Command
    Decision cheat() {
        on(new Added(1000, "EUR"));
        return Decision.of();
    }

    @Query
    long total() {
        return cents;
    }

    @Evolve
    void on(Added event) {
        cents += event.cents();
    }

    @Evolve
    void on(Named event) {
        name = event.name();
    }

    @Evolve
    void on(Noted event) {
        notes.add(event.text());
    }

    @Evolve
    void on(Asked event) {}
}
