#!/usr/bin/env python3
"""Modules across a deploy: releases, snapshots, the environment of troupe work, and a changed authority.

    python3 tests/integration/module_releases.py        TROUPED and TROUPE name the programs, else build/release
"""
import functools
import itertools
import os
import shutil
import subprocess
import tempfile
import unittest
from typing import Any

from cli import USAGE
from node import ROOT, troupe, until
from safe import SafeNode, addition
from work_module import BARE, BUILT, INTERNAL, OK, ROUGH, Case, Worker, tearDownModule  # noqa: F401

EVOLVE = "++*(uint64_t *)state;"
# What a release writes in place of EVOLVE. The fixture's evolve goes on with a check that these would fail.
RELEASES = {
    "first": EVOLVE + ' if (!says(what, "replay")) return true;',
    "commented": "/* Counts it. */\n" + EVOLVE + ' if (!says(what, "replay")) return true;',
    "doubling": '*(uint64_t *)state += 1u + says(what, "twice"); if (!says(what, "replay")) return true;'}


@functools.cache
def release(name: str) -> str:
    """Each is built in a directory of its own, with debug information."""
    out = tempfile.mkdtemp(prefix=name, dir=BUILT.name)
    shutil.copytree(os.path.join(ROOT, ROUGH), out, dirs_exist_ok=True)
    with open(out + "/rough.c", "r+") as file:
        source = file.read().replace(EVOLVE, RELEASES[name])
        file.seek(0)
        file.write(source)
    subprocess.run(["protoc-c", "--c_out=.", "rough.proto"], cwd=out, check=True)
    subprocess.run(["cc", "-g", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", ROOT + "/proto/include", "-o", name + ".so",
                    "rough.c", "rough.pb-c.c"], cwd=out, check=True)
    os.chmod("%s/%s.so" % (out, name), 0o755)
    return "%s/%s.so" % (out, name)


class Release(Worker):
    def __init__(self, test: unittest.TestCase, url: str, name: str, **env: str) -> None:
        self.test = test
        descriptor, self.file = tempfile.mkstemp(dir=BUILT.name)
        self.process = subprocess.Popen([troupe(), "work", "--url", url, "--module", release(name)], stderr=descriptor,
                                        env=dict(os.environ, TROUPE_PATIENCE="60") | env)
        os.close(descriptor)
        test.addCleanup(self.stop)
        self.says("works for node")


class Snapshots(Case):
    def write(self) -> None:
        """The snapshot is past the event that the corrected evolve counts twice."""
        for how in ("twice", "", "", "", "", "", ""):
            self.assertEqual(self.do("a", how=how).code, OK)
        until(self, lambda: sum(thread["snapshots"] for thread in self.client.status()["workers"]) > 0)

    def releases(self) -> list[Any]:
        return list(self.client.status()["workerTypes"][0]["releases"])

    def test_a_corrected_evolve_in_the_node_reads_the_events_again(self) -> None:
        node = self.open("--module", release("first"))
        self.write()
        node.args = BARE + ["--module", release("doubling")]
        node.restart()
        self.assertEqual((self.client.state("rough", "a").payload["state"]["count"], self.count("a")), (8, 8))

    def test_a_corrected_evolve_in_a_worker_reads_the_events_again(self) -> None:
        node = self.open()
        first = Release(self, node.url, "first")
        self.write()
        first.stop()
        Release(self, node.url, "doubling")
        self.assertEqual(self.count("a"), 8)

    def test_comments_paths_and_debug_information_are_no_new_code(self) -> None:
        node = self.open()
        for name in RELEASES:
            Release(self, node.url, name, TROUPE_RELEASE="v-" + name)
        codes = {one["label"]: one["code"] for one in self.releases()}
        self.assertEqual(len(set(codes.values())), 2, codes)
        self.assertNotEqual(codes["v-first"], codes["v-doubling"])


class Environment(Case):
    def test_a_rehearsal_overrides_the_url_and_runs_no_process_manager(self) -> None:
        node = self.open()
        worker = Release(self, "tls+tcp://127.0.0.1:1", "first", TROUPE_REHEARSAL=node.url, TROUPE_CA="/nowhere")
        self.assertEqual(self.do("a").code, OK)
        self.assertNotIn("process manager", worker.log())

    def test_wrong_values_are_named(self) -> None:
        for name, value in (("TROUPE_PATIENCE", "soon"), ("TROUPE_PATIENCE", "0.01"), ("TROUPE_RELEASE", "v" * 65)):
            done = subprocess.run([troupe(), "work", "--url", self.open().url, "--module", release("first")],
                                  env=os.environ | {name: value}, capture_output=True, text=True, timeout=60)
            self.assertEqual(done.returncode, USAGE)
            self.assertIn("troupe: " + name, done.stderr)

    def test_a_repeated_fault_is_logged_once_and_then_counted(self) -> None:
        worker = Worker(self, self.open().url)
        for how, text in (("abort", "signal 6 in decide"), ("contradict", "evolve contradicts")):
            for number in range(10):
                self.assertEqual(self.do("e%d" % number, how=how).code, INTERNAL)
            until(self, lambda: text in "".join(worker.log().splitlines()[-1:]) and "10 times" in worker.log()[-30:])
            self.assertLess(worker.log().count(text), 5)  # One more is due each minute.


def cluster_of(node: SafeNode) -> str:
    with node.local() as client:
        return str(client.status()["cluster"])


class Authority(unittest.TestCase):
    def test_a_worker_and_a_client_read_a_changed_ca_file_again(self) -> None:
        with SafeNode(args=BARE) as first:
            ca = shutil.copy(first.ca, BUILT.name)
            token = first.token("all", "admin")
            env = first.environment(token) | {"TROUPE_CA": ca}
            worker = Release(self, first.url, "first", **env)
            watch = subprocess.Popen([troupe(), "cluster", "status", "--watch", "--json"], env=env,
                                     text=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
            self.addCleanup(lambda: (watch.kill(), watch.communicate()))
            self.assertIn(cluster_of(first), watch.stdout.readline())
        with SafeNode(args=BARE, port=first.port) as second:
            second.change_tokens("Add", addition("all", token, "admin"))
            worker.says("not trusted")
            shutil.copy(second.ca, ca)
            worker.says("works for node", 2)
            self.assertTrue(any(cluster_of(second) in line for line in itertools.islice(watch.stdout, 100)))


if __name__ == "__main__":
    unittest.main()
