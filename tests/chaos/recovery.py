#!/usr/bin/env python3
"""`troupe cluster recover` of a node whose shards are of unequal age: no transfer is left half done, or done twice.

    recovery.py [--apart 2] [--seed N]

While transfers go on, one node does not hear another. It falls behind in the shards which that one leads, and goes on
learning from the third how far the process manager is. Then all are killed, and it is recovered. What it lacks is lost;
but every transfer that it has the debit of must come to one end.
"""
import argparse
import collections
import os
import subprocess
import sys
import time
from typing import Any

import net
import nodes
import rig
import transfers
from calc_cluster import TIMING

SKIPPED = 77


def ends_of_debits(ledgers: dict[str, list[Any]]) -> dict[str, int]:
    """For each transfer that has left an account: how often it has arrived or come back."""
    steps = collections.Counter((e.manifest == "TransferDebited", e.payload["transfer_id"])
                                for events in ledgers.values() for e in events if "transfer_id" in e.payload)
    return {name: steps[False, name] for debit, name in steps if debit}


def fall_behind(cluster: nodes.Cluster, bank: transfers.Bank) -> nodes.Node:
    coordinator = cluster.wait_settled(60, even=True).coordinator()
    survivor, unheard = (n for n in cluster.nodes if n is not coordinator)
    bank.addresses = [coordinator.rpc]
    bank.found()
    bank.start(8)
    while len(bank.accepted) < 50 and bank.busy():
        time.sleep(.01)
    cluster.network.cut(net.both([survivor.k], [unheard.k]))
    while bank.busy():
        cluster.watch()
        time.sleep(.01)
    return survivor


def run(cluster: nodes.Cluster, seed: int, seconds: float) -> list[str]:
    cluster.begin(3)
    bank = transfers.Bank(cluster.addresses(), seed, 24, seconds)
    bank.late = []
    survivor = fall_behind(cluster, bank)
    cluster.kill()
    subprocess.run([rig.program("troupe"), "cluster", "recover", survivor.data], check=True, stdout=subprocess.DEVNULL)
    survivor.start()
    survivor.wait_ready()
    bank.addresses = [survivor.rpc]
    end = time.monotonic() + 30
    while 0 in (ends := ends_of_debits(bank.ledgers())).values() and time.monotonic() < end:
        time.sleep(.5)
    counts = collections.Counter(ends.values())
    rig.show("recovery", {"transfers": len(bank.accepted), "kept": len(ends), "ended_once": counts.pop(1, 0)})
    lagged = 0 < len(ends) < len(bank.accepted)
    return [*bank.failures[:5], *(f"{count} transfers ended {times} times" for times, count in counts.items()),
            *([] if lagged else ["the node has not fallen behind"])]


def main() -> int:
    args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    args.add_argument("--apart", type=float, default=2, help="seconds of transfers; after 3 the link is relayed")
    args.add_argument("--seed", type=int)
    got = args.parse_args()
    seed = rig.seed_of(got.seed)
    print(f"recovery: seed {seed}", flush=True)
    network = net.make(3)
    if not network.can_cut:
        print(f"SKIPPED: the network cannot be cut: {network.why}")
        return SKIPPED
    with rig.Scratch("recovery") as scratch:
        cluster = nodes.Cluster(os.path.join(scratch.path, "cluster"), network, 3, TIMING, ["--shards", "8"])
        try:
            wrong = run(cluster, seed, got.apart)
        finally:
            cluster.kill()
            network.close()
        for text in wrong:
            print("FOUND", text)
        scratch.keep = bool(wrong)
    return int(scratch.keep)


if __name__ == "__main__":
    sys.exit(main())
