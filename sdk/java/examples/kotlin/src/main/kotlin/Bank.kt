package bank

import io.troupe.Aggregate
import io.troupe.Command
import io.troupe.Default
import io.troupe.Evolve
import io.troupe.Follows
import io.troupe.JdbcProjection
import io.troupe.On
import io.troupe.Personal
import io.troupe.ProcessManager
import io.troupe.Projection
import io.troupe.Query
import io.troupe.Refused
import io.troupe.Saga
import io.troupe.Sql
import io.troupe.Stored
import io.troupe.Worker

sealed interface WalletEvent

data class Booked(val cents: Long, @Personal("wallet") @Default("null") val note: String? = null) : WalletEvent

data object Closed : WalletEvent

data class TooLittle(val balance: Long)

@Aggregate("wallet")
class Wallet {
    var balance = 0L
    var isClosed = false
    var recent = listOf<Booked>()

    @Command
    fun book(cents: Long, @Default("null") note: String?): Booked {
        Refused.require(!isClosed, "closed")
        Refused.require(balance + cents >= 0, "insufficient funds", TooLittle(balance))
        return Booked(cents, note)
    }

    @Command
    fun close(): List<WalletEvent> = if (isClosed) listOf() else listOf(Booked(-balance), Closed)

    @Query
    fun notes(): List<String?> = recent.map { it.note }

    @Evolve
    fun on(event: WalletEvent) {
        when (event) {
            is Booked -> {
                balance += event.cents
                recent = (recent + event).takeLast(3)
            }
            Closed -> isClosed = true
        }
    }
}

@ProcessManager("farewell")
@Follows(Wallet::class)
class Farewell {
    @On
    fun closed(event: Stored<Closed>, saga: Saga) {
        saga.step("letter") { println("goodbye, ${event.id()}") }
        saga.send("charity", WalletCommands.book(100))
    }
}

@Follows(Wallet::class)
@Projection(
    "ledger",
    version = 1,
    setup = ["CREATE TABLE booking (wallet TEXT, seq BIGINT, cents BIGINT)"],
    reset = ["DROP TABLE booking"],
)
class Ledger {
    @On
    fun booked(event: Stored<Booked>, db: Sql) {
        val cents = event.data().cents
        db.update("INSERT INTO booking VALUES (?, ?, ?)", event.id(), event.seq(), cents)
    }
}

fun main() = Worker.run(Wallet::class.java, Farewell(), JdbcProjection(Ledger(), System.getenv("JDBC_URL")))
