package bank

import io.troupe.Aggregate
import io.troupe.Event
import io.troupe.Evolve
import io.troupe.Name
import io.troupe.Upcast
import io.troupe.internal.json.Codecs
import io.troupe.testing.AggregateFixture.given
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import tools.jackson.databind.node.ObjectNode

class TypesTest {
    sealed class Shape

    data class Dot(@Name("at") val x: Int?) : Shape()

    data object Blank : Shape()

    data class Sheet(val shapes: List<Shape>, val labels: Map<String, String?>, val title: String)

    data class Partial(val kept: Int) {
        var lost = 0
    }

    @JvmInline
    value class Id(val text: String)

    data class Wrapped(val id: Id)

    @Event(version = 2)
    data class Paid(val cents: Int) {
        companion object {
            @JvmStatic
            @Upcast(from = 1)
            fun fromEuros(old: ObjectNode): ObjectNode = old.put("cents", old.remove("euros").intValue() * 100)
        }
    }

    @Aggregate("till")
    class Till {
        val paid = mutableSetOf<Paid>()

        @Evolve
        fun on(event: Paid) {
            paid += event
        }
    }

    private val json = """{"shapes":[{"at":null,"kind":"Dot"},{"kind":"Blank"}],"labels":{"a":null},"title":"t"}"""
    private val codec = Codecs.MESSAGES.of(Sheet::class.java)

    private fun fails(part: String, action: () -> Any) {
        val message = runCatching(action).exceptionOrNull()?.message.orEmpty()
        assertTrue(part in message, "expected $part in: $message")
    }

    @Test
    fun `null is allowed just where the type has a question mark`() {
        val sheet = Sheet(listOf(Dot(null), Blank), mapOf("a" to null), "t")
        assertEquals(json, String(codec.encode(sheet)))
        assertEquals(sheet, codec.decode(json.toByteArray(), true))
        fails("title") { codec.decode(json.replace("\"t\"", "null").toByteArray(), true) }
        fails("shapes[0]") { codec.decode(json.replace("[", "[null,").toByteArray(), true) }
    }

    @Test
    fun `a companion upcasts`() {
        assertEquals(setOf(Paid(300)), given(Till::class.java).andStored("Paid", 1, """{"euros":3}""").state().paid)
    }

    @Test
    fun `what would not be stored is refused`() {
        fails("Partial.lost would not be stored") { Codecs.MESSAGES.of(Partial::class.java) }
        fails("value class") { Codecs.MESSAGES.of(Wrapped::class.java) }
    }
}
