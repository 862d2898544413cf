package bank

import io.troupe.CommandCall
import io.troupe.Union
import io.troupe.testing.AggregateFixture.given
import io.troupe.testing.TestNode
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test

class WalletTest {
    @Test
    fun `closing pays out the balance`() {
        given(Wallet::class.java, Booked(5), Booked(2, "gift")).`when`(WalletCommands.close()).then(Booked(-7), Closed)
    }

    @Test
    fun `a refusal tells the balance`() {
        given(Wallet::class.java, Booked(5)).`when`(WalletCommands.book(-6)).thenRefused(TooLittle(5))
    }

    @Test
    fun `a closed wallet leads to a donation`() {
        TestNode.start(Wallet::class.java, Farewell()).use { node ->
            val client = node.client()
            client.send("ann", WalletCommands.book(5, "gift"))
            client.runOf(Farewell::class.java, client.send("ann", WalletCommands.close())).await()
            assertEquals(listOf("gift", null), client.query("ann", WalletCommands.notes()))
            assertEquals(100, client.state(Wallet::class.java, "charity").balance)
        }
    }

    @Union(tag = "by")
    sealed class Payment

    data object Cash : Payment()

    @Test
    fun `a sealed class keeps its tag in a call without a class`() {
        assertEquals("""{"by":"Cash"}""", String(CommandCall.json("till", "Pay", Cash).payload()))
    }
}
