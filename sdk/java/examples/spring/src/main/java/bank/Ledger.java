package bank;

import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.Stored;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

/** Writes with JPA and with JdbcTemplate. Both commit with the position, so each event counts once. */
@Component
@Follows(Wallet.class)
@Projection(
        value = "ledger",
        version = 1,
        setup = {
            "CREATE TABLE balance (wallet TEXT PRIMARY KEY, cents BIGINT)",
            "CREATE TABLE booking (wallet TEXT, seq BIGINT, cents BIGINT)"
        },
        reset = {"DROP TABLE balance", "DROP TABLE booking"})
record Ledger(Balances balances, JdbcTemplate jdbc) {
    @On
    void booked(Stored<Wallet.Booked> event, Sql db) {
        long cents = event.data().cents();
        balances.findById(event.id()).orElseGet(() -> balances.save(new Balance(event.id()))).cents += cents;
        jdbc.update("INSERT INTO booking VALUES (?, ?, ?)", event.id(), event.seq(), cents);
    }
}
