"""Workers as processes beside a cluster, and the faults that hit them."""
import random
from collections.abc import Iterator
from typing import Any

import cluster
import faults
import net
import nodes

SLOTS = 4  # three nodes, and one that may join


class Worker(nodes.Node):
    """A process in a namespace of its own, as a node is."""

    def __init__(self, daemons: nodes.Cluster, k: int, program: list[str], rnd: random.Random) -> None:
        super().__init__(daemons, k)
        self.program, self.rnd = program, rnd

    def command(self, more: Any = ()) -> list[str]:
        """At times with so little memory that it keeps hardly a state."""
        return [*self.cluster.network.inside(self.k), *self.program, "--patience-ms", "1000",
                "--node", ",".join(n.url for n in self.cluster.members()),
                "--memory-mb", self.rnd.choice(("64", "64", "0.002"))]


class WorkerFaults(faults.Storm):
    workers: list[Worker] = []

    def kill_worker(self, worker: Worker, within: float) -> Iterator[float]:
        yield self.rnd.random() * within
        if not worker.kill9():
            raise cluster.Found(f"a worker ended by itself:\n{worker.tail()}")
        self.count("worker killed")
        yield self.rnd.random() ** 2
        worker.start()

    def pause_worker(self, worker: Worker, within: float) -> Iterator[float]:
        yield self.rnd.random() * within / 2
        worker.pause()
        yield self.rnd.uniform(.2, 2.5)
        self.count("worker paused", worker.state() == "T")
        worker.resume()

    def cut_worker(self, worker: Worker, within: float) -> Iterator[float]:
        """From all nodes or from two, one way or both."""
        network = self.cluster.network
        pairs = net.both([worker.k], [n.k for n in self.cluster.members()][:self.rnd.choice((2, SLOTS))])
        pairs = self.rnd.choice((pairs, pairs[::2], pairs[1::2]))
        yield self.rnd.random() * within / 2
        network.cut(pairs)
        yield self.rnd.uniform(.5, 2.5)
        self.count("worker cut off", any(network.dropped(pairs).values()))
        network.heal(pairs)
