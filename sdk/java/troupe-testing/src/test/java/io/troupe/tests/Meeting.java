package io.troupe.tests;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Evolve;
import io.troupe.Inline;
import io.troupe.Personal;
import java.util.List;
import java.util.Map;

/** An aggregate whose personal fields share their paths with other values. */
@Aggregate("meeting")
class Meeting {
    sealed interface Party {}

    record Guest(@Personal(value = "guest", by = "../who") String name) implements Party {}

    record Clerk(@Personal(value = "clerk", by = "$.who", standIn = "\"gone\"") String name) implements Party {}

    record Shop(String name) implements Party {}

    record Buyer(@Personal(value = "guest", by = "$.who") String name) {}

    record Seller(String name) {}

    @Inline
    record Deal(Seller seller, Buyer buyer) {}

    record Table(String who, Map<String, List<Party>> seats) {}

    record Held(String who, Table table, Deal deal) {}

    @Command
    Held hold() {
        List<Party> parties = List.of(new Shop("Cups"), new Guest("Ann"), new Clerk("Bob"));
        return new Held("1", new Table("2", Map.of("a", parties)), new Deal(new Seller("Hats"), new Buyer("Cy")));
    }

    @Evolve
    void on(Held event) {}
}
