"""Runs programs/ with this release's packages ("old") or with those of the clone ("new"), in the current directory."""
import glob
import os
import shutil
import sqlite3
import subprocess
import sys
import tarfile
from collections import Counter
from contextlib import closing
from typing import Any

from first import HERE, kit

ROOT = os.path.normpath(HERE + "/../../..")
LANGUAGES = "py", "ts"
PROGRAMS = {"py": {"worker": "shop.py", "client": "client.py", "tests": "test_shop.py"},
            "ts": {"worker": "worker.js", "client": "client.js", "tests": "shop.test.js"}}


def install(packages: str) -> None:
    """Makes a directory of that name, with the packages and the programs."""
    if packages == "old":
        with tarfile.open(HERE + "/packages.tar.gz") as tar:
            tar.extractall("old")
    else:
        shutil.copytree(ROOT + "/sdk/python/troupe", "new/python/troupe")
        shutil.copytree(ROOT + "/build/typescript/node_modules", "new/node_modules")
        shutil.copy(ROOT + "/build/typescript/package.json", "new")
    for path in glob.glob(HERE + "/programs/*/*"):
        if os.path.isfile(path):
            shutil.copy(path, packages)


def compile_typescript(packages: str, *options: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(["tsc", "--strict", "--target", "es2022", "--lib", "es2022", "--module", "node16",
                           "--skipLibCheck", "--typeRoots", "none", *options,
                           ROOT + "/sdk/typescript/debian/node.d.ts", *glob.glob(packages + "/*.ts")],
                          capture_output=True, text=True)


class Program:
    """One of programs/, running."""

    def __init__(self, packages: str, language: str, which: str, url: str = "", *words: str, **env: str) -> None:
        self.log = "%s-%s-%s.log" % (packages, language, which)
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(
                [sys.executable if language == "py" else "node", packages + "/" + PROGRAMS[language][which], *words],
                env=dict(os.environ, PYTHONPATH=packages + "/python", TROUPE_URL=url, **env),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def said(self) -> str:
        with open(self.log) as log:
            return log.read()[-550:]

    def succeeds(self) -> bool:
        return self.process.wait(2 * kit.PATIENCE) == 0

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Shop:
    """The entities and the database of one language's shop."""

    def __init__(self, node: Any, language: str) -> None:
        self.node, self.language = node, language
        self.workers: list[Program] = []

    def start(self, packages: str, **env: str) -> Program:
        """Returns when the node has accepted the worker."""
        def accepted() -> bool:
            sessions = kit.http(self.node.http, "GET", "/v1/status")[2]["sessions"]
            return any(session["name"].endswith(":%d" % worker.process.pid) for session in sessions)

        worker = Program(packages, self.language, "worker", self.node.rpc, **env)
        self.workers.append(worker)
        kit.until(lambda: worker.process.poll() is not None or accepted())
        assert accepted(), "the %s worker is not accepted: %s" % (packages, worker.said())
        return worker

    def stop(self) -> None:
        while self.workers:
            self.workers.pop().kill()

    def send(self, type_: str, id_: str, command: str, **fields: Any) -> None:
        status, _, answer = kit.http(self.node.http, "POST", "/v1/%s_%s/%s/%s" % (self.language, type_, id_, command),
                                     fields)
        assert status == 200, (type_, id_, command, answer)

    def place(self, id_: str, *skus: str) -> None:
        self.send("order", id_, "Place", customer="ann", lines=[{"sku": sku} for sku in skus])

    def state(self, type_: str, id_: str) -> Any:
        answer = kit.http(self.node.http, "GET", "/v1/%s_%s/%s" % (self.language, type_, id_))[2]
        return answer.get("state", answer)

    def events(self, type_: str) -> list[Any]:
        return list(kit.troupe("feed", "--type", "%s_%s" % (self.language, type_), url=self.node.rpc)[1])

    def stories(self) -> dict[str, list[str]]:
        """The names of each order's events."""
        found: dict[str, list[str]] = {}
        for event in self.events("order"):
            found.setdefault(event["id"], []).append(event["event"])
        return found

    def unfinished(self) -> list[str]:
        return [id_ for id_, names in self.stories().items() if not {"Confirmed", "Cancelled"} & set(names)]

    def wrong_rows(self) -> list[Any]:
        """Events that the projection's table lacks, or has too often."""
        wanted = Counter((event["id"], event["seq"], event["event"]) for event in self.events("order"))
        with closing(sqlite3.connect(self.language + ".db", timeout=kit.PATIENCE)) as db:
            rows = Counter(db.execute("SELECT * FROM history"))
        return list((wanted - rows) + (rows - wanted))
