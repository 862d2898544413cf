"""The nodes, workers and client of one protocol row in one language."""
import collections
import contextlib
import json
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import troupe_client as wire
from balancer import Balancer
from deploy import NODE_OPTIONS, Cell, Setup
from language import Failure, Language, Release, Worker
from node import Node
from safe import SafeNode

# These are the permissions that docs/workers.md names for the parts of the program.
PERMISSIONS = ["work wallet", "work sample", "feed wallet", "feed sample", "command wallet", "command sample", "status",
               "process transfer", "process approval", "process copy"]


class Row(NamedTuple):
    name: str
    play: Callable[["Testbed"], None]
    needs: str = ""  # The row does not apply to a language that lacks this.


def expect(what: str, found: Any, expected: Any) -> None:
    if found != expected:
        raise Failure("wrong", f"{what}: expected {expected!r:.400}, found {found!r:.400}")


def expect_code(what: str, answer: wire.Answer, code: int = wire.OK, naming: str = "") -> wire.Answer:
    if answer.code != code or naming not in answer.error:
        raise Failure("wrong", f"{what}: expected {wire.CODE_NAMES[code]} {naming}, "
                               f"found {wire.CODE_NAMES[answer.code]} {answer.error}")
    return answer


class Testbed:
    PHASES = ("protocol",)

    def __init__(self, language: Language, row: Row, scratch: Path, setup: Setup) -> None:
        self.cells: list[Cell] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.language, self._row, self.scratch, self.setup = language, row, scratch, setup
        self.nodes: list[Node] = []
        self.advertised: list[int] = []  # the port that each node advertises
        self.workers: list[Worker] = []  # The row fails if one of these ends.
        self.cleanup = contextlib.ExitStack()
        self._started = 0

    def run(self) -> None:
        with self.cleanup:
            try:
                files = {name: str(self.scratch / name) for name in ("DATABASE", "CALLS", "DELIVERED")}
                program = self.language.protocol
                assert program
                self._release = Release(program, program.files, "program", self.scratch, {**self.setup.env, **files})
                self._row.play(self)
                self.cells.append(Cell("right", passed=True))
            except Failure as error:
                self.cells.append(Cell(*error.args))
            except (OSError, RuntimeError, wire.CallFailed) as error:
                self.cells.append(Cell("the node fails", repr(error)))
            except (LookupError, TypeError, ValueError) as error:
                self.cells.append(Cell("malformed", f"a reply or event is not as in python/protocol.py: {error!r}"))

    # ---- nodes and workers

    def _reserve_port(self, listens: bool = False) -> int:
        """Returns a port that refuses connections until a node binds it, or one that accepts them and stays silent."""
        holder = self.cleanup.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        if listens:
            holder.listen()
        return int(holder.getsockname()[1])

    def _start_node(self, port: int, secure: bool, options: list[str]) -> None:
        options = [*NODE_OPTIONS, "--cluster", f"tcp://127.0.0.1:{self._reserve_port()}", *options]
        if self.nodes:
            options += ["--join", self.nodes[0].url]
        if self.nodes and secure:
            invited = subprocess.run([self.setup.env["TROUPE"], "cluster", "invite", "--loopback", "--data",
                                      self.nodes[0].data], env=self.setup.env, capture_output=True, text=True)
            expect(f"the exit code of troupe cluster invite ({invited.stderr})", invited.returncode, 0)
            options += ["--invite", invited.stdout.partition("--invite ")[2].split()[0]]
        data = self.scratch / f"node{len(self.nodes) + 1}"
        node = self.cleanup.enter_context((SafeNode if secure else Node)(data=str(data), args=options, port=port))
        self.cleanup.callback(lambda: data.with_suffix(".log").write_text(node.log()))
        self.cleanup.callback(node.kill9)
        self.nodes.append(node)

    def start(self, *options: str, nodes: int = 1, secure: bool = False, advertise: str = "",
              tunnel: bool = False) -> None:
        """Starts the nodes, and a worker that is given one address.

        With `advertise` that is the address of a load balancer. The nodes then advertise that "balancer", or
        "unreachable" addresses, of which the second stays silent and the others refuse connections. With `tunnel` the
        balancer leads only to the first node.
        """
        host = "tls+tcp://127.0.0.1" if secure else "tcp://127.0.0.1"
        ports = [self._reserve_port() for _ in range(nodes)]
        given = ports[0]
        if advertise:
            given = self.cleanup.enter_context(contextlib.closing(Balancer(ports[:1] if tunnel else ports))).port
        for port in ports:
            told = {"": port, "balancer": given}.get(advertise) or self._reserve_port(listens=len(self.nodes) == 1)
            self.advertised.append(told)
            self._start_node(port, secure, [*options, "--advertise-rpc", f"{host}:{told}"])
        first, self._access = self.nodes[0], {}
        self._release.env["TROUPE_URL"] = f"{host}:{given}"
        if isinstance(first, SafeNode):
            self._access = {"token": first.token("suite", "admin"), "ca": first.ca}
            self._release.env.update(TROUPE_CA=str(first.ca), TROUPE_TOKEN=first.token("worker", *PERMISSIONS))
        self.client = self.connect(*self.nodes)
        self.until("replicas on all nodes", lambda: all(
            sum(replica["voter"] for replica in group["replicas"]) == nodes and not group["moving"]
            for group in self.client.cluster()["groups"]))
        self.replace_worker()

    def connect(self, *nodes: Node) -> wire.RetryingClient:
        return self.cleanup.enter_context(
            wire.RetryingClient(",".join(node.url for node in nodes), deadline_s=self.setup.seconds, **self._access))

    def spawn(self, **env: str) -> Worker:
        self._started += 1
        worker = Worker(self._release, f"worker{self._started}", "", env)
        self.cleanup.callback(worker.kill)
        return worker

    def replace_worker(self) -> None:
        """Kills the worker, if there is one, and starts another, which has no state of any entity."""
        for worker in self.workers:
            worker.kill()
        self.workers = [self.spawn()]
        self.await_sessions()

    def sessions(self, node: Node, field: str) -> list[Any]:
        """Returns one field of each session in the node's status."""
        with self.connect(node) as client:
            return [session.get(field, 0) for session in client.status().get("sessions", [])]

    def await_sessions(self) -> None:
        """Waits until each running node has exactly one session with the worker."""
        for node in filter(Node.running, self.nodes):
            self.until_equal(f"the sessions at {node.url}", lambda: self.sessions(node, "name"), [self.workers[0].name])

    # ---- waiting and asking

    def until(self, what: str, done: Callable[[], Any]) -> None:
        self.until_equal(what, lambda: bool(done()), True)

    def until_equal(self, what: str, look: Callable[[], Any], expected: Any) -> None:
        deadline, pause = time.monotonic() + self.setup.seconds, .01
        while (found := look()) != expected:
            for worker in filter(Worker.ended, self.workers):
                raise Failure("a worker ends", worker.log())
            if time.monotonic() > deadline or self.setup.interrupted.wait(pause):
                raise Failure("stuck", f"{what}: expected {expected!r:.400}, found {found!r:.400}")
            pause = min(pause * 1.3, .25)

    def send(self, wallet: str, command: str, **fields: Any) -> wire.Answer:
        self.counts["commands"] += 1
        return expect_code(f"{command} to {wallet}", self.client.command("wallet", wallet, command, fields))

    def balances(self, *wallets: str) -> list[int]:
        answers = self.client.send_batch([wire.query("wallet", wallet, "Get") for wallet in wallets])
        return [expect_code("Get", answer).payload["balance"] for answer in answers]

    def notes(self, wallet: str) -> list[str]:
        events = self.client.events("wallet", wallet).events
        return [event.payload["text"] for event in events if event.manifest == "Noted"]

    def lines(self, variable: str) -> list[Any]:
        """Returns the complete lines of JSON in the file that a variable of the worker names."""
        path = self.scratch / variable
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []
