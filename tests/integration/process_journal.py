#!/usr/bin/env python3
"""Process managers that number their commands by position, those of older packages, are checked against the journal of
their event. sdk/*/test* has the tests of those that ask the journal themselves, and module_runs.py those of modules.

    python3 tests/integration/process_journal.py        TROUPED and TROUPE name the programs, else build/release
"""
import os
import struct
import sys
import tempfile
import unittest
from typing import Any

from cli import run_troupe
from node import ROOT, Node, until

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
from troupe_client import (BAD_REQUEST, OK, UNAVAILABLE, TroupeClient, chunk, command, decode_answers,  # noqa: E402
                           encode_call, fields, number)

KEY = 0xd3e4d42e  # what the name "mine" is in command ids: ac_process_key


class Case(unittest.TestCase):
    def open(self, *args: str) -> None:
        self.node = self.enterContext(Node(args=["--workers", "1", *args]))
        self.connect()

    def connect(self) -> None:
        self.client = self.enterContext(TroupeClient(self.node.host, self.node.port))

    def open_accounts(self) -> None:
        self.open("--shards", "4")
        for id in ("a", "b", "cause"):
            self.cause = self.client.command("account", id, "Open")
        self.place = f"{self.cause.shard}:{self.cause.offset}"

    def deposits(self, id: str) -> list[int]:
        return [event.payload["amount"] for event in self.client.events("account", id).events[1:]]

    def troupe(self, *words: str) -> None:
        done = run_troupe(*words, url=self.node.url)
        self.assertEqual(done.code, 0, done.err)

    def stalled(self) -> str:
        return until(self, lambda: "".join(line for line in self.client.status().get("attention", [])
                                           if "A process manager is stalled" in line))

    def positional(self, place: str, *commands: tuple[int, str, str, str, Any]) -> list[Any]:
        """Sends (number, type, id, name, payload) together, as a process manager does."""
        shard, offset = map(int, place.split(":"))
        batch = b""
        for call_id, (count, *call) in enumerate(commands, 1):
            id = struct.pack(">IQH", KEY, shard << 48 | offset, 0) + struct.pack("<H", count)
            encoded = encode_call(command(*call, id, depends_on=place), call_id)
            batch += chunk(1, next(iter(fields(encoded)))[1] + number(15, 1) + number(16, 1))  # settled, content
        return decode_answers(self.client.link.ask(batch))


class Commands(Case):
    def deposit(self, *commands: tuple[int, str, Any]) -> list[int]:
        answers = self.positional(self.place, *((count, "account", id, "Deposit", {"amount": amount})
                                                for count, id, amount in commands))
        return [answer.code for answer in answers]

    def test_a_command_that_has_moved_to_a_free_number_is_not_sent_again(self) -> None:
        self.open_accounts()
        self.assertEqual(self.deposit((0, "a", 1)), [OK])
        self.assertEqual(self.deposit((0, "b", 2), (1, "a", 1)), [UNAVAILABLE] * 2)
        self.node.kill9()
        self.node.start()
        self.connect()
        self.assertEqual(self.deposit((1, "a", 1)), [UNAVAILABLE])
        self.assertEqual(self.deposit((0, "a", 1), (1, "b", 3)), [OK] * 2)  # The earlier code goes on.
        self.assertEqual((self.deposits("a"), self.deposits("b")), ([1], [3]))

    def test_equal_commands_of_one_run_take_effect_each_and_in_order(self) -> None:
        self.open_accounts()
        for _ in range(2):
            self.assertEqual(self.deposit(*((count, "a", 1 + count // 2) for count in range(100))), [OK] * 100)
        self.assertEqual(self.deposits("a"), [1 + count // 2 for count in range(100)])

    def test_a_malformed_command_is_no_refusal_but_an_impossible_id_is(self) -> None:
        self.open_accounts()
        self.assertEqual(self.deposit((0, "a", "much"), (1, "no id", 1)), [UNAVAILABLE, BAD_REQUEST])
        self.assertIn("Deposit to account/a, for the event at %s, is malformed: field amount" % self.place,
                      self.stalled())

    def test_the_journal_is_in_no_list_and_no_feed(self) -> None:
        self.open_accounts()
        self.deposit((0, "a", 1))
        self.assertEqual({event.type for event in self.client.feed().events}, {"account"})
        self.assertNotIn("journal", run_troupe("types", url=self.node.url).out)

    def test_a_restore_that_has_a_command_has_its_entry(self) -> None:
        self.open_accounts()
        place = self.enterContext(tempfile.TemporaryDirectory())
        causes = [self.client.command("account", "cause", "Deposit", {"amount": 1}) for _ in range(8)]
        places = [f"{cause.shard}:{cause.offset}" for cause in causes]  # Their journals are in several shards.
        last = [self.positional(at, (0, "account", "a", "Deposit", {"amount": 1}))[0] for at in places][-1]
        self.troupe("backup", place + "/backup")
        self.troupe("restore", place + "/backup", "--data", place + "/data", "--at", f"{last.shard}:{last.offset}")
        self.node = self.enterContext(Node(data=place + "/data"))
        self.connect()
        self.assertEqual(self.deposits("a"), [1] * 8)
        self.assertEqual([self.positional(at, (0, "account", "b", "Deposit", {"amount": 1}))[0].code for at in places],
                         [UNAVAILABLE] * 8)


if __name__ == "__main__":
    unittest.main()
