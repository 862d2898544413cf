#!/usr/bin/env python3
"""What `troupe` prints in a terminal: the status, tables, colour, empty lists and --watch.

    python3 tests/integration/terminal.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import fcntl
import json
import os
import pty
import re
import socket
import struct
import subprocess
import sys
import tempfile
import termios
import unicodedata
import unittest
from typing import Any, Callable, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
from cli import DONE, USAGE, run_troupe  # noqa: E402
from node import Node, troupe, until  # noqa: E402
from troupe_worker import Counter, Worker  # noqa: E402
from web import Web  # noqa: E402
from workers_status import application  # noqa: E402


def on_screen(url: str, *words: str, columns: int = 100, leave: Callable[[str], Any] | None = None, **env: str) -> str:
    """Returns what the command shows, with its escape codes. It is ended once `leave` accepts that text."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 50, columns, 0, 0))
    env = os.environ | {"TERM": "xterm", "NO_COLOR": "", "TROUPE_URL": url} | env
    shown = b""
    with (subprocess.Popen([troupe(), *words], stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs, env=env) as cli,
          open(ours, "rb", 0) as screen):
        os.close(theirs)
        with contextlib.suppress(OSError):  # A terminal ends with EIO.
            while part := screen.read(65536):
                shown += part
                if leave and leave(shown.decode(errors="replace")):
                    cli.terminate()
    return shown.decode().replace("\r", "")


def plain(text: str) -> str:
    return re.sub(r"\033\[\d+m", "", text)


def width(line: str) -> int:
    return sum(0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1 for c in line)


def objects(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects(inner)


class Case(unittest.TestCase):
    ARGS: list[str]
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "2", *cls.ARGS]))

    def shown(self, line: str, columns: int = 100) -> str:
        return plain(on_screen(self.node.url, *line.split(), columns=columns))

    def piped(self, *words: str) -> str:
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, DONE, result.err)
        return str(result.out)


class Empty(Case):
    ARGS = ["--examples", "no"]

    def test_an_empty_list_has_one_form_and_is_no_error(self) -> None:
        for line, noun in {"types": "types", "timers": "timers", "schedule list": "schedules",
                           "effects list": "effects", "token list": "tokens", "audit": "audit log entries",
                           "outlet list": "outlets", "consumer list": "consumers",
                           "process list": "process managers", "process runs": "runs",
                           "release list": "releases"}.items():
            with self.subTest(line):
                self.assertEqual(self.shown(line), f"No {noun} found.\n")
                self.piped(*line.split(), "--json")
        self.assertEqual(self.piped("outlet", "list").split(), ["OUTLET", "STATE", "DONE", "WAITING", "OLDEST", "TO"])

    def test_a_refused_connection_is_reported_before_the_timeout(self) -> None:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            url = "tcp://127.0.0.1:%d" % closed.getsockname()[1]
            self.assertEqual(on_screen(url, "status", "--timeout", "60", leave=lambda text: "\n" in text),
                             f"troupe: no node answers at {url} yet; retrying for 60 s\n")


class Filled(Case):
    ARGS = ["--roles", "write,view", "--projection", "account_list"]
    IDS = ["ann", "東京の口座", "e\u0301" * 3, "長" * 20 + "x" * 60]

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        for id_ in cls.IDS:
            sent = run_troupe("send", "account/" + id_, "Open", url=cls.node.url).answer
            run_troupe("view", "account_list", "richest", "--position", "%(shard)d:%(offset)d" % sent, url=cls.node.url)

    def test_every_list_fits_the_terminal(self) -> None:
        self.piped("schedule", "add", "close", "daily 02:30 Europe/Berlin", "account/" + self.IDS[3], "Open")
        self.addCleanup(self.piped, "schedule", "remove", "close")
        backup = self.enterContext(tempfile.TemporaryDirectory())
        self.piped("backup", backup)
        for line, head in {"types": "TYPE", "describe account": "KIND", "entities account": "ID",
                           "events account/ann": "SEQ", "view account_list richest": "id", "schedule list": "NAME",
                           "projection list": "PROJECTION", "process list": "PROCESS", "consumer list": "CONSUMER",
                           "consumer status account_list": "CONSUMER", "cluster status --shards": "NODE",
                           "usage": "STORE", "backup list " + backup: "BACKUP"}.items():
            for columns in (100, 50):
                with self.subTest(line, columns=columns):
                    text = self.shown(line, columns).replace("\033[K", "")
                    self.assertRegex(text, rf"(?m)^{head}  ")
                    self.assertLessEqual(max(map(width, text.splitlines())), columns, text)

    def test_the_identifying_column_is_cut_last(self) -> None:
        name = "close-the-books-at-the-end-of-day"
        self.piped("schedule", "add", name, "daily 02:30 Europe/Berlin", "account/ann", "Open")
        self.addCleanup(self.piped, "schedule", "remove", name)
        for line, key in {"schedules": name, "projections": "account_list",
                          "view account_list richest": "長" * 19}.items():
            self.assertRegex(self.shown(line, 45), rf"(?m)^{key}")

    def test_the_heads_are_repeated_when_the_columns_move(self) -> None:
        def deposit(text: str) -> bool:
            if "Opened" in text and not sent:
                sent.append(self.piped("send", "account/" + self.IDS[1], "Deposit", '{"amount": 1}'))
            return "Deposited" in text
        sent: list[str] = []
        text = plain(on_screen(self.node.url, "events", "account/" + self.IDS[1], "--follow", leave=deposit))
        head, row = text.splitlines()[-2:]
        self.assertEqual(head.find("DATA"), row.index("{"), text)

    def test_wide_and_combining_characters_keep_the_columns_aligned(self) -> None:
        *rows, last = self.shown("entities account").splitlines()
        self.assertEqual((len(rows), len(set(map(width, rows))), last), (5, 1, "Cut to fit; --json shows all."))
        self.assertEqual({json.loads(line)["id"] for line in self.shown("entities account --json").splitlines()},
                         set(self.IDS))

    def test_types_leaves_out_those_of_the_cluster(self) -> None:
        names = re.findall(r"(?m)^\S+", self.shown("types"))
        self.assertEqual({"account", "process", "cluster", "troupe.audit"} & set(names), {"account"})
        self.assertIn('{"type":"process"', self.piped("types"))

    def test_colour_is_only_for_terminals_that_want_it(self) -> None:
        coloured = on_screen(self.node.url, "describe", "account")
        self.assertIn("\033[1mKIND\033[0m", coloured)
        for env in ({"NO_COLOR": "1"}, {"TERM": "dumb"}):
            self.assertEqual(on_screen(self.node.url, "describe", "account", columns=100, **env), plain(coloured))
        self.assertIn("\033[32mrunning", on_screen(self.node.url, "process", "list"))
        self.assertNotIn("\033", self.piped("process", "list"))

    def test_a_dumb_terminal_gets_progress_without_escape_codes(self) -> None:
        self.assertNotIn("\033", on_screen(self.node.url, "sweep", "--dry-run", TERM="dumb"))

    def test_commands_that_always_print_json_accept_the_option(self) -> None:
        for line in "query account/ann Balance", "feed --limit 1", 'send account/ann Deposit {"amount":1}':
            self.assertIn("seq", json.loads(self.piped(*line.split(), "--json").splitlines()[0]))

    def test_help_names_an_unknown_command(self) -> None:
        self.assertIn('unknown command "nope"', self.shown("help nope"))

    def test_users_text_cannot_control_the_terminal(self) -> None:
        self.assertIn(r"\u001b[2J", on_screen(self.node.url, "entities", "\033[2J", "--watch",
                                              leave=lambda text: "\033[J" in text))

    def test_the_status_is_a_few_lines(self) -> None:
        labels = [line.split("  ")[0] for line in self.shown("status", 200).splitlines()]
        self.assertEqual(labels[-10:], ["Health", "This node", "Nodes", "Shards", "Calls", "Workers", "Consumers",
                                        "Memory", "Disk", "Backup"])
        self.assertIn("store", json.loads(self.shown("status --json")))
        self.assertRegex(self.shown(f"status --url {self.node.url},{self.node.url}", 200), "This node +version")

    def test_the_status_has_the_usual_names_beside_the_old_ones(self) -> None:
        orders = Counter()
        orders.declaration = orders.declaration | {"name": "orders"}
        self.addCleanup(Worker(self.node.url, orders).close)
        with Web(self.node) as web:
            for status in (json.loads(self.piped("status")), web.get("/v1/status").body):
                self.assertEqual(status["sessions"][0].pop("releases"), {"orders": 1})
                for old, usual in {"callsUnderWay": "callsInFlight", "orders": "commands", "woken": "wakeups",
                                   "triesAgain": "retryReason", "verdicts": "decisions"}.items():
                    having = [one for one in objects(status) if old in one]
                    self.assertTrue(having and all(one[old] == one[usual] for one in having), old)

    def test_process_list_has_a_list_of_processes(self) -> None:
        listed = json.loads(self.piped("process", "list", "--json"))
        self.assertIn("transfers", [one["name"] for one in listed["processes"]])
        self.assertIn("threads", listed)

    def test_watch_redraws_any_list_and_never_repeats_a_change(self) -> None:
        text = on_screen(self.node.url, "entities", "account", "--watch", leave=lambda text: text.count("ann") > 1)
        self.assertRegex(text, r"(?s)\033\[H\033\[1mID.*\033\[H\033\[1mID.*\033\[\?25h")
        # Each frame restores the cursor and the wrapping, so Ctrl-Z or a kill leaves them as they were.
        self.assertIn("\033[J\033[?25h\033[?7h\033[?25l", text)
        self.assertEqual(run_troupe("entities", "nosuch", "--watch", url=self.node.url).code, USAGE)
        self.assertEqual(run_troupe("timers", "account/ann", "--clear-all", "--watch", url=self.node.url).code, USAGE)
        self.assertEqual(run_troupe("events", "no-slash", "--watch", url=self.node.url).code, USAGE)
        self.assertEqual(self.piped("--watch", "send", "account/ann", "Deposit", '{"amount": 1}').count("\n"), 1)

    def test_watch_wraps_a_long_line_and_erases_no_character_of_it(self) -> None:
        text = on_screen(self.node.url, "state", "account/ann", "--watch", columns=40, leave=lambda t: "\033[J" in t)
        rows = text.split("\033[H")[1].split("\033[J")[0].splitlines()
        self.assertEqual({len(row) for row in rows[:-1]}, {40})
        self.assertEqual(json.loads("".join(rows).removesuffix("\033[K"))["id"], "ann")

    def test_watch_shows_the_end_of_a_log_that_is_longer_than_the_screen(self) -> None:
        for amount in [1] * 50 + [4711]:
            self.piped("send", "account/" + self.IDS[1], "Deposit", json.dumps({"amount": amount}))
        self.assertIn("4711", on_screen(self.node.url, "events", "account/" + self.IDS[1], "--watch",
                                        leave=lambda text: "4711" in text or "more lines" in text))


class Worked(unittest.TestCase):
    def test_a_view_in_workers_is_explained(self) -> None:
        with Node(args=["--shards", "2", "--roles", "write,view"]) as node, tempfile.TemporaryDirectory() as folder:
            with application(folder, node.url):
                until(self, lambda: "workers' database" in run_troupe("view", "orders", "all", url=node.url).err)
                self.assertRegex(plain(on_screen(node.url, "status")), r"\nWorkers +1 connected")


if __name__ == "__main__":
    unittest.main()
