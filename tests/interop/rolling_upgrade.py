#!/usr/bin/env python3
"""Upgrades three nodes of an old release one by one, under load, with a saga in a Python worker and one in a C module.

    rolling_upgrade.py OLD_TREE [--coordinator first|last] [--package old|new] [--pause SECONDS] [--rate N]

Each event makes each saga send a command to an entity of its own, which guards against nothing. The script counts the
lost and the doubled commands, and prints how long they came after their events. It runs no `troupe cluster upgrade`.
OLD_TREE is a built checkout of the old release. TROUPED and TROUPE name the new programs, else build/release.
"""
import argparse
import collections
import os
import subprocess
import sys
import threading
import time
import unittest
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))
import cluster  # noqa: E402
from node import ROOT, trouped, until  # noqa: E402
from troupe_client import OK, RetryingClient, command  # noqa: E402
from work_module import BUILT, ROUGH, module  # noqa: E402

BATCH_SECONDS = .2
SOURCES = 200
WORKER = '''
import sys, time, troupe

@troupe.process("rough", name="pass_on", tag="echo")
async def pass_on(event, send, step):
    for saga in "python", await step("name", lambda: "python2"):
        await send(f"{saga}-{event.data['to']}", troupe.Command.json("rough", "Do", {}))

@troupe.subscription("rough", name="watch", tag="echo")
def watch(events):
    with open(sys.argv[1], "a") as lines:
        lines.writelines(f"{event.data['to']} {time.time()}\\n" for event in events)

troupe.run(pass_on, watch)
'''


class RollingUpgrade(cluster.ClusterTest):
    def load(self) -> None:
        with RetryingClient(self.url, deadline_s=120) as client:
            while not self.stop.wait(BATCH_SECONDS):
                targets = [f"t{len(self.sent) + i}" for i in range(round(options.rate * BATCH_SECONDS))]
                answers = client.send_batch([
                    command("rough", f"source-{int(to[1:]) % SOURCES}", "Do", {"to": to}, command_id=to.encode())
                    for to in targets])
                self.sent.update({to: answer.code for to, answer in zip(targets, answers)})

    def start_worker(self) -> None:
        with open(self.directory + "/worker.py", "w") as file:
            file.write(WORKER)
        package = (options.old if options.package == "old" else ROOT) + "/sdk/python"
        worker = subprocess.Popen([sys.executable, file.name, self.directory + "/delivered"], stderr=subprocess.DEVNULL,
                                  env=dict(os.environ, PYTHONPATH=package, TROUPE_URL=self.url))
        self.addCleanup(worker.wait)
        self.addCleanup(worker.kill)

    def events(self) -> list[Any]:
        while (page := self.client.feed(self.position, type="rough")).events or page.more:
            self.found += page.events
            self.position = page.position
        return self.found

    def delivered(self) -> dict[str, float]:
        with open(self.directory + "/delivered") as lines:
            return {to: float(when) for to, when in map(str.split, reversed(list(lines)))}

    def wait_for_more_events(self) -> None:
        wanted = len(self.sent) + options.pause * options.rate
        until(self, lambda: len(self.sent) >= wanted, seconds=60 + 2 * options.pause)

    def sagas_are_idle(self) -> bool:
        sagas = []
        for node in self.nodes:
            with RetryingClient(node.url) as client:
                sagas += [one for one in client.status()["consumers"] if one["kind"] == "process"]
        return len(sagas) == 2 * len(self.nodes) and all(one["lagMs"] == one["inFlight"] == 0 for one in sagas)

    def test(self) -> None:
        new, os.environ["TROUPED"] = trouped(), options.old + "/build/release/cmd/trouped/trouped"
        self.start(3, "--examples", "no", "--module", module(ROUGH))
        os.environ["TROUPED"] = new
        self.client = self.enterContext(RetryingClient(self.url, deadline_s=120))
        self.sent: dict[str, int] = {}
        self.found: list[Any] = []
        self.position = ""
        self.stop, loader = threading.Event(), threading.Thread(target=self.load)
        self.start_worker()
        until(self, lambda: any(one["name"] == "watch" for one in self.client.status().get("consumers", [])))
        loader.start()
        self.addCleanup(self.stop.set)
        until(self, lambda: os.path.exists(self.directory + "/delivered"))
        coordinator, begun = self.nodes[self.client.cluster()["coordinator"] - 1], None
        for node in sorted(self.nodes, key=lambda one: (one is coordinator) == (options.coordinator == "last")):
            self.wait_for_more_events()
            print("alerts:", [text[:70] for text in self.client.status().get("attention", [])])
            self.call("cluster", "can-stop", node.name, "--wait", "60s")
            begun = begun or time.monotonic()
            node.terminate()
            node.start()
        upgraded = time.monotonic()
        until(self, lambda: not self.client.status()["features"]["off"])
        print(f"the upgrade took {upgraded - begun:.1f} s; "
              f"all features were on {time.monotonic() - upgraded:.1f} s later")
        self.wait_for_more_events()
        self.stop.set()
        loader.join()
        self.assertEqual(set(self.sent.values()), {OK})
        self.judge()

    def judge(self) -> None:
        sagas = {"C": [""], "Python": ["python-", "python2-"]}
        wanted = {prefix + to for prefixes in sagas.values() for prefix in prefixes for to in self.sent}
        before = -1
        while before < len(self.found):  # A command is lost only if the sagas make no more progress.
            before = len(self.found)
            self.wait_for(lambda events: wanted <= {event.id for event in events}, self.events)
        until(self, self.sagas_are_idle)  # Until then, a command could still be doubled.
        times = collections.defaultdict(list)
        for event in self.events():
            times[event.id].append(event.time_ms / 1000)
        causes = {event.payload["to"]: event.time_ms / 1000 for event in self.events() if event.id.startswith("source")}
        for saga, prefixes in sagas.items():
            found = [(times[prefix + to], causes[to]) for prefix in prefixes for to in self.sent]
            waits = sorted(got[0] - cause for got, cause in found if got)
            print(f"{saga}: {len(found)} commands, {sum(not got for got, _ in found)} lost, "
                  f"{sum(len(got) > 1 for got, _ in found)} doubled; the longest wait was {waits[-1]:.1f} s")
        print(f"subscription: the longest wait was {max(t - causes[to] for to, t in self.delivered().items()):.1f} s")
        self.assertEqual([id for id in wanted if len(times[id]) != 1], [])
        self.assertEqual(self.delivered().keys(), self.sent.keys())


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("old", type=os.path.abspath)
    parser.add_argument("--coordinator", choices=("first", "last"), default="first")
    parser.add_argument("--package", choices=("old", "new"), default="old")
    parser.add_argument("--pause", type=float, default=5, help="seconds of load before each node, and after the last")
    parser.add_argument("--rate", type=int, default=200, help="events a second")
    options = parser.parse_args()
    with BUILT:
        unittest.main(argv=sys.argv[:1])
