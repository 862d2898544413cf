"""The relocatable archives: in a tree that has nothing but glibc, and for the other architecture under qemu-user."""
import contextlib
import glob
import json
import os
import platform
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest

from tree import KEPT, PATIENCE, ROOT, run, until

ARCHS = {"x86_64": "amd64", "aarch64": "arm64"}
OTHER, = set(ARCHS) - {platform.machine()}
WORKER = """
from dataclasses import dataclass
from troupe import Aggregate, command, run

@dataclass
class Added:
    n: int

class Counter(Aggregate):
    total: int = 0

    @command
    def add(self, n: int) -> Added:
        return Added(n)

    def evolve(self, event: Added) -> None:
        self.total += event.n

run(Counter)
"""


def download(pattern: str) -> str:
    found = glob.glob(os.path.join(ROOT, "build/dist", pattern))
    if not found:
        raise unittest.SkipTest("build/dist has no " + pattern)
    return found[0]


def free_port() -> int:
    """The next port is free too, because a node listens there for other nodes. No outgoing connection gets either."""
    while True:
        port = random.randrange(18_000, 20_000, 2)
        with contextlib.suppress(OSError), socket.socket() as rpc, socket.socket() as peers:
            rpc.bind(("127.0.0.1", port))
            peers.bind(("127.0.0.1", port + 1))
            return port


class Installation:
    """An archive, unpacked beside glibc into a directory whose name has a space."""

    def __init__(self, case: unittest.TestCase, root: str, machine: str) -> None:
        self.case, self.root, self.home = case, root, root + "/my tools"
        for directory in ("my tools", "proc", "tmp"):
            os.makedirs(os.path.join(root, directory))
        run("tar", "-xf", download("*-%s.tar.gz" % machine), "--strip-components=1", "-C", self.home)
        sysroot = os.path.join(ROOT, "build/sysroot", ARCHS[machine])
        # Debian 12's glibc, which is older than the one that the libraries were built for.
        glibc = [path for pattern in ("lib*/ld-*", "lib/*/ld-*", "lib/*/lib[cm].so.6", "lib/*/libresolv.so.2",
                                      "lib/*/libpthread.so.0")
                 for path in glob.glob(pattern, root_dir=sysroot + "/root")]
        run("cp", "--parents", "--no-dereference", *glibc, root, cwd=sysroot + "/root")
        self.native = machine == platform.machine()
        self.data = "/data" if self.native else root + "/data"
        self.url = "tcp://127.0.0.1:%d" % free_port()

    def command(self, program: str, *words: str) -> list[str]:
        if self.native:
            return ["unshare", "--mount", "--root", self.root, "--mount-proc", "/my tools/bin/" + program, *words]
        return ["qemu-%s-static" % OTHER, "-L", self.root, self.home + "/bin/" + program, *words]

    def spawn(self, *command: str, **env: str) -> "subprocess.Popen[bytes]":
        with open(self.root + "/log", "a") as log:
            process = subprocess.Popen(command, env={**os.environ, **env}, stdout=log, stderr=log)
        self.case.addCleanup(process.wait)
        self.case.addCleanup(process.kill)
        return process

    def start(self, *words: str) -> "subprocess.Popen[bytes]":
        node = self.spawn(*self.command("trouped", "--data", self.data, "--shards=4", "--rpc=" + self.url,
                                        "--http=127.0.0.1:%d" % free_port(), *words))
        until("the node responds", lambda: node.poll() is not None or self.responds("types"))
        self.case.assertIsNone(node.poll(), run("tail", self.root + "/log"))
        return node

    def stop_and_verify(self, node: "subprocess.Popen[bytes]") -> None:
        node.terminate()
        self.case.assertEqual(node.wait(PATIENCE), 0)
        run(*self.command("troupe", "verify", self.data))

    def client(self, *words: str) -> list[str]:
        return ["env", "TROUPE_URL=" + self.url, *self.command("troupe", *words)]

    def responds(self, *words: str) -> bool:
        return subprocess.run(self.client(*words), capture_output=True).returncode == 0

    def send(self, *words: str) -> int:
        """Returns the entity's sequence number."""
        return int(json.loads(run(*self.client("send", *words, "--timeout", "120")))["seq"])


class Archive(unittest.TestCase):
    def install(self, machine: str) -> Installation:
        root = tempfile.mkdtemp(dir=KEPT, prefix="run-")
        self.addCleanup(shutil.rmtree, root)
        return Installation(self, root, machine)

    def test_every_download_has_the_proto_files(self) -> None:
        """Each command lists one download, and the path is the one that docs/messages.md gives."""
        for pattern, listing, path in (
                ("*_%s.whl", '"$1" -m zipfile -l "$0"', "troupe/_native/"),
                ("*-%s.npm.tgz", 'tar -tf "$0"', "package/native/"),
                ("*-%s.tar.gz", 'tar -tf "$0"', "/"),
                ("*-%s.oci.tar", 'for blob in $(tar -tf "$0" | grep "sha256/."); do '
                                 'tar -xOf "$0" $blob | tar -tz; done; true', "opt/troupe/"),
                ("*-%s.maven.tgz", 'tar -xf "$0" && "$1" -m zipfile -e repository/io/troupe/troupe-node/*/*.jar . && '
                                   '"$1" -m zipfile -l troupe-node-*.zip', "")):
            with self.subTest(pattern), tempfile.TemporaryDirectory() as scratch:
                files = run("sh", "-c", listing, download(pattern % platform.machine()), sys.executable, cwd=scratch)
                for name in "troupe", "work":
                    self.assertIn(f"{path}share/troupe/{name}.proto", files)

    def test_its_conformance_suite_runs(self) -> None:
        home = self.install(platform.machine()).home
        self.assertIn("1 passed", run(home + "/share/troupe/conformance/run.py", "--language", "c", "transactions"))

    def test_with_nothing_but_glibc_it_runs_and_loads_a_module(self) -> None:
        here = self.install(platform.machine())
        run("protoc-c", "--c_out=" + here.root, "todo.proto", cwd=ROOT + "/docs/tutorial")
        run("cc", "-shared", "-fPIC", "-I.", "-I" + here.home + "/include", "-I" + here.home + "/include/troupe",
            "-o", "todo.so", ROOT + "/docs/tutorial/todo.c", "todo.pb-c.c", cwd=here.root)
        node = here.start("--module=/todo.so")
        self.assertEqual(here.send("todo/home", "Add", '{"text": "milk"}'), 1)
        self.assertEqual(here.send("account/alice", "Open"), 1)
        here.stop_and_verify(node)

    def test_its_curl_and_openssl_reach_a_bucket_and_a_provider(self) -> None:
        home = self.install(platform.machine()).home
        for words in ["backup_bucket.py"], ["single_sign_on.py", "Validation"]:
            run("env", f"TROUPE={home}/bin/troupe", f"TROUPED={home}/bin/trouped", sys.executable, *words,
                cwd=ROOT + "/tests/integration")

    def test_the_other_architecture_serves_a_worker_and_survives_kill_9(self) -> None:
        other = self.install(OTHER)
        node = other.start()
        other.spawn(sys.executable, "-c", WORKER, PYTHONPATH=ROOT + "/sdk/python", TROUPE_URL=other.url)
        until("the worker's type", lambda: other.responds("describe", "counter"))
        self.assertEqual([other.send("counter/a", "Add", '{"n": 1}') for _ in range(3)], [1, 2, 3])
        node.kill()
        node.wait()
        node = other.start()
        self.assertEqual(other.send("counter/a", "Add", '{"n": 1}'), 4)
        other.stop_and_verify(node)

    def test_a_store_moves_between_the_architectures(self) -> None:
        here, other = self.install(platform.machine()), self.install(OTHER)
        node = here.start()
        here.send("account/alice", "Open", "--command-id", "open")
        for seq, (source, target) in enumerate([(here, other), (other, here)], 2):
            source.stop_and_verify(node)
            os.rename(source.root + "/data", target.root + "/data")
            node = target.start()
            self.assertEqual(target.send("account/alice", "Open", "--command-id", "open"), 1)
            self.assertEqual(target.send("account/alice", "Deposit", '{"amount": 5}'), seq)
        self.assertIn('"balance":10', run(*here.client("query", "account/alice", "Balance")))
        here.stop_and_verify(node)
