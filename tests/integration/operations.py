#!/usr/bin/env python3
"""Walks the table of operations (actors/call/operations.def) on a node that requires tokens.
tokens.py tests the rules that depend on a call's content.

    python3 tests/integration/operations.py        TROUPED names the program, else build/release
"""
import os
import re
import sys
import unittest
from typing import Any, NamedTuple

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import until  # noqa: E402
from safe import FORBIDDEN, UNAUTHENTICATED, SafeNode, wire  # noqa: E402
from tokens import VERBS, read, trail  # noqa: E402

KINDS = {name: int(n) for name, n in re.findall(r"^ +KIND_(\w+) = (\d+);", read("proto/troupe.proto"), re.M)}
GROUPS = {"READ": ["QUERY", "EVENTS", "STATE"], "ENTITY": ["COMMAND", "QUERY", "EVENTS", "STATE"], "ANY": ["CALL"]}
# What the rules of authorize.c accept instead of the row's verb, and what they need besides it.
INSTEAD = {"process": {"work"}, "open": {"work"}, "consumer_list": {"gate", "process", "projection"}}
BESIDES = {"effect": {"work"}, "open": {"feed"}}
# Payloads for the rows and rules whose permission or audit entry depends on one. The others get {}.
PAYLOADS: dict[str, Any] = {"consumer": {"kind": "process"}, "timers": {"entity": "account/x"}, "open": b"",
                            "join": {"kind": "KIND_PROJECTION"}, "search": b"", "feed": b"",
                            "PROCESS_SKIP": {"stored": True}, "IMPORT": b"", "IMPORT_REACT": b"",
                            "CLUSTER_PRESENCE": b""}


class Row(NamedTuple):
    id: str
    kinds: str
    type: str
    name: str
    server: str
    feature: str
    flags: str
    permission: str

    @property
    def verbs(self) -> list[str]:
        """The row's own verb, and then those of OR."""
        return [verb.lower() for verb in re.findall(r"\((\w+)", self.permission)]

    @property
    def rule(self) -> str:
        return "".join(re.findall(r", (\w+)\)", self.permission))

    def calls(self) -> dict[str, wire.Call]:
        """A call for each of the row's kinds, by its text in the audit log."""
        calls = {}
        for kind in GROUPS.get(self.kinds, [self.kinds]):
            type_ = id_ = ""
            if kind in GROUPS["ENTITY"] + ["VIEW", "ENTITIES"]:
                other = "troupe.consumers" if self.id.startswith("INTERNAL") else "account"
                type_ = other if self.type == "NULL" else self.type
                id_ = "all" if "TO_ALL" in self.flags else "meta" if self.server == "LOG" else "0"
            name = "Unheard" if self.name == "NULL" else self.name
            payload = PAYLOADS.get(self.id, PAYLOADS.get(self.rule, {}))
            what = " ".join(filter(None, [kind.lower(), type_ and type_ + "/" + id_, name]))
            calls[what] = wire._call(KINDS.get(kind, 99), type_, id_, name, payload, json=payload != b"")
        return calls


ROWS = [Row(*(cell.strip().strip('"') for cell in line.split(",", 7)))
        for line in re.findall(r"^ROW\((.*)\)$", read("actors/call/operations.def"), re.M)]


class Operations(unittest.TestCase):
    def test_the_table_has_every_kind_and_the_manual_has_its_permissions(self) -> None:
        self.assertEqual(len(ROWS), len(re.findall(r"^\s*ROW\b", read("actors/call/operations.def"), re.M)))
        self.assertEqual({row.kinds for row in ROWS} - set(GROUPS), set(KINDS))
        table = read("docs/tokens.md").split("| permission | allows |")[1].split("\n\n")[0]
        self.assertEqual({verb for row in ROWS for verb in row.verbs} - {"join"},  # Only invitations have it.
                         set(re.findall(r"^\| `([a-z]+)", table, re.M)))

    def test_each_operation_needs_its_permission_and_is_audited_as_declared(self) -> None:
        node = self.enterContext(SafeNode(tls=False, args=["--projection", "bank_totals"]))
        rights = {verb.split()[0]: verb for verb in VERBS}
        nobody = self.enterContext(node.client(None))
        clients = {frozenset(["join"]): self.enterContext(node.client(node.token("invite-1", nodes=1)))}

        def ask(verbs: set[str], call: wire.Call) -> wire.Answer:
            key = frozenset(verbs)
            if key not in clients:
                token = node.token("t%d" % len(clients), *(rights.get(verb, verb) for verb in verbs))
                clients[key] = self.enterContext(node.client(token))
            return clients[key].send_batch([call])[0]

        audited = []
        for row in ROWS:
            lets_in = {*row.verbs, *INSTEAD.get(row.rule, ())}
            lets_in |= {"effects"} if "gate" in lets_in else set()  # The preset has it.
            refused, allowed = {
                "PUBLIC": ([], [{"join"}]), "INVITED": ([], [{"join"}]), "TOKEN": ([{"join"}], [{"audit"}]),
                "ADMIN": ([set(rights)], [{"admin"}]),
            }.get(row.permission, ([set(rights) - lets_in], [{v, *BESIDES.get(row.rule, ())} for v in row.verbs]))
            for what, call in row.calls().items():
                with self.subTest(row.id, call=what):
                    audited += [what] * len(allowed) * bool(re.search("AUDITED|REMOVES", row.flags))
                    self.assertEqual(nobody.send_batch([call])[0].code == UNAUTHENTICATED, row.permission != "PUBLIC")
                    for verbs in refused:
                        self.assertEqual(ask(verbs, call).code, FORBIDDEN, verbs)
                    if "TO_ALL" in row.flags:
                        self.assertEqual(ask(set(rights), call._replace(id="0")).code, FORBIDDEN)
                    for verbs in allowed:
                        answer = ask(verbs, call)
                        self.assertNotIn(answer.code, (FORBIDDEN, UNAUTHENTICATED), answer)
                        if row.server == "NOBODY":
                            code = wire.NOT_FOUND if "NOT_FOUND" in row.flags else wire.BAD_REQUEST
                            self.assertEqual(answer.code, code, answer)
                        elif row.id == "FENCE":  # It exists only for the catalog's own calls.
                            self.assertEqual(answer.code, wire.NOT_FOUND, answer)
                        elif row.name != "NULL":
                            self.assertNotRegex(answer.error, "has no (command|query)|is not known;|cannot be served")

        def done() -> list[str]:
            return [entry["what"] for entry in trail(node) if entry["event"] == "Done" and entry["token"] != "local"]

        # Entries are written in order, so this one is the last.
        ask({"admin"}, wire.command("cluster", "last", "Configure", {}))
        until(self, lambda: "command cluster/last Configure" in done())
        self.assertEqual(done()[:-1], audited)
        self.assertEqual(node.terminate(), 0)


if __name__ == "__main__":
    unittest.main()
