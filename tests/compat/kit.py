"""What the checks share. Each test runs in a temporary directory, with the programs that are installed in PREFIX and
the packages of this checkout.

    RELEASE/check.py PREFIX [OPTIONS OF UNITTEST]
"""
import contextlib
import http.client
import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import unittest
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
sys.path[1:1] = [str(ROOT / "tests/integration"), str(ROOT / "tests/client"), str(ROOT / "sdk/python")]
from node import Node, until  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402

type Name = tuple[str, str, int]  # an event's type, id and sequence number

PATIENCE = 120  # seconds for anything that has to happen
WRITE_AND_VIEW = "--roles", "write,view"
JVM = "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"  # These programs end before the optimizing compiler pays off.
# The recorded clusters, and one outlet, have addresses from port 27900 on. Whoever listens here may use them.
LOCK_PORT = 27949


def use(prefix: str) -> None:
    """Makes this process and its children use that installation."""
    prefix = os.path.abspath(prefix)
    if not os.path.exists(prefix + "/bin/trouped"):
        sys.exit(f"there is no {prefix}/bin/trouped; run `make install PREFIX={prefix}`")
    for name in [name for name in os.environ if name.startswith("TROUPE")] + ["MAKEFLAGS", "MFLAGS"]:
        os.environ.pop(name, None)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Compiling the package costs more than most of these programs.
    os.environ.update(TROUPED=prefix + "/bin/trouped", TROUPE=prefix + "/bin/troupe", TROUPE_CONTEXT="none",
                      PKG_CONFIG_PATH=prefix + "/lib/pkgconfig", PYTHONPATH=str(ROOT / "sdk/python"), LC_ALL="C.UTF-8")


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    use(sys.argv.pop(1))
    unittest.main(verbosity=2)


@cache
def make(target: str) -> None:
    """Builds a package of this checkout. The lock is for checks that run side by side."""
    subprocess.run(["flock", __file__, "make", "-s", "--no-print-directory", "-C", ROOT, target], check=True)


def parsed(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text


def lacks(actual: Any, expected: Any, at: str = "response") -> str:
    """Says where `actual` falls short of `expected`, or returns "". Objects may have more fields, but lists have the
    same elements in the same order. Text that is JSON is compared as such, and a type stands for any value of it."""
    if isinstance(expected, type):
        return "" if isinstance(actual, expected) else f"{at}: {actual!r} is no {expected.__name__}"
    if isinstance(expected, dict) and isinstance(actual, dict):
        shorts = (lacks(actual[name], value, f"{at}.{name}") if name in actual else f"{at} has no {name!r}: {actual}"
                  for name, value in expected.items())
        return next(filter(None, shorts), "")
    if isinstance(expected, list) and isinstance(actual, list) and len(actual) == len(expected):
        return next(filter(None, (lacks(*pair, f"{at}[{i}]") for i, pair in enumerate(zip(actual, expected)))), "")
    if isinstance(expected, str) and isinstance(actual, str) and isinstance(parsed(expected), dict | list):
        return lacks(parsed(actual), parsed(expected), at)
    return "" if actual == expected else f"{at}: {actual!r}, expected {expected!r}"


def name_of(event: Any) -> Name:
    return event["type"], event["id"], event["seq"]


def lines_of(path: str) -> list[list[str]]:
    """Returns the words of each line of a file that a worker appends to."""
    return [line.split() for line in Path(path).read_text().splitlines()] if os.path.exists(path) else []


class Case(unittest.TestCase):
    """`here` is the release's directory. `url` and `http_address` belong to the node that was started last."""

    maxDiff = None
    url = ""
    http_address: tuple[str, int]

    def setUp(self) -> None:
        self.here = Path(str(sys.modules[type(self).__module__].__file__)).resolve().parent
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))))

    def same(self, actual: Any, expected: Any) -> None:
        if short := lacks(actual, expected):
            self.fail(short)

    def becomes(self, look: Callable[[], Any], expected: Any) -> None:
        """Waits until what `look` returns lacks nothing of `expected`."""
        try:
            until(self, lambda: not lacks(look(), expected), PATIENCE)
        except self.failureException:
            if short := lacks(look(), expected):
                raise self.failureException(short) from None

    # ---- programs

    def unpack(self, name: str) -> str:
        """Unpacks an archive of stores/, and returns its directory."""
        with tarfile.open(next(self.here.glob(f"stores/{name}.tar.*"))) as tar:
            tar.extractall(name)
        return os.path.abspath(name + "/data")

    def store(self, name: str) -> str:
        """Unpacks and verifies a data directory."""
        data = self.unpack(name)
        self.troupe("verify", data)
        return data

    def restore(self, backup: str, data: str, *options: str) -> str:
        self.troupe("restore", backup, "--data", data, *options)
        return data

    def start(self, data: str, *options: str) -> Node:
        node: Node = self.enterContext(Node(data, options, timeout=PATIENCE))
        self.url, self.http_address = node.url, node.http
        return node

    def take_fixed_ports(self) -> None:
        def take() -> socket.socket | None:
            with contextlib.suppress(OSError):
                return socket.create_server(("127.0.0.1", LOCK_PORT))
            return None

        self.enterContext(until(self, take, 5 * PATIENCE))

    def run_program(self, *command: str | Path, cwd: str = ".", **env: str) -> str:
        """Runs a program that must succeed, and returns its output."""
        done = subprocess.run(command, cwd=cwd, env={**os.environ, **env}, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=5 * PATIENCE)
        self.assertEqual(done.returncode, 0, f"{command}: {done.stdout[-8000:]}")
        return done.stdout

    def spawn(self, *command: str, **env: str) -> subprocess.Popen[bytes]:
        """Starts a program for the node, until the test ends. The program writes to the test's own output."""
        process = self.enterContext(subprocess.Popen(command, env={**os.environ, "TROUPE_URL": self.url, **env},
                                                     stdin=subprocess.DEVNULL, process_group=0))
        self.addCleanup(self.kill, process)
        return process

    def kill(self, process: subprocess.Popen[bytes]) -> None:
        """Kills the program's children too, since `troupe work` has some."""
        if process.poll() is None:
            os.killpg(process.pid, 9)
            process.wait()

    def work(self, *command: str, **env: str) -> subprocess.Popen[bytes]:
        """Starts a worker, and returns when the node has accepted it."""
        def is_accepted() -> bool:
            self.assertIsNone(worker.poll(), f"{command} has ended")
            return any(one["name"].endswith(f":{worker.pid}") for one in self.http("GET", "/v1/status")[1]["sessions"])

        worker = self.spawn(*command, **env)
        until(self, is_accepted, PATIENCE)
        return worker

    def copy(self, directory: str) -> None:
        shutil.copytree(self.here / directory, ".", dirs_exist_ok=True)

    def build_module(self, directory: str) -> None:
        self.run_program("make", "-C", shutil.copytree(self.here / directory, directory))

    def link_typescript(self) -> None:
        """Makes the working directory a project that has the package."""
        make("typescript")
        os.symlink(ROOT / "build/typescript/node_modules", "node_modules")
        Path("package.json").write_text('{"type": "module"}')

    def compile_java(self, *sources: str | Path) -> list[str]:
        """Returns the command that runs one of the classes, without the name of the class."""
        make("build/java/lib.ok")
        classes = f"{ROOT}/build/java/lib/*:classes"
        self.run_program("javac", *("-J" + option for option in JVM), "-cp", classes, "-d", "classes",
                         "-processor", "io.troupe.processor.TroupeProcessor", *sources)
        return ["java", "-ea", *JVM, "-cp", classes]

    # ---- calls

    def call(self, *words: str) -> tuple[int, list[Any], str]:
        """Runs `troupe`. Returns its exit code, the lines of its output as JSON where they are, and its errors."""
        done = subprocess.run([os.environ["TROUPE"], *words], env={**os.environ, "TROUPE_URL": self.url},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
        return done.returncode, [parsed(line) for line in done.stdout.splitlines()], done.stderr

    def troupe(self, *words: str) -> list[Any]:
        code, lines, error = self.call(*words)
        self.assertEqual(code, 0, f"troupe {shlex.join(words)}: {lines} {error}")
        return lines

    def retry(self, *words: str) -> None:
        """Runs `troupe` until it succeeds, for a command that fails while a consumer is behind."""
        self.becomes(lambda: done if (done := self.call(*words))[0] else None, None)

    def http(self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None) -> list[Any]:
        """Returns the status, and the body as JSON if it is. `body` is sent as JSON."""
        with contextlib.closing(http.client.HTTPConnection(*self.http_address, timeout=PATIENCE)) as connection:
            content = {} if body is None else {"Content-Type": "application/json"}
            connection.request(method, path, None if body is None else json.dumps(body), content | (headers or {}))
            response = connection.getresponse()
            return [response.status, parsed(response.read().decode())]

    def send(self, entity: str, command: str, **fields: Any) -> Any:
        status, response = self.http("POST", f"/v1/{entity}/{command}", fields)
        self.assertEqual(status, 200, f"{entity} {command}: {response}")
        return response

    def state(self, entity: str) -> Any:
        response = self.http("GET", "/v1/" + entity)[1]
        return response.get("state", response)

    def client(self) -> TroupeClient:
        host, port = self.url.split(",")[0].removeprefix("tcp://").split(":")
        return TroupeClient(host, int(port), timeout=PATIENCE)

    def feed(self, type_: str = "", as_json: bool = True) -> Iterator[Any]:
        with self.client() as client:
            position, more = "", True
            while more:
                events, position, _, more = client.feed(position, type=type_, json=as_json)
                yield from events

    def stories(self, type_: str) -> dict[str, list[str]]:
        """Returns the names of each entity's events."""
        found = defaultdict(list)
        for event in self.feed(type_):
            found[event.id].append(event.manifest)
        return dict(found)

    def checksums(self) -> dict[Name, str]:
        """Returns a checksum of each event as it is stored, whatever upcasters make of it."""
        return {(one.type, one.id, one.seq): f"{zlib.crc32(one.payload):08x}" for one in self.feed(as_json=False)}

    def ask(self, question: str) -> list[Any]:
        """Takes the words of a `troupe` command, or METHOD PATH [BODY] [HEADER:VALUE]..., and returns lines."""
        words = shlex.split(question)
        if len(words) == 2 and words[0] == "state":  # The route has the same response, and starts no program.
            type_, id_ = words[1].split("/", 1)
            words = ["GET", f"/v1/{type_}/{quote(id_, safe='')}"]
        if not words[0].isupper():
            code, lines, error = self.call(*words)
            if words[0] == "feed":  # There is no order between shards.
                lines.sort(key=lambda event: event["shard"])
            return lines if code < 2 else [error.strip()]
        body = parsed(words.pop(2)) if len(words) > 2 and words[2].startswith("{") else None
        status, response = self.http(words[0], words[1], body, dict(word.split(":", 1) for word in words[2:]))
        if status >= 400:
            return [{"status": status, "answer": response}]
        return list(response.splitlines()) if isinstance(response, str) else [response]

    # ---- comparisons with expected/STORE

    def expected(self, store: str, name: str) -> list[str]:
        return (self.here / "expected" / store / name).read_text().splitlines()

    def check_events(self, store: str) -> None:
        """events.jsonl has all events. What a node writes by itself when it opens the store follows them."""
        wanted = [json.loads(line) for line in self.expected(store, "events.jsonl")]
        ends = {event["shard"]: event["offset"] for event in wanted}
        found = sorted((event for event in self.troupe("feed") if event["offset"] <= ends.get(event["shard"], -1)),
                       key=lambda event: event["shard"])
        self.assertEqual(list(map(name_of, found)), list(map(name_of, wanted)))
        checksums = self.checksums()
        for actual, event in zip(found, wanted):
            self.assertEqual(checksums[name_of(event)], event.pop("crc32"), f"the stored bytes of {name_of(event)}")
            self.assertEqual(lacks(actual, event, str(name_of(event))), "")

    def check_answers(self, store: str, only: str = "") -> None:
        """answers.txt has questions for `ask`, each followed by its response. A repeated command must get its first
        response. Views may be behind, and what a crash interrupted is finished first."""
        lines = self.expected(store, "answers.txt")
        starts = [i for i, line in enumerate(lines) if line.startswith("$ ")]
        for start, end in zip(starts, [*starts[1:], len(lines)]):
            if (question := lines[start][2:]).startswith(only):
                try:
                    self.becomes(lambda: self.ask(question), [parsed(line) for line in lines[start + 1:end] if line])
                except self.failureException as error:
                    error.add_note(question)
                    raise

    def check_goes_on(self, *deleted: Name) -> None:
        """A new command follows the old ones, and a view, which goes on from its position, counts it once."""
        total = self.ask("view bank_totals totals")[0]["total"]
        before, = self.ask("query account/alice Balance")
        done, = self.ask("""send account/alice Deposit '{"amount": 5}'""")
        self.same(done, {"seq": before["seq"] + 1, "reply": {"balance": before["reply"]["balance"] + 5}})
        self.same(self.ask(f"view bank_totals totals --position {done['shard']}:{done['offset']}"),
                  [{"total": total + 5}])
        self.check_sweep(*deleted)

    def check_sweep(self, *deleted: Name) -> None:
        """A sweep removes an entity that is deleted now and the events `deleted`, and no other event."""
        before = self.checksums()
        self.retry("cluster", "upgrade")
        self.send("account/swept", "Open")
        self.retry("delete", "account/swept", "--why", "a check")
        self.retry("sweep", "--now")
        after = self.checksums()
        self.assertCountEqual([name for name, _ in before.items() - after.items()], deleted)
        self.assertNotIn(("account", "swept", 1), after)

    def check_store(self, store: str, *options: str) -> Node:
        """Opens a store of the examples, and compares its events and responses."""
        node = self.start(self.store(store), *WRITE_AND_VIEW, *options)
        self.check_events(store)
        self.check_answers(store)
        return node

    def check_cluster(self) -> None:
        """Opens the store "cluster", whose three nodes remember each other's addresses."""
        self.take_fixed_ports()
        up = self.enterContext(subprocess.Popen(
            [os.environ["TROUPE"], "cluster", "up", "3", "--dir", self.unpack("cluster"), "--", *WRITE_AND_VIEW],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True))
        self.addCleanup(up.terminate)
        self.url = next(line.split()[1] for line in up.stdout or () if line.startswith("ready "))
        self.http_address = "127.0.0.1", int(self.url.split(",")[0].rsplit(":")[-1]) + 10
        self.check_events("cluster")
        self.check_answers("cluster")
        self.check_goes_on()
        self.assertEqual({len(shard["replicas"]) for shard in self.troupe("cluster", "check", "--json")}, {3})
        up.terminate()
        self.assertEqual(up.wait(PATIENCE), 0)
