#!/usr/bin/env python3
"""Clusters in three zones lose one zone after another, under load.

    zones.py [--nodes 6,9] [--seed N]

The nodes join without zones, and get them in a rolling restart. After each kill of a zone, every shard must accept a
command again. That time is reported, for the default election timeout. The histories are checked as in cluster.py.
"""
import argparse
import os
import random
import sys
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster as chaos  # noqa: E402
import net  # noqa: E402
import nodes  # noqa: E402
import rig  # noqa: E402
import wire  # noqa: E402

SHARDS = 64
ZONES = "abc"
AIM_SECONDS = 3
PROBES = 1000  # so many accounts reach every shard
LOAD = argparse.Namespace(no_library=False, rate=1500, short=True, patience=20, faults=None)


def zone_of(node: Any) -> str:
    return ZONES[node.k % len(ZONES)]


def restart(node: Any) -> None:
    node.start(more=["--zone", zone_of(node)])
    node.wait_ready()


def is_spread(status: Any) -> bool:
    zones = {row["node"]: row.get("zone") for row in status.nodes}
    return not status.unsettled() and all({zones[number] for number in group["target"]} == set(ZONES)
                                          for group in status.groups)


def open_accounts(node: Any, names: list[str]) -> list[Any]:
    """Returns the responses in the order of the names."""
    link = node.link(10)
    try:
        return [answer for number, name in enumerate(names) for answer in link.ask(
            wire.call(number + 1, wire.COMMAND, "account", name, "Open", command_id=os.urandom(8), timeout_ms=5000))]
    finally:
        link.close()


class ZoneLoss:
    """Takes the place of an epoch's random faults."""

    def __init__(self, cluster: Any, zone: str, probes: dict[int, str], under_load: Callable[[], None]) -> None:
        self.cluster, self.zone, self.probes, self.under_load = cluster, zone, probes, under_load
        self.seconds = 0.0

    def blow(self, _: float) -> None:
        lost = [node for node in self.cluster.members() if zone_of(node) == self.zone]
        other = next(node for node in self.cluster.members() if node not in lost)
        self.under_load()
        killed = time.monotonic()
        for node in lost:
            node.kill9()
        waiting = list(self.probes.values())
        while waiting:
            # The accounts are open already, and only a leader with a quorum may say so.
            waiting = [name for name, answer in zip(waiting, open_accounts(other, waiting))
                       if answer.code != wire.REFUSED]
            self.seconds = time.monotonic() - killed
            if self.seconds > 30:
                raise RuntimeError(f"{len(waiting)} shards do not serve without zone {self.zone}")
        self.under_load()
        for node in lost:
            restart(node)


def lose_zones(scratch: Any, cluster: Any, size: int, rnd: random.Random) -> list[float]:
    cluster.begin(size)
    cluster.wait_settled(180, even=True)
    names = [f"probe-{number}" for number in range(PROBES)]
    probes = {answer.shard: name for name, answer in zip(names, open_accounts(cluster[1], names))
              if answer.code == wire.OK}
    if len(probes) != SHARDS:
        raise RuntimeError(f"the probes reach only {len(probes)} shards")
    for node in cluster.members():
        node.terminate()
        node.process.wait(30)
        restart(node)
    seconds = []
    for zone in ZONES:
        cluster.wait("spread over the zones", is_spread, 180)
        epoch = chaos.Epoch(scratch, cluster, rnd.randrange(1, 10**6), rnd, 1, LOAD, None)
        epoch.storm.story.close()
        epoch.storm = loss = ZoneLoss(cluster, zone, probes,
                                      lambda: rig.wait_for_answers(epoch.runs[0], cluster[1 + (zone == "b")], 500))
        try:
            epoch.run(0, least=1500)
        except BaseException:
            epoch.abandon()
            raise
        if not epoch.good():
            raise RuntimeError(epoch.explain())
        seconds.append(round(loss.seconds, 2))
    return seconds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--nodes", default="6,9")
    parser.add_argument("--seed", type=int)
    args = parser.parse_args()
    seed = rig.seed_of(args.seed)
    print(f"zones: seed {seed}", flush=True)
    rnd = random.Random(seed)
    for size in map(int, args.nodes.split(",")):
        with rig.Scratch("zones") as scratch:
            network = net.make(size)
            cluster = nodes.Cluster(os.path.join(scratch.path, "cluster"), network, size, [], ["--shards", str(SHARDS)])
            try:
                seconds = lose_zones(scratch, cluster, size, rnd)
            finally:
                cluster.kill()
                network.close()
        rig.show("zones", {"nodes": size, "all_shards_serve_after_s": seconds, "aim_s": AIM_SECONDS})
    return 0


if __name__ == "__main__":
    sys.exit(main())
