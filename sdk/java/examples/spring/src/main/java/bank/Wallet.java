package bank;

import io.troupe.Aggregate;
import io.troupe.Command;
import io.troupe.Evolve;
import io.troupe.Refused;

/** An aggregate is not a bean. The starter finds it in the application's package. */
@Aggregate("wallet")
class Wallet {
    record Booked(long cents) {}

    long balance;

    @Command
    Booked book(long cents) {
        Refused.require(balance + cents >= 0, "insufficient funds");
        return new Booked(cents);
    }

    @Evolve
    void on(Booked event) {
        balance += event.cents();
    }
}
