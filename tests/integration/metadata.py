#!/usr/bin/env python3
"""A command's metadata on its way to events, and on through timers, effects, schedules and process managers.
upgrade.py tests its feature gate."""
import json
import os
import subprocess
import tempfile
import unittest
from typing import Any

from cli import DONE, REFUSED, USAGE, run_troupe
from cluster import ClusterTest
from node import Node, program, troupe, until
from web import Web, answered

ANN = {"user": "Zoë \"Z\"\n\U0001f600", "tenant": "a=b"}
FLAGS = [word for pair in ANN.items() for word in ("--metadata", "%s=%s" % pair)]
ALLOW = ["--effects-allow", "127.0.0.1:*"]


def alarm() -> str:
    return program("ALARM", "tests/fixtures/alarm/alarm.so")


def last(test: unittest.TestCase, url: str, entity: str, name: str) -> Any:
    """Waits for the entity's event of that name, and returns its metadata."""
    def found() -> list[dict[str, Any]]:
        return [event for event in run_troupe("events", entity, url=url).lines if event["event"] == name]

    return until(test, found)[-1].get("metadata")


def any_outcome(node: Node) -> str:
    """A URL at which an effect ends at once. Whether it succeeds does not matter here."""
    return "http://%s:%d/nothing" % node.http


class InACluster(ClusterTest):
    def test_is_forwarded_passed_on_and_survives_kill_9(self) -> None:
        nodes = self.start(3, "--module", alarm(), *ALLOW)
        self.send("account/bob", "Open")
        self.send("account/ann", "Open")
        for node in nodes:  # Two of the three forward the command.
            self.send("account/ann", "Deposit", {"amount": 5}, "--metadata", "via=" + node.name, url=node.url)
            refusal = self.send("alarm/a", "Clear", {"name": "x"}, "--metadata", "veto=" + ANN["user"], url=node.url,
                                code=REFUSED)
            self.assertEqual(refusal["refused"], ANN["user"])
        self.send("account/ann", "Transfer", {"to": "bob", "amount": 1}, *FLAGS)
        self.send("alarm/a", "Set", {"name": "t", "afterMs": 1, "everyMs": 500, "url": any_outcome(nodes[0])}, *FLAGS)
        self.assertEqual(last(self, self.url, "account/bob", "TransferCredited"), ANN)
        self.assertEqual(last(self, self.url, "alarm/a", "Answered"), ANN)

        for node in nodes:
            node.kill9()
        for node in nodes:
            node.start(wait=False)
        for node in nodes:
            node.wait_ready()
        rang = self.call("query", "alarm/a", "Count").answer["reply"]["rang"]
        until(self, lambda: self.call("query", "alarm/a", "Count").answer["reply"]["rang"] > rang)
        self.assertEqual(last(self, self.url, "alarm/a", "Rang"), ANN)
        self.assertEqual([event.get("metadata") for event in self.call("events", "account/ann").lines],
                         [None, {"via": "n1"}, {"via": "n2"}, {"via": "n3"}, ANN])
        self.assertNotIn("Zoë", "".join(node.log() for node in nodes))


class OnOneNode(unittest.TestCase):
    node: Node
    web: Web

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "2", *ALLOW]))
        cls.web = cls.enterClassContext(Web(cls.node))

    def call(self, *words: str, code: int = DONE) -> Any:
        result = run_troupe(*words, "--timeout", "60", url=self.node.url, timeout=120)
        self.assertEqual(result.code, code, result.err)
        return result

    def test_the_header_reaches_the_event_and_a_retry_keeps_the_first(self) -> None:
        for text in (json.dumps(ANN), '{"user":"other"}'):
            sent = self.web.post("/v1/account/web/Open", {}, Troupe_Metadata=text, Idempotency_Key="k")
            self.assertEqual((sent.status, sent["sequenceNr"]), (200, 1), sent)
        self.web.post("/v1/account/web/Deposit", {"amount": 1}, Troupe_Metadata="{ }")
        self.assertEqual([event.get("metadata") for event in self.web.get("/v1/account/web/events")["events"]],
                         [ANN, None])
        self.web.post("/notes", {"subject": "s", "body": "b"}, Troupe_Metadata=json.dumps(ANN))
        self.assertEqual([event["metadata"] for event in self.call("feed").lines if "note" in event["type"]], [ANN])

    def test_bad_metadata_is_rejected_with_place_and_cause(self) -> None:
        for text, cause in (("user=ann", "expected '{' at byte 1"), ('{"n":1}', 'value of "n" is not a string'),
                            ('{"a":"","a":""}', "twice"), ('{"a":"\xe9"}', "not UTF-8")):
            sent = self.web.post("/v1/account/bad/Open", {}, Troupe_Metadata=text)
            self.assertEqual((sent.status, sent["field"]), (400, "Troupe-Metadata"), sent)
            self.assertIn(cause, sent["message"])
        large = json.dumps({"a": "x" * 2048})
        self.assertEqual(self.web.post("/v1/account/bad/Open", {}, Troupe_Metadata=large).status, 413)
        self.assertIn("commands only", self.web.get("/v1/account/bad/Balance", Troupe_Metadata='{"a":""}')["message"])
        for word, cause in (("user", "KEY=VALUE"), ("a b=c", "key number 1"), ("a=" + "x" * 2048, "2048 bytes")):
            self.assertIn(cause, self.call("send", "account/bad", "Open", "--metadata", word, code=USAGE).err)
        self.assertEqual(self.call("events", "account/bad").lines, [])

    def test_a_schedule_passes_on_the_metadata_of_its_latest_add(self) -> None:
        self.call("send", "account/monthly", "Open")
        add = {"name": "m", "rule": "daily 03:00", "entity": "account/monthly", "command": "Deposit",
               "payload": '{"amount":1}'}
        self.call("send", "$timers/all", "Add", json.dumps(add), "--metadata", "user=earlier")
        self.call("send", "$timers/all", "Add", json.dumps(add), *FLAGS)
        self.call("schedule", "run", "m")
        self.assertEqual(last(self, self.node.url, "account/monthly", "MoneyDeposited"), ANN)

    def test_a_copy_from_a_backup_keeps_it(self) -> None:
        backup = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        self.call("send", "account/original", "Open", *FLAGS)
        self.call("backup", backup)
        self.call("restore", backup, "--only", "account/original", "--as", "account/copy")
        self.assertEqual([event["metadata"] for event in self.call("events", "account/copy").lines], [ANN])

    def test_a_worker_reads_it_and_its_process_manager_passes_it_on(self) -> None:
        worker = self.enterContext(subprocess.Popen([troupe(), "work", "--url", self.node.url, "--module", alarm()],
                                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(worker.terminate)
        until(self, lambda: run_troupe("send", "alarm/w", "Clear", '{"name":"x"}', url=self.node.url).code == DONE)
        refused = self.call("send", "alarm/w", "Clear", '{"name":"x"}', "--metadata", "veto=no", code=REFUSED)
        self.assertEqual(refused.answer["refused"], "no")
        answered(self.web, "POST", "/v1/alarm/w/Relay", {"url": any_outcome(self.node), "to": "other"},
                 Troupe_Metadata=json.dumps(ANN))
        self.assertEqual(last(self, self.node.url, "alarm/other", "Answered"), ANN)


if __name__ == "__main__":
    unittest.main()
