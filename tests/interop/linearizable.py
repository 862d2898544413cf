#!/usr/bin/env python3
"""Half-broken nodes under load, one at a time and with no operator. Porcupine checks the history of the calls.

    linearizable.py CHECKER [--seconds N] [--seed N]      CHECKER is the program in tests/interop/porcupine
"""
import argparse
import collections
import json
import math
import os
import random
import secrets
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))
from cli import DONE, run_troupe  # noqa: E402
from node import until  # noqa: E402
from refills import DAMAGES, overwrite  # noqa: E402
from sick_nodes import ACCOUNTS, Case  # noqa: E402
from troupe_client import OK, RetryingClient  # noqa: E402

CLIENTS, HOT_ACCOUNTS, CALLS_PER_SECOND = 6, 8, 100
HEALS_WITHIN_S = 300
CLUSTER_S = 600  # In a longer time a node would use up the repairs of a day, and count as dying.


def call_until(stop, url, number, seed):
    """Retries each call until it has a definite response."""
    dice, history = random.Random(seed + number), []
    with RetryingClient(url, deadline_s=HEALS_WITHIN_S) as client:
        while not stop.wait(dice.expovariate(CALLS_PER_SECOND / CLIENTS)):
            id = dice.choice(ACCOUNTS[:dice.choice((HOT_ACCOUNTS, None))])
            amount = dice.choice((0, dice.randint(1, 99)))
            begin = time.monotonic_ns()
            response = (client.command("account", id, "Deposit", {"amount": amount, "ref": secrets.token_hex(400)})
                        if amount else client.query("account", id, "Balance", {}))
            assert response.code == OK, response
            history.append({"client": number, "account": id, "amount": amount, "begin": begin,
                            "end": time.monotonic_ns(), "seq": response.seq,
                            "balance": int(response.payload.get("balance", 0))})
    return history


class Faults(Case):
    def pause(self, most_s):
        time.sleep(self.dice.uniform(0, most_s))

    def kill(self, node):
        node.kill9()
        self.pause(2)
        node.start()

    def freeze(self, node):
        node.signal(signal.SIGSTOP)
        self.pause(4)
        node.signal(signal.SIGCONT)

    def sicken_disk(self, node):
        fault = self.dice.choice(("sync:hang", "write:hang", "read:hang", "sync:slow", "read:slow"))
        self.prepare([node], fault, SLOW_MS=400)
        self.sicken()
        self.pause(8)
        self.cure()

    def damage_store(self, node):
        node.kill9()
        DAMAGES[self.dice.choice(list(DAMAGES))](node)
        node.start()

    def flip_bit(self, node):
        """In a running or a stopped node."""
        if self.dice.random() < .5:
            node.kill9()
        files = [path for kind in ("*.sst", "*.journal") for path in Path(node.data, "db").glob(kind)]
        path = self.dice.choice(sorted(files))
        try:
            data = path.read_bytes()
            at = self.dice.randrange(len(data.rstrip(b"\0")) or 1)
            overwrite(path, at, bytes([data[at] ^ 1 << self.dice.randrange(8)]))
        except (FileNotFoundError, IndexError):
            pass  # The node has deleted the file, or is creating it.
        if not node.running():
            node.start()

    def put_copy_back(self, node):
        node.signal(signal.SIGSTOP)
        shutil.copytree(node.data, copy := node.data + "-copy", ignore=shutil.ignore_patterns("*.sock"))
        node.signal(signal.SIGCONT)
        self.pause(4)
        node.kill9()
        shutil.rmtree(node.data)
        os.rename(copy, node.data)
        node.start()

    def is_healed(self):
        self.assertTrue(all(node.running() for node in self.nodes))
        # A refill's alert is raised with a delay, and a node is not refilled again while it has this directory.
        return (not any(Path(node.data, "db.damaged").exists() for node in self.nodes) and
                run_troupe("cluster", "check", url=self.url).code == DONE and not self.alerts() and
                run_troupe("cluster", "can-stop", url=self.url).code == DONE)

    def make_history(self, seconds, seed):
        self.dice, stop, counts = random.Random(seed), threading.Event(), collections.Counter()
        self.begin("--journal", "1M")
        self.prepare(self.nodes, "sync:pass")  # From now on, each node is given its ports.
        faults = self.kill, self.freeze, self.sicken_disk, self.damage_store, self.flip_bit, self.put_copy_back
        with ThreadPoolExecutor(CLIENTS) as pool:
            callers = [pool.submit(call_until, stop, self.url, number, seed) for number in range(CLIENTS)]
            try:
                end = time.monotonic() + seconds
                untried = self.dice.sample(faults, len(faults))
                while untried or time.monotonic() < end:
                    fault, node = untried.pop() if untried else self.dice.choice(faults), self.dice.choice(self.nodes)
                    if fault != self.damage_store or counts[node.name] < 5:  # A node is refilled ten times a day.
                        print(time.strftime("%T"), fault.__name__, node.name, flush=True)
                        fault(node)
                        counts.update([fault.__name__] + [node.name] * (fault == self.damage_store))
                        until(self, self.is_healed, HEALS_WITHIN_S)
            except AssertionError as error:
                raise AssertionError(f"{error}\n{self.alerts()}\n{self.logs()}") from None
            finally:
                stop.set()
        print({fault.__name__: counts[fault.__name__] for fault in faults})
        return [call for caller in callers for call in caller.result()]


def check(checker, history):
    return subprocess.run([checker], input="".join(json.dumps(call) + "\n" for call in history), text=True).returncode


def with_stale_read(history):
    """The last query of an account gets the state in which it was opened."""
    last = max((call for call in history if call["amount"] == 0 and call["seq"] > 10), key=lambda call: call["begin"])
    return [{**call, "seq": 1, "balance": 0} if call is last else call for call in history]


def passes(checker, seconds, seed):
    print("seed", seed)
    cluster = Faults()
    cluster.setUp()
    try:
        history = cluster.make_history(seconds, seed)
    finally:
        cluster.doCleanups()
    verdicts = check(checker, history), check(checker, with_stale_read(history))
    print("linearizable, and a planted stale read was found" if verdicts == (0, 1) else f"FAILED: {verdicts}")
    return verdicts == (0, 1)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("checker")
    parser.add_argument("--seconds", type=float, default=120)
    parser.add_argument("--seed", type=int, default=secrets.randbits(32))
    args = parser.parse_args()
    clusters = math.ceil(args.seconds / CLUSTER_S)
    return int(not all(passes(args.checker, args.seconds / clusters, args.seed + i) for i in range(clusters)))


if __name__ == "__main__":
    sys.exit(main())
