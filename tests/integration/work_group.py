#!/usr/bin/env python3
"""troupe work --workers and --health: a group of workers in each language, its restarts, its stop and its probes."""
import atexit
import contextlib
import http.client
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from cli import USAGE, run_troupe
from cluster_commands import is_gone
from node import ROOT, Node, troupe, until
from work_module import BARE, OK, RetryingClient, module, tearDownModule  # noqa: F401

PYTHON = ["--", sys.executable, ROOT + "/sdk/python/examples/account.py"]
NODE = ["--", "node", ROOT + "/build/typescript/examples/account.js"]
# A worker that is ready at once, reports each signal, and exits at the end of its input.
SCRIPTED = ["--", sys.executable, "-c", r"""
import os, select, signal, socket
for number in signal.SIGINT, signal.SIGTERM:
    signal.signal(number, lambda number, _: os.write(2, b"got signal %d\n" % number))
port, key = os.environ["TROUPE_HEARTBEAT"].split(":")
with socket.socket(type=socket.SOCK_DGRAM) as out:
    while not select.select([0], [], [], .1)[0]:
        out.sendto(f"{key} ready".encode(), ("127.0.0.1", int(port)))
"""]
UNAVAILABLE = 3


def setUpModule() -> None:
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


def shops() -> list[list[str]]:
    """Programs with aggregates and a process manager, and but for the module with a projection."""
    return [["--", sys.executable, ROOT + "/docs/shop/python/shop.py"],
            ["--", "node", ROOT + "/build/typescript/shop/main.js"], ["--module", module("docs/shop/c")]]


def children(pid: int) -> list[int]:
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if Path("/proc", name, "stat").read_text().rpartition(")")[2].split()[1] == str(pid):
                found.append(int(name))
    return found


def leaves(pid: int) -> list[int]:
    return [leaf for child in children(pid) for leaf in leaves(child)] or [pid]


class Group:
    def __init__(self, test: unittest.TestCase, *args: str, url: str = "", probes: bool = True,
                 **options: Any) -> None:
        self.test, self.home = test, Path(test.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        with open(self.home / "log", "a") as log:
            self.process = test.enterContext(subprocess.Popen(
                [troupe(), "work", *["--health", "127.0.0.1:0"] * probes, *args],
                stdin=subprocess.PIPE, stderr=log, cwd=self.home,
                env=dict(os.environ, PYTHONPATH=ROOT + "/sdk/python", TROUPE_URL=url or f"ipc://{self.home}/none"),
                **options))
        test.addCleanup(self.process.kill)
        atexit.register(self.process.kill)  # Ctrl-C skips the cleanups.
        self.port = probes and int(until(test, lambda: re.search(r":(\d+)/health", self.log()))[1])

    def log(self) -> str:
        return (self.home / "log").read_text()

    def probe(self, name: str) -> int:
        self.test.assertIsNone(self.process.poll(), self.log())
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request("GET", "/health/" + name)
            return connection.getresponse().status

    def becomes(self, name: str, status: int = 200) -> "Group":
        until(self.test, lambda: self.probe(name) == status)
        return self

    def exits(self, code: int) -> None:
        self.test.assertEqual(self.process.wait(60), code, self.log())


class EachLanguage(unittest.TestCase):
    def test_workers_share_their_consumers_and_are_ready_only_with_a_cluster(self) -> None:
        for program in shops():
            with self.subTest(program[-1]), Node(args=BARE) as node, RetryingClient(node.url) as client:
                group = Group(self, "--url", node.url, "--workers", "2", *program).becomes("ready")
                until(self, lambda: len(client.status()["sessions"]) == 2)
                order = {"customer": "ann", "lines": [{"sku": "tea", "quantity": 1, "price": 5}]}
                self.assertEqual(client.command("order", "1", "Place", order).code, OK)
                if "--" in program:
                    with contextlib.closing(sqlite3.connect(group.home / "shop.db", timeout=60)) as db:
                        until(self, lambda: db.execute("SELECT status FROM orders").fetchall() == [("cancelled",)])
                node.kill9()
                self.assertEqual(group.becomes("ready", 503).probe("live"), 200)
                node.start()
                group.becomes("ready").process.terminate()
                group.exits(0)
                self.assertNotIn("restarting", group.log())

    def test_a_worker_with_only_a_consumer_is_ready_only_with_a_cluster(self) -> None:
        built = ROOT + "/build/typescript"
        python = f"import sys; sys.path[0] = '{ROOT}/docs/shop/python'; import shop; shop.run(shop.orders)"
        script = (f"const {{ work }} = await import('{built}/node_modules/troupe/dist/index.js');"
                  f"await work([(await import('{built}/shop/shop.js')).fulfilment]);")
        node = self.enterContext(Node(args=BARE))
        groups = [Group(self, "--", *program, url=node.url).becomes("ready")
                  for program in ([sys.executable, "-c", python], ["node", "--input-type=module", "-e", script])]
        node.kill9()
        for group in groups:
            group.becomes("ready", 503)

    def test_a_stuck_worker_is_not_live_and_does_not_hold_up_a_stop(self) -> None:
        groups = [Group(self, "--stuck-after", "1s", *program) for program in (PYTHON, NODE, shops()[-1])]
        for group in groups:
            self.assertEqual(group.becomes("started").becomes("live").probe("ready"), 503)
            for pid in leaves(group.process.pid):
                os.kill(pid, signal.SIGSTOP)
        for group in groups:
            group.becomes("live", 503).process.terminate()
            group.exits(UNAVAILABLE)

    def test_a_rejection_ends_the_group_with_the_workers_error(self) -> None:
        node = self.enterContext(Node(args=BARE + shops()[-1]))  # The node itself has the types.
        for program, code in zip(shops(), (1, 1, USAGE)):
            group = Group(self, "--workers", "2", *program, url=node.url)
            group.exits(code)
            self.assertRegex(group.log(), r"(?s)order.*before it was ready")

    def test_no_worker_outlives_a_killed_supervisor_even_behind_a_launcher(self) -> None:
        for program in [shops()[-1], *(["--", "sh", "-c", '"$@"; exit', "sh", *one[1:]] for one in (PYTHON, NODE))]:
            group = Group(self, *program).becomes("started")
            workers = leaves(group.process.pid)
            group.process.kill()
            until(self, lambda: all(map(is_gone, workers)))


class Supervisor(unittest.TestCase):
    def test_a_crashed_worker_is_replaced_and_the_other_stays(self) -> None:
        group = Group(self, "--workers", "2", *SCRIPTED).becomes("ready")
        crashed, other = children(group.process.pid)
        os.kill(crashed, signal.SIGKILL)
        until(self, lambda: f"worker {crashed} ended by signal 9" in group.log())
        workers = children(group.becomes("ready").process.pid)
        self.assertEqual((len(workers), other in workers), (2, True))

    def test_a_replacement_that_fails_at_once_does_not_end_the_group(self) -> None:
        marker = self.enterContext(tempfile.TemporaryDirectory()) + "/started"
        group = Group(self, "--", "sh", "-c", 'mkdir "$0" || exit 7; echo "pid $$" >&2; exec "$@"', marker,
                      *SCRIPTED[1:])
        until(self, lambda: group.probe("ready") == 200)
        os.kill(int(re.search(r"^pid (\d+)", group.log(), re.M)[1]), signal.SIGKILL)
        until(self, lambda: "with code 7" in group.log())
        self.assertIn("with code 7; restarting", group.log())

    def test_restarts_back_off(self) -> None:
        group = Group(self, "--", "sh", "-c", "kill -9 $$")
        until(self, lambda: "restarting it in 400 ms" in group.log())
        self.assertEqual(group.probe("started"), 503)

    def test_ctrl_c_gives_each_worker_one_signal_and_a_second_kills_them(self) -> None:
        for is_repeated in False, True:
            group = Group(self, "--workers", "2", *SCRIPTED, start_new_session=True).becomes("ready")
            os.killpg(group.process.pid, signal.SIGINT)
            until(self, lambda: group.log().count("got signal 15") == 2)
            self.assertEqual((group.probe("ready"), group.probe("live")), (503, 200))
            (group.process.terminate if is_repeated else group.process.stdin.close)()
            group.exits(UNAVAILABLE if is_repeated else 0)
            self.assertEqual(group.log().count("got signal"), 2)

    def test_a_stop_waits_for_the_worker_behind_a_launcher(self) -> None:
        for number in signal.SIGTERM, signal.SIGHUP:
            group = Group(self, "--", "sh", "-c", '"$@"; exit', "sh", *SCRIPTED[1:],
                          preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL)).becomes("ready")
            group.process.send_signal(number)
            until(self, lambda: "got signal 15" in group.log())
            self.assertEqual((group.probe("ready"), group.probe("live")), (503, 200))
            group.process.stdin.close()
            group.exits(0)

    def test_without_probes_a_stuck_worker_is_restarted(self) -> None:
        group = Group(self, "--stuck-after", "1s", *SCRIPTED[:-1], SCRIPTED[-1] + "        signal.pause()",
                      probes=False)
        until(self, lambda: re.search(r"is stuck.*\n.*by signal 9; restarting", group.log()))

    def test_auto_counts_the_cores_that_it_may_use(self) -> None:
        core = min(os.sched_getaffinity(0))
        group = Group(self, "--workers", "auto", *SCRIPTED, preexec_fn=lambda: os.sched_setaffinity(0, [core]))
        self.assertEqual(len(children(group.becomes("ready").process.pid)), 1)

    def test_idle_and_slow_clients_do_not_block_a_probe(self) -> None:
        group = Group(self, *SCRIPTED)
        *_, slow = [self.enterContext(socket.create_connection(("127.0.0.1", group.port), 60)) for _ in range(40)]
        slow.sendall(b"GET /health/li")
        self.assertEqual(group.probe("other"), 404)
        slow.sendall(b"ve?x=1 HTTP/1.1\r\n\r\n")
        with slow.makefile("rb") as response:
            self.assertRegex(response.read(), rb'(?s)^HTTP/1.1 200 .*\{"live":true\}$')

    def test_mistakes_are_named(self) -> None:
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for line, code, text in [
                ("--workers 0 -- true", USAGE, "expected auto or a number"),
                ("--health 8080 -- true", USAGE, "expected HOST:PORT"),
                (f"--health 127.0.0.1:{taken} -- true", UNAVAILABLE, "in use"),
                ("--stuck-after 5ms -- true", USAGE, "at least 1s"), ("--memory 1G -- true", USAGE, "only to modules"),
                ("--module a.so -- true", USAGE, "not both"), ("-- ./absent", USAGE, "cannot run ./absent"),
                ("-- true", UNAVAILABLE, "before it was ready")]:
            result = run_troupe("work", *line.split())
            self.assertEqual((result.code, text in result.err), (code, True), result.err)


if __name__ == "__main__":
    unittest.main()
