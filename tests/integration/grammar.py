#!/usr/bin/env python3
"""The table of commands, as `troupe help` shows it: help, examples, aliases, shared values, and contexts.

    python3 tests/integration/grammar.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import functools
import gzip
import os
import pty
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
import tempfile
import termios
import unittest
from datetime import datetime, timezone
from typing import Any, Callable, Iterator

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, Result, run_troupe  # noqa: E402
from node import ROOT, Node, let_the_clock_move, troupe, trouped, until, well_known_ports  # noqa: E402
from safe import SafeNode  # noqa: E402
from terminal import Counter, Worker, on_screen  # noqa: E402
from work_module import module  # noqa: E402
from troupe_client import OK, REPEATABLE, TroupeClient  # noqa: E402

FIXTURES = os.path.join(ROOT, "tests", "fixtures")
DENIED = 4


@functools.cache
def helps() -> dict[str, str]:
    pages = re.split(r"(?m)^(?=Usage: )", run_troupe("help", "all").out)[1:]
    return {re.findall(r"troupe ([a-z-]+(?: [a-z-]+)?) ", page)[0]: page for page in pages}


def examples(name: str) -> list[str]:
    section = helps()[name].partition("\nExamples:\n")[2].partition("\n\n")[0]
    return [line.strip() for line in re.sub(r"\\?\n    ", "", section).splitlines()]


class Shell(unittest.TestCase):
    """A user's shell in an empty directory, which is the home directory too."""
    client: TroupeClient  # prepares and awaits states, which is much cheaper than a start of troupe

    def setUp(self) -> None:
        self.home = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        os.mkdir(self.path("bin"))
        for name, program in ("troupe", troupe()), ("trouped", trouped()):
            os.symlink(os.path.abspath(program), self.path("bin/" + name))
        for name in "python", "python3":
            self.write("bin/" + name, '#!/bin/sh\nexec "%s" "$@"\n' % sys.executable)
            os.chmod(self.path("bin/" + name), 0o755)
        self.env = {name: value for name, value in os.environ.items() if not name.startswith(("TROUPE_", "XDG_"))}
        self.env |= {"HOME": self.home, "PATH": self.path("bin") + os.pathsep + os.environ["PATH"],
                     "PYTHONPATH": os.path.join(ROOT, "sdk", "python")}

    def path(self, name: str) -> str:
        return os.path.join(self.home, name)

    def write(self, name: str, text: str) -> None:
        with open(self.path(name), "w") as file:
            file.write(text)

    def sh(self, line: str, code: int | None = DONE, says: str = "", **env: str) -> Result:
        done = Result(subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=self.home, env=self.env | env,
                                     stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120))
        self.assertIn(code, (None, done.code), "%s\n%s%s" % (line, done.out, done.err))
        self.assertIn(says, done.out + done.err, line)
        return done

    @contextlib.contextmanager
    def running(self, line: str, may_end: bool = False) -> Iterator[Any]:
        """Runs a command until the end of the block, and yields a function that reads its output so far."""
        def output() -> str:
            with open(log.name) as file:
                return file.read()

        with tempfile.NamedTemporaryFile(dir=self.path("bin")) as log, subprocess.Popen(
                ["bash", "-c", "exec " + line], cwd=self.home, env=self.env, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log) as process:
            try:
                yield output
                self.assertIn(process.poll(), (None, DONE) if may_end else (None,), output())
            finally:
                process.send_signal(signal.SIGTERM)

    def consumer(self, name: str) -> dict[str, Any]:
        return next((one for one in self.client.status()["consumers"] if one["name"] == name), {})

    def send(self, entity: str, command: str, **fields: Any) -> str:
        """Returns the position of the event."""
        command_id = os.urandom(8).hex()

        def attempt() -> Any:
            answer = self.client.command(*entity.split("/"), command, fields, command_id=command_id)
            return answer.code not in REPEATABLE and answer
        answer = until(self, attempt)
        self.assertEqual(answer.code, OK, answer)
        return "%d:%d" % (answer.shard, answer.offset)

    def wait_for(self, name: str, state: str) -> None:
        until(self, lambda: self.consumer(name).get("state") == state)


class Help(unittest.TestCase):
    def test_every_command_has_help_that_fits_and_an_example(self) -> None:
        self.assertCountEqual(helps(), re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+)?)\s", run_troupe("help").out))
        for name, text in helps().items():
            with self.subTest(name):
                self.assertLessEqual(max(map(len, text.splitlines())), 100)
                self.assertTrue([one for one in examples(name) if not one.startswith(tuple(NOT_RUN))])

    def test_every_list_has_the_same_form_when_it_is_empty(self) -> None:
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        node = self.enterContext(Node(args="--shards 1 --examples no --roles write,view --projection none".split()))
        lists = {name for name, text in helps().items() if re.search(r"(?m)^(Usage|Alias): troupe \S+ list\b", text)}
        lists -= {"cluster status", "backup list"}  # A cluster has a node, and a path without backups is an error.
        of_a_type = {"entities": "entities counter", "events": "events counter/none"}
        for name in sorted(lists, key=of_a_type.__contains__):
            if name in of_a_type:
                Worker(node.url, Counter()).close()
            with self.subTest(name):
                shown = on_screen(node.url, *of_a_type.get(name, name).split(), XDG_CONFIG_HOME=home, NO_COLOR="1")
                self.assertRegex(shown, r"\ANo [a-z ]+ found\.\n\Z")


# The examples that are only parsed, as test_options.c parses all, and why.
NOT_RUN = {
    "troupe dev src/main": "needs Maven; tests/interop/java_project.py runs it",
    "troupe dev app.ts": "needs Node.js; develop.py runs it",
    "troupe rehearse --sample 5% --type order -- node": "needs Node.js; rehearsal.py runs it",
    "troupe work --workers auto": "starts a program for each core; work_group.py runs it",
    "troupe rehearse --backup": "starts a node and two programs; rehearsal.py runs it",
    "troupe inlet add stripe": "needs a mapper and a secret; inlets.py runs it",
    "troupe cluster up 5": "five more nodes would show nothing that three do not",
    "troupe bench --stages": "runs at full load for 40 s; benchmarks.py has shorter stages",
}
# The examples that run and may exit with 1, with what they then print. The first five lack a state that is
# costly to reach. The last two do their work, and then ask for a rebuild of the views.
REFUSED_WITH = {
    "troupe inlet skip": "has not stopped",
    "troupe inlet drop": "no such message",
    "troupe outlet skip": "has no failing event",
    "troupe projection take-over": "belongs to this cluster already",
    "troupe release drop order": "order has events",
    "troupe erase customer/42 --why": "1  events changed",
    "troupe redact": "1  events changed",
}


class Examples(Shell):
    """Runs each example as the help prints it, but with the test's own hosts, paths and positions."""

    def setUp(self) -> None:
        super().setUp()
        self.left = {name: [one for one in examples(name) if not one.startswith(tuple(NOT_RUN))] for name in helps()}
        self.ours = {"/backup/shop": "backup/shop", "/etc/troupe/backup-keys": "keys",
                     "rclone lsf remote:shop": "ls backup/shop", "rclone delete --files-from - remote:shop": "cat",
                     "--expires 30m": "--expires 30m --loopback", "ssh n2 systemctl restart trouped": "true"}

    def take(self, name: str) -> str:
        line = self.left[name].pop(0)
        for theirs, own in self.ours.items():
            line = line.replace(theirs, own)
        for url in re.findall(r"\S+://\S+", line):
            self.assertIn(url, self.ours.values(), "the test must not call what it has not set up")
        return line

    def example(self, name: str, at: str = "12:345") -> None:
        line = self.take(name).replace("12:345", at)
        refusal = next((text for start, text in REFUSED_WITH.items() if line.startswith(start)), "")
        with self.subTest(name):
            self.assertIn(self.sh(line, None if refusal else DONE, refusal).code, (DONE, REFUSED))

    def all_of(self, *names: str, at: str = "12:345") -> None:
        for name in names:
            while self.left[name]:
                self.example(name, at=at)

    def endless(self, name: str, shows: str, meanwhile: Callable[[], Any] = lambda: True) -> None:
        with self.running(self.take(name)) as output:
            until(self, lambda: meanwhile() and shows in output())

    def mark_time(self) -> None:
        let_the_clock_move()
        self.ours["2026-11-29T12:00:00Z"] = datetime.now(timezone.utc).isoformat(timespec="milliseconds")
        let_the_clock_move()

    def test_every_example_runs(self) -> None:
        self.all_of("version", "help", "init", "completion", "proto")
        os.mkdir(self.path("backup"))
        with SafeNode(data=self.path("troupe-data"), args=["--shards", "2", "--roles", "write,view"]) as node, \
                socket.create_server(("127.0.0.1", 0)) as receiver, node.local() as self.client:
            receiver.settimeout(60)
            address = "127.0.0.1:%d" % receiver.getsockname()[1]
            self.ours |= {"tcp://10.0.0.2:7470": node.url, "tcp://old:7470": node.url, "tls+tcp://n1:7470": node.url,
                          "tcp://127.0.0.1:7490": "tcp://" + address,
                          "kafka://broker:9092/orders": "kafka://%s/orders" % address,
                          "https://crm.example/events": "http://%s/events" % address}
            self.access(node)
            self.entities(receiver)
            self.views()
            self.modules()
            with self.running("python %s/help/app.py" % FIXTURES):
                self.wait_for("sales", "running")
                self.sagas()
                self.timers_and_outlets()
                self.worker_projection()
                self.removing()
            until(self, lambda: not self.consumer("sales")["owners"])
            self.all_of("projection remove", "release drop")
            self.loads()
        self.all_of("verify", "cluster recover")
        well_known_ports(self)
        self.endless("dev", "the node is at")
        self.cluster()
        self.assertEqual({name: left for name, left in self.left.items() if left}, {})

    def access(self, node: SafeNode) -> None:
        self.sh(self.take("token add") + " > token")
        self.sh(self.take("cluster authority") + " --data troupe-data")
        self.env |= {"TROUPE_URL": node.url, "TROUPE_CA": self.path("ca.pem"), "TROUPE_TOKEN_FILE": self.path("token")}
        self.all_of("token add", "token list", "token revoke", "whoami", "cluster invite", "context add",
                    "context select", "context list", "context status", "context remove", "status", "usage", "types",
                    "describe")
        self.sh(self.take("login"), USAGE, "offers no login")  # single_sign_on.py has a provider.
        self.all_of("logout")
        self.endless("audit", "shop")
        self.env["TROUPE_URL"] = "ipc://%s/local.sock" % node.data  # which spares each command a handshake

    def entities(self, receiver: socket.socket) -> None:
        for name in "alice", "bob", "ann":
            self.send("account/" + name, "Open")
        self.all_of("send", "query", "entities")
        self.mark_time()
        self.all_of("state")
        self.endless("events", '"seq":3')
        self.endless("feed", "Deposited", lambda: self.send("account/bob", "Deposit", amount=1))
        with self.running(self.take("queue")):
            receiver.accept()[0].close()
        self.all_of("events", "feed")

    def views(self) -> None:
        self.all_of("view", at=self.send("account/alice", "Deposit", amount=1))
        self.endless("projection list", "account_list")
        self.all_of("projection status", "projection pause", "projection resume", "consumer list", "consumer status",
                    "consumer pause", "consumer resume", "projection rebuild", "projection swap-back",
                    "projection drop-old", "projection parked", "projection reset")

    def place(self, id_: int, item: str, state: str, process: str = "checkout") -> str:
        at = self.send("order/%d" % id_, "Place", item=item)
        shard, offset = at.split(":")

        def runs() -> Any:
            answer = self.client.query("$runs", shard, "Runs", {"process": process, "offset": int(offset)})
            return answer.payload.get("runs", []) if answer.code == OK else []
        until(self, lambda: any(run["state"] == state for run in runs()))
        return at

    def sagas(self) -> None:
        shop = "python %s/stuck/app.py %s " % (FIXTURES, self.env["TROUPE_URL"])
        with self.running(shop + "chekout"):
            self.wait_for("chekout", "running")
            self.place(16, "tea", "done", "chekout")
        until(self, lambda: not self.consumer("chekout")["owners"])
        with self.running(shop + "checkout"):
            self.wait_for("checkout", "needs start")
            self.all_of("process start", "process pause", "process resume", "process list", "process status")
            self.all_of("process result", "process runs", at=self.place(17, "tea", "done"))
            self.all_of("process cancel", at=self.place(18, "costly", "waiting"))
            self.all_of("process skip", at=self.place(19, "bug", "halted"))
            self.all_of("consumer skip", at=self.place(20, "bug", "halted"))
            self.all_of("process continue", at=self.place(21, "changed", "halted"))
            os.mkdir(self.path("src"))
            self.sh("troupe generate python --out shop.py")
            self.all_of("generate", "release list")
            self.backups()
        until(self, lambda: not self.consumer("checkout")["owners"])
        self.all_of("process remove")

    def timers_and_outlets(self) -> None:
        self.send("cart/17", "Add", text="1")
        self.all_of("timer remove", "timers", "schedule add", "schedule list", "schedule next", "schedule pause",
                    "schedule resume", "schedule run", "schedule remove", "effects list", "effects retry",
                    "effects drop", "outlet add", "outlet list", "outlet status", "outlet pause", "outlet resume")
        self.all_of("outlet skip", "outlet take-over", "outlet remove", "consumer remove")
        self.write("rules.json", '{"ignore": true}')
        self.sh(self.take("inlet add"), None, "the inlet is added")
        self.all_of(*(name for name in self.left if name.startswith("inlet ")))

    def worker_projection(self) -> None:
        at = self.send("cart/18", "Add", text="no number")
        self.wait_for("sales", "stopped")
        self.sh("troupe projection rebuild sales")  # The rebuild stops at the same event.
        self.all_of("projection abort", "projection skip")
        until(self, lambda: self.consumer("sales")["parked"])
        self.all_of("projection redrive", "projection drop", "projection take-over", at=at)

    def modules(self) -> None:
        self.write("events.csv", "type,id,seq,event,data,timeMs\naccount,eve,1,AccountOpened,{},1700000000000\n")
        self.all_of("import")
        shutil.copy(module("docs/tutorial"), self.path("shop.so"))
        with self.running(self.take("work")):
            until(self, lambda: "todo" in str(self.client.status().get("workerTypes")))
            self.all_of("rehearse")

    def backups(self) -> None:
        self.mark_time()
        self.example("backup")
        self.all_of("backup list", "backup verify", "backup expired")
        self.example("restore")
        shutil.rmtree(self.path("restored"))
        self.example("restore")
        self.example("restore")
        with self.running(self.take("restore"), may_end=True) as output:
            until(self, lambda: "caught up" in output())
            self.all_of("standby status", "standby promote")
        shutil.rmtree(self.path("backup/shop"))
        self.example("backup")
        self.ours["s3://acme/shop"] = "backup/followed"  # backup_follow.py has a bucket.
        self.write("backup.key", "5a" * 32)
        self.endless("backup", "encrypted")

    def removing(self) -> None:
        self.send("customer/42", "Register", name="Ann")
        self.send("account/ann", "Deposit", amount=1, ref="secret")
        self.all_of("erase", "redact", "delete", "keep", "sweep", "sweep status")

    def loads(self) -> None:
        with open(FIXTURES + "/flight/ssim-made/b00-good.ssim", "rb") as file:
            with gzip.open(self.path("summer.ssim.gz"), "wb") as packed:
                packed.write(file.read())
        self.write("rotations.csv", "rotation,airplane,carrier,flight,suffix,dep,day,arr,std\n"
                                    "R,,ZZ,1,,FRA,2026-06-01,LHR,0800\n")
        self.write("airports.csv", "code,min_ground_minutes\nFRA,30\n")
        self.all_of("load ssim")
        self.ours |= {"--rate 5000 --seconds 1m": "--rate 500 --seconds 100ms --entities 9",
                      "--query Balance": "--query Balance --seconds 100ms --entities 9 --callers 2 > after.json"}
        self.all_of("bench")

    def cluster(self) -> None:
        self.env = {name: value for name, value in self.env.items() if not name.startswith("TROUPE_")}
        with self.running(self.take("cluster up") + " -- --shards 16 --examples no") as output:
            self.env["TROUPE_URL"] = until(self, lambda: re.search(r"(?m)^ready (.*)\n", output()))[1]
            self.endless("cluster status", "n3")
            self.all_of("cluster can-stop", "cluster check", "cluster scrub", "cluster upgrade", "cluster move",
                        "cluster configure")
            self.sh("troupe cluster configure --replication 1")
            self.all_of("cluster drain", "cluster remove")


class Verbs(Shell):
    def setUp(self) -> None:
        super().setUp()
        self.node = self.enterContext(Node(args=["--shards", "2", "--roles", "write,view"]))
        self.env["TROUPE_URL"] = self.node.url
        self.client = self.enterContext(TroupeClient(self.node.host, self.node.port))
        self.wait_for("account_list", "running")
        self.at = self.send("account/a", "Open")

    def test_nouns_and_values_mean_the_same_everywhere(self) -> None:
        for line, count in {"events account/a --from beginning": 1, "feed --type account --from begin": 1,
                            "feed --type account --from now": 0, "state account/a --position " + self.at: 1}.items():
            self.assertEqual(len(self.sh("troupe " + line).lines), count, line)
        self.sh("troupe projection reset account_list --to now")
        self.sh("troupe query account/a Balance --position 7:1", USAGE, "--position names the wrong shard")
        self.sh("troupe entities list", USAGE, '"list"')  # As before the alias, this names a type.
        self.sh("troupe entity status account/a --json --watch | head -1", says="{")
        self.sh("troupe subscriptions", USAGE, "see troupe consumer list")
        self.sh("troupe entities account > /dev/full", UNAVAILABLE, "output could not be written")
        self.sh("troupe backup add && test -d add")
        with self.running("troupe events account/a --from end --follow") as output:
            until(self, lambda: self.send("account/a", "Deposit", amount=1) and "Deposited" in output())
            self.assertNotIn("Opened", output())

    def test_a_closed_pipe_is_no_error_and_a_full_disk_is(self) -> None:
        reader, writer = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, writer)
        for line in ("help all", "completion bash", "status", "types", "entities account", "events account/a --follow",
                     "state account/a", "usage", "consumer list", "cluster status --watch", "projection list --watch"):
            done = subprocess.run(["troupe", *line.split()], env=self.env, stdout=writer, stderr=subprocess.PIPE,
                                  timeout=120)
            self.assertEqual((done.returncode, done.stderr), (DONE, b""), line)
        self.sh("troupe completion bash > /dev/full", UNAVAILABLE, "output could not be written")

    def test_consumer_finds_the_kind_and_does_not_guess(self) -> None:
        held = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.sh("troupe outlet add account_list --to http://127.0.0.1:%d/" % held.getsockname()[1])
        self.sh("troupe consumer remove account_list", USAGE, "write KIND/NAME")
        self.assertEqual(self.sh("troupe consumer pause outlet/account_list --json").answer["state"], "paused")
        self.sh("troupe consumer pause outlet/account_list --database x", USAGE, "is no projection")
        self.sh("troupe consumer remove outlet/account_list")
        self.sh("troupe outlet remove --json --help")
        self.sh("troupe consumers pause account_list")
        self.sh("troupe projection status account_list", says="paused")
        self.sh("troupe consumer skip account_list 1:1", USAGE, "takes NAME")
        self.sh("troupe consumer pause nobody", USAGE, 'there is no consumer "nobody"')
        self.wait_for("transfers", "running")
        self.sh("troupe consumer pause transfers", USAGE, "such as projection/transfers")

    def test_a_subscription_has_its_own_kind(self) -> None:
        self.sh("""troupe query '$consumers/cache' Join '{"kind": "KIND_PROJECTION", "subscription": true}'""")
        until(self, lambda: self.consumer("cache"))
        self.assertEqual(self.sh("troupe consumer status subscription/cache --json").answer["kind"], "subscription")


class Contexts(Shell):
    def setUp(self) -> None:
        super().setUp()
        self.node = self.enterContext(SafeNode(args=["--shards", "1", "--examples", "no"]))
        self.token, self.other = self.node.token("saved", "read"), self.node.token("other", "read")
        self.write("token", "\ufeff%s\r\n" % self.token)
        shutil.copy(str(self.node.ca), self.path("the #1 ca.pem"))
        self.sh("troupe context add prod --url %s --ca 'the #1 ca.pem' --token-file token" % self.node.url)
        self.sh("troupe context select prod && rm token")
        self.file = ".config/troupe/contexts/prod.conf"

    def test_options_beat_the_environment_which_beats_the_context(self) -> None:
        self.sh("cd / && troupe whoami", says="saved")
        self.sh("troupe whoami", says="other", TROUPE_TOKEN=self.other)
        self.sh("troupe context status", says="overrides the saved token", TROUPE_TOKEN=self.other)
        self.assertEqual(self.sh("troupe context status").err, "")
        self.sh("troupe whoami --context prod", says="saved", TROUPE_TOKEN=self.other, TROUPE_URL="nonsense")
        self.sh("troupe context add second", TROUPE_URL=self.node.url, TROUPE_TOKEN=self.other,
                TROUPE_CA=str(self.node.ca))
        self.sh("troupe whoami", says="other", TROUPE_CONTEXT="second")
        self.sh("troupe whoami --context prod", says="saved", TROUPE_CONTEXT="second")
        self.assertEqual([(one["name"], one["current"]) for one in self.sh("troupe contexts").lines],
                         [("prod", True), ("second", False)])
        self.sh("troupe context status", says="no context is in use", TROUPE_CONTEXT="none")
        self.sh("troupe context remove prod && troupe context status", says="no context is in use")
        self.sh("troupe context select prod", USAGE, 'there is no context "prod"')
        self.sh("troupe context remove ../x", USAGE, "a context's name")

    def test_the_token_stays_secret_and_goes_only_to_its_url(self) -> None:
        url, ca = self.node.url, str(self.node.ca)
        self.assertEqual(stat.S_IMODE(os.stat(self.path(self.file)).st_mode), 0o600)
        self.sh("troupe types --url " + url, DENIED, "set TROUPE_TOKEN", TROUPE_CA=ca)
        self.sh("troupe types", DENIED, "set TROUPE_TOKEN", TROUPE_CA=ca, TROUPE_URL=url)
        self.sh("setsid -w troupe types --url " + url, DENIED, "set TROUPE_CA", TROUPE_TOKEN=self.other)
        self.sh("troupe types --context prod --url " + url, USAGE, "give only one")
        self.sh("troupe context add bare --url " + url, TROUPE_TOKEN=self.other)
        self.assertFalse(self.sh("troupe context status bare").answer["hasToken"])
        self.assertNotIn(self.token[7:], self.sh("troupe context list; troupe context status").out)
        for slip in "%s", "url = %s", "tokn = %s", 'token = "x" %s':
            self.write(self.file, "url = %s\n%s\n" % (url, slip % self.token))
            self.assertNotIn(self.token[7:17], self.sh("troupe whoami", USAGE, "prod.conf:2: expected").err)
        self.write(self.file, "\ufeffurl = %s \r\nca = %s\r\ntoken = %s # mine\r\n" % (url, ca, self.token))
        self.sh("troupe whoami", says="saved")

    def test_faults_in_the_files_are_named(self) -> None:
        url, folder = self.node.url, os.path.dirname(self.file)
        self.write(self.file, 'url = %s\nca = "~/the #1 ca.pem"\ntoken = %s\n' % (url, self.token))
        self.sh("troupe whoami", says="saved")
        self.sh("rm *ca.pem && troupe whoami", USAGE, 'the CA of the context "prod": ')
        self.sh("(cd %s && touch 'a copy.conf' && ln -s gone .#a.conf && ln -s gone b.conf)" % folder)
        listed = self.sh("troupe context list")
        self.assertEqual(listed.answer["name"], "prod")
        self.assertCountEqual(re.findall(r"ignoring .*/contexts/(.*)\.conf:", listed.err), ["a copy", ".#a", "b"])
        self.write(self.file, "url = %s\nca = ca.pem\n" % url)
        self.sh("troupe whoami", USAGE, "prod.conf: ca must be a fingerprint, or a path that begins with / or ~/")
        for text, says in {"prod": "selected:1: expected name =", "url = " + url: "selected:1: expected name =",
                           "name = gone": 'the selected context cannot be used: there is no context "gone"'}.items():
            self.write(folder + "/selected", text)
            self.sh("troupe context list", USAGE, says)

    def test_adding_again_keeps_a_link_and_reports_the_lost_token(self) -> None:
        self.sh("mv {0} kept && ln -s ~/kept {0}".format(self.file))
        self.sh("troupe context add prod --url tcp://elsewhere:1", says="its saved token is gone")
        self.sh("test -L %s && grep elsewhere kept" % self.file)
        line = "troupe context add prod --url %s" % self.node.url
        self.assertEqual(self.sh(line).err, "")
        shown = on_screen("", "context", "status", "prod", columns=40, HOME=self.home, XDG_CONFIG_HOME="")
        self.assertIn(self.node.url, shown)
        self.write("app.py", "")
        with self.running("troupe dev app.py -- --rpc ipc://%s/dev --shards 1" % self.home) as output:
            until(self, lambda: 'calls the context "prod", not this node' in output())

    def test_a_terminal_prompts_for_the_token_and_does_not_show_it(self) -> None:
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, theirs)
        screen = self.enterContext(open(ours, "r+b", 0))
        words = [troupe(), "context", "add", "prod", "--url", self.node.url, "--token-file", "/dev/stdin"]
        for typed, code in ("\x03", -signal.SIGINT), ("\r", USAGE), (self.other + "\r", DONE):
            cli = self.enterContext(subprocess.Popen(words, stdin=theirs, stderr=theirs, env=self.env,
                                                     preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)))
            self.addCleanup(cli.kill)
            shown = b""
            while not shown.endswith(b"Token (not shown): "):
                shown += screen.read(1)
            screen.write(typed.encode())
            self.assertEqual((cli.wait(60), screen.readline()), (code, b"\r\n"))
            self.assertTrue(termios.tcgetattr(theirs)[3] & termios.ECHO)
        self.sh("troupe whoami", says="other", TROUPE_CA=str(self.node.ca))


if __name__ == "__main__":
    unittest.main()
