#!/usr/bin/env python3
"""What a continuous backup to S3 loses and costs. WEED names SeaweedFS's program; `make interop-bucket` fetches it.

    bucket.py loss [--rounds 20]      destroys three nodes and the backup's process at a random moment, and restores
    bucket.py rate [--rounds 5]       commands a second with and without the backup
    bucket.py faults [--outage 600]   requests a day; then failing requests, and an outage
    bucket.py standby                 how fast a standby applies ten million events, and serves after its promotion

Ends with an error if a restore is not consistent, or lacks a command from before its last backup.
"""
import argparse
import contextlib
import json
import os
import random
import secrets
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path
from typing import Any, Iterator

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from backup import wire  # noqa: E402
from backup_follow import Follower  # noqa: E402
from backup_standby import Standby  # noqa: E402
from cluster import Member  # noqa: E402
from node import Node, troupe, until  # noqa: E402
from s3_server import CUT, LOSE, S3, TRUNCATE, error  # noqa: E402

PAYERS, MONEY = [f"payer-{n}" for n in range(20)], 1_000_000
DOLLARS_PER_1000 = {"PUT": .005, "POST": .005, "LIST": .005, "GET": .0004, "DELETE": 0}  # S3 Standard, us-east-1
CHECK = unittest.TestCase()


class Site(contextlib.ExitStack):
    """Three nodes and an empty bucket."""

    def start(self, count: int = 3) -> "Site":
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="troupe-bench-", dir="/var/tmp"))
        self.s3 = self.enter_context(S3())
        self.nodes: list[Any] = []
        for name in ("n1", "n3", "n5")[:count]:
            self.nodes.append(self.enter_context(Member(self.directory, name, self.nodes and self.nodes[0].url)))
        self.env = {**os.environ, **self.s3.environment(), "TROUPE_URL": ",".join(node.url for node in self.nodes)}
        Path(self.directory, "key").write_text(secrets.token_hex(32))
        self.backup = f"s3://{self.s3.bucket}/shop", "--master-key", self.directory + "/key"
        self.acknowledged: list[float] = []
        until(CHECK, lambda: all(sum(replica["voter"] for replica in group["replicas"]) == count and not group["moving"]
                                 and group["preferred"] in (0, group["leader"])
                                 for group in self.call("cluster", "status")[0]["groups"]), 300)
        return self

    def call(self, *words: str) -> list[Any]:
        lines = subprocess.check_output([troupe(), *words, "--json"], env=self.env).splitlines()
        return [json.loads(line) for line in lines]

    def follow(self) -> Any:
        follower = self.enter_context(Follower(*self.backup, env=self.env))
        until(CHECK, follower.last, 600)
        return follower

    @contextlib.contextmanager
    def load(self, rate: int) -> Iterator[None]:
        """Beside the deposits there are transfers between shards, and a counter whose acknowledgements are timed."""
        client, stop = self.enter_context(wire.RetryingClient(self.env["TROUPE_URL"], deadline_s=3)), threading.Event()
        for id in "counter", *PAYERS:
            client.command("account", id, "Open")
            client.command("account", id, "Deposit", {"amount": MONEY})

        def probe() -> None:
            while not stop.wait(.01):
                with contextlib.suppress(Exception):
                    payer, payee = random.sample(PAYERS, 2)
                    client.command("account", payer, "Transfer", {"to": payee, "amount": random.randint(1, 99)})
                    if client.command("account", "counter", "Deposit", {"amount": 1},
                                      command_id=f"c{len(self.acknowledged)}").code == wire.OK:
                        self.acknowledged.append(time.time())
        (thread := threading.Thread(target=probe)).start()
        with subprocess.Popen([troupe(), "bench", "--rate", str(rate), "--seconds", "1h", "--keep-going"], env=self.env,
                              stdout=subprocess.DEVNULL) as bench:
            try:
                yield
            finally:
                bench.kill()
                stop.set()
                thread.join()

    def restore(self) -> int:
        """Returns how many of the counter's commands are back."""
        for node in self.nodes:
            node.close()
            shutil.rmtree(node.data)
        self.call("backup", "verify", *self.backup)
        self.call("restore", *self.backup, "--data", self.directory + "/new")
        last_s = self.call("backup", "list", self.backup[0])[-1]["timeMs"] / 1000
        with Node(data=self.directory + "/new", timeout=600) as node, wire.RetryingClient(node.url) as client:
            def gain(id: str) -> int:
                return int(client.query("account", id, "Balance").payload["balance"]) - MONEY
            until(CHECK, lambda: sum(map(gain, PAYERS)) == 0, 300)
            CHECK.assertGreaterEqual(gain("counter"), sum(at < last_s for at in self.acknowledged))
            return gain("counter")


def loss(options: argparse.Namespace) -> None:
    lost = []
    for _ in range(options.rounds or 20):
        with Site() as site:
            with site.start().load(options.rate):
                follower = site.follow()
                time.sleep(random.uniform(6, 12))
                destroyed = time.time()
                for process in follower, *(node.process for node in site.nodes):
                    process.kill()
            lost.append(destroyed - site.acknowledged[:site.restore()][-1])
            before, last = follower.parts[-2:]
            print(f"lost {lost[-1]:.2f} s at {last['records'] * 1000 / (last['timeMs'] - before['timeMs']):,.0f} "
                  "records/s", flush=True)
    print(f"lost: median {statistics.median(lost):.2f} s, most {max(lost):.2f} s")


def rate(options: argparse.Namespace) -> None:
    for name, flags in (f"at {options.rate}/s", ["--rate", str(options.rate)]), ("saturated", []):
        ratios = []
        for number in range(options.rounds or 5):
            rates = {}
            for follows in number % 2, 1 - number % 2:
                with Site() as site:
                    site.start()
                    if follows:
                        site.follow()
                    rates[follows] = site.call("bench", "--warm-up", "2s", "--seconds", "8s", *flags)[-1]["perSecond"]
            ratios.append(rates[1] / rates[0])
            print(f"{name}: {rates[1]:,.0f} with the backup, {rates[0]:,.0f} without", flush=True)
        print(f"{name}: median ratio {statistics.median(ratios):.2f}", flush=True)


def fail_often(_: object) -> Any:
    time.sleep(random.choice([0] * 30 + [.2, 2]))
    return random.choice([None] * 12 + [error(503, "SlowDown"), CUT, LOSE, TRUNCATE])


def faults(options: argparse.Namespace) -> None:
    def alerts() -> bool:
        return any(alert["kind"] == "backup_stalled" for alert in site.call("status")[0].get("alerts", []))

    def watch(name: str, seconds: int, fault: Any) -> None:
        site.s3.fault, began, sizes, alerted = fault, time.monotonic(), [], []
        while time.monotonic() < began + seconds:
            time.sleep(2)
            pages = int(Path(f"/proc/{follower.pid}/statm").read_text().split()[1])
            sizes.append(pages * os.sysconf("SC_PAGESIZE") / 1e6)
            alerted += [round(time.monotonic() - began)] if alerts() else []
        half = len(sizes) // 2
        print(f"{name}: up to {max(sizes[:half]):.0f} MB, then {max(sizes[half:]):.0f} MB; alert in seconds "
              f"{alerted[:1] + alerted[-1:]}; {time.time() - follower.last('timeMs') / 1000:.0f} s behind", flush=True)
    with Site() as site:
        with site.start().load(options.rate):
            follower = site.follow()
            watch("start", 150, lambda _: None)
            site.s3.counts.clear()
            watch("calm", 120, lambda _: None)
            daily = {kind: count * 720 for kind, count in site.s3.counts.items()}
            print(f"a day: {daily}, ${sum(DOLLARS_PER_1000[kind] * daily[kind] for kind in daily) / 1000:.2f}")
            watch("a quarter of the requests fail", 120, fail_often)
            watch("outage", options.outage, lambda _: CUT)
            CHECK.assertTrue(options.outage < 200 or alerts())
            watch("afterwards", 90, lambda _: None)
            until(CHECK, lambda: not alerts(), 600)
        follower.stop()
        CHECK.assertGreaterEqual(site.restore(), len(site.acknowledged))
        print("the restore has everything")


def standby(_: argparse.Namespace) -> None:
    """The standby is stopped during the load, because it would share the cores with the cluster."""
    def catch_up() -> Any:
        process = site.enter_context(Standby(site.backup[0], data, *site.backup[1:], env=site.env))
        while not process.has(follower.parts[-1]["backup"]):
            time.sleep(.25)
        return process
    with Site() as site:
        follower, data = site.start(1).follow(), site.directory + "/standby"
        catch_up().kill()
        while sum(part["records"] for part in follower.parts) < 10_000_000:
            site.call("bench", "--seconds", "10s", "--entities", "100000", "--callers", "1024")
        site.call("send", "account/last", "Open")
        follower.stop()
        site.nodes[0].close()
        began = time.monotonic()
        records = catch_up().status()["records"]
        print(f"{records:,} records applied at {records / (time.monotonic() - began):,.0f} a second", flush=True)
        began = time.monotonic()
        CHECK.assertTrue(site.call("standby", "promote", data)[0]["fromStandby"])
        print(f"promoted after {time.monotonic() - began:.1f} s", flush=True)
        with Node(data=data, timeout=600) as node, wire.RetryingClient(node.url) as client:
            CHECK.assertEqual(client.command("account", "last", "Deposit", {"amount": 1}).code, wire.OK)
            print(f"first command after {time.monotonic() - began:.1f} s")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["loss", "rate", "faults", "standby"])
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--rate", type=int, default=10_000)
    parser.add_argument("--outage", type=int, default=600)
    arguments = parser.parse_args()
    if not os.environ.get("WEED"):
        parser.error("set WEED")
    {"loss": loss, "rate": rate, "faults": faults, "standby": standby}[arguments.what](arguments)
