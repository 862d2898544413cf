"""`together` and `unique` in the test kit, and the slips that are caught before a call is sent. Needs no node."""
import tempfile
import unittest

from purse import Billed, Moved, Purse, Short, billing
from tally import Tally
from troupe import Aggregate, Client, Effect, Send, Stored, command, process, unique
from troupe._model import model_of
from troupe._worker import _defined
from troupe.testing import given, react, together


class Kit(unittest.TestCase):
    def test_all_parts_take_effect(self) -> None:
        a, b = given(Purse, Moved(5), id="a"), given(Purse, id="b")
        together((b, Purse.receive(2)), (a, Purse.move(-2))).then(Moved(2), Moved(-2))
        a.then_reply(3).then_state(balance=3)
        b.then(Moved(2)).then_state(balance=2)
        self.assertRaisesRegex(AssertionError, "other events", together((a, Purse.move(1)), (b, Purse.has(1))).then)

    def test_after_a_refusal_no_part_has_events_timers_or_effects(self) -> None:
        a, b, c, d, e = (given(Purse, Moved(1), id=id) for id in "abcde")
        result = together((e, Purse.has(2)), (d, Purse.move(-2)), (a, Purse.promise(1, "https://x.example/")),
                          (b, Purse.close()), (c, Purse.move(1)))
        result.then_refused(Short, balance=1, failed_part=1, failed_entity="purse/d")
        self.assertEqual((a.timers, a.effects, c.state.balance), ([], [], 1))
        b.when(Purse.move(1)).then_reply(2)

    def test_a_refusal_is_not_overlooked(self) -> None:
        a, b = given(Purse, id="a"), given(Purse, id="b")
        result = together((a, Purse.move(1)), (b, Purse.move(-1)))
        for check in (result.then, a.then, a.then_state, lambda: a.when(Purse.move(1))):
            self.assertRaisesRegex(AssertionError, "was refused: only 0 left", check)

    def test_a_command_that_is_never_alone_is_checked(self) -> None:
        @process(Purse)
        async def careless(event: Stored[Billed], send: Send) -> None:
            await send("b", Purse.receive(1))

        said = "Receive of purse must not be sent alone"
        self.assertRaisesRegex(AssertionError, said, given(Purse).when, Purse.receive(1))
        self.assertRaisesRegex(AssertionError, said, together, (given(Purse), Purse.receive(1)))
        self.assertRaisesRegex(AssertionError, said, react, careless, "a", Billed("b", 1))
        self.assertRaisesRegex(TypeError, "timer later: .*alone=False", given(Purse).when, Purse.receive_later())
        effect = Effect("https://x.example/", outcome=Purse.receive(1))
        self.assertRaisesRegex(TypeError, "outcome: .*alone=False", effect.of, Purse)
        self.assertRaisesRegex(TypeError, "alone: expected True or False", command, alone="no")
        self.assertEqual(model_of(Purse).describe()["never_alone"], ["Receive"])
        self.assertNotIn("never_alone", model_of(Tally).describe())

    def test_a_process_manager_gets_an_outcome_for_each_part(self) -> None:
        @process(Purse)
        async def echo(event: Stored[Billed], send: Send) -> None:
            try:
                sent = await send.together(("x", Purse.move(1)), (7, Purse.move(2)))
                await send("replies", Purse.move(sent[0].reply - sent[1].reply))
            except Short as refusal:
                await send(refusal.failed_entity, Purse.move(refusal.balance))

        parts, bill = [("x", Purse.move(1)), ("7", Purse.move(2))], Billed("b", 1)
        self.assertEqual(react(echo, "a", bill, [5, 3]), [parts, ("replies", Purse.move(2))])
        self.assertEqual(react(echo, "a", bill, [None, Short(4)]), [parts, ("purse/7", Purse.move(4))])
        self.assertEqual(react(echo, "a", bill, Short(4)), [parts, ("purse/x", Purse.move(4))])
        self.assertRaisesRegex(AssertionError, "a list of 2 outcomes", react, billing, "a", bill, [1])

    def test_slips_are_named(self) -> None:
        a, b = ("a", Purse.move(1)), ("b", Purse.move(1))
        with tempfile.TemporaryDirectory() as empty, Client(f"ipc://{empty}/no-node", timeout=.1) as client:
            for said, parts in [("found 0", []), ("found 9", [(n, a[1]) for n in range(9)]),
                                (r"write together\(\*parts\)", [[a, b]]), (r"part 0: expected \(id, command\)", a),
                                ("parts 0 and 2 are both for purse/7", [(7, a[1]), b, ("7", a[1])]),
                                ("the id of part 1", [a, b[::-1]]), ("part 1: `expected`", [a, (*b, -1)]),
                                ("part 1: expected a command", [a, ("b", Purse.move)]),
                                ("part 1: .Effect cannot", [a, ("b", Effect("https://x.example/").of(Purse))])]:
                self.assertRaisesRegex((TypeError, ValueError), said, client.together, *parts)
        self.assertRaisesRegex(TypeError, r"part 0: expected \(given", together, a, b)

        @process(Purse)
        async def expects(event: Stored[Billed], send: Send) -> None:
            await send.together(a, (*b, 1))

        self.assertRaisesRegex(TypeError, "cannot have an expected", react, expects, "a", Billed("b", 1))


class Unique(unittest.TestCase):
    def test_an_id_is_a_keyed_hash_of_the_folded_value(self) -> None:
        """The first hash is test case 2 of RFC 4231."""
        self.assertEqual(unique("text", key="Jefe").id(" What do ya want for ｎothing?\n"),
                         "5bdcc146bf60754e6a042426089575c7")
        exact = unique("code", fold=str)
        self.assertNotEqual(exact.id("a"), exact.id("A"))
        self.assertRaisesRegex(ValueError, "the name is empty", unique("name").id, " \t")
        self.assertRaisesRegex(ValueError, "the owner is empty", exact.claim, "a", "")
        self.assertRaisesRegex(TypeError, "must match", unique, "User name")
        self.assertFalse({"", "unique"} & _defined(Aggregate))

    def test_only_the_owner_claims_again_or_releases(self) -> None:
        Email = unique("email")
        value = given(Email).when(Email.release_("u1")).then_refused()
        value.when(Email.claim("a@x", 1)[1]).then(Email.Claimed("1")).when(Email.claim_("1")).then()
        value.when(Email.claim_("2")).then_refused("the email is taken").when(Email.release_("2")).then_refused()
        value.when(Email.release_("1")).then(Email.Released()).when(Email.owner_()).then_reply(None)
        self.assertEqual(Email.rename("a@x", "A@x", 1), [Email.claim("a@x", 1)])
        self.assertEqual(Email.rename("a@x", "b@x", 1), [Email.release("a@x", 1), Email.claim("b@x", 1)])
