#!/usr/bin/env python3
"""Throughput in each second of rolling deploys, with entities that have long histories.

    make all typescript build/release/bench/rpc && bench/deploy.py [--language node]

256 callers deposit into the accounts of the examples. When the histories are long enough, three releases follow
each other: one changes only a rule, one adds an event, and one corrects `evolve`. A deploy starts a new worker,
waits, ends an old one, and repeats that for each worker. Each second is compared with the median before that deploy.
"""
import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from node import BUILD, Node, end_cleanly

SOURCES = {"python": "sdk/python/examples/account.py", "node": "build/typescript/examples/account.js"}
# Each deploy's edits come on top of those before. The correction gives the same balances, which the callers check.
DEPLOYS = {
    "a rule": {
        "python": [("<= 1024", "<= 1000")],
        "node": [("> 1024", "> 1000")]},
    "a new event": {
        "python": [("class AccountOpened:", "class Frozen:\n    pass\n\n\n@dataclass\nclass AccountOpened:"),
                   ("    @query", "    @command\n    def freeze(self) -> Frozen:\n        return Frozen()\n"
                                  "\n    @query"),
                   ("        else:\n", "        elif isinstance(event, Frozen):\n            self.opened = False\n"
                                       "        else:\n")],
        "node": [("AccountOpened: {},", "AccountOpened: {}, Frozen: {},"),
                 ("evolve: {", "evolve: { Frozen(state) { state.open = false; },")]},
    "evolve": {
        "python": [("balance += event.amount", "balance += abs(event.amount)")],
        "node": [("balance += amount", "balance += Math.abs(amount)")]},
}
STEADY_SECONDS = 5


class Workers:
    def __init__(self, node: Node, language: str, directory: str, tree: str) -> None:
        self.node, self.language, self.directory, self.tree = node, language, directory, tree
        self.running: list[subprocess.Popen[bytes]] = []
        with open(os.path.join(tree, SOURCES[language])) as file:
            self.source = file.read()
        os.symlink(f"{tree}/build/typescript/node_modules", f"{directory}/node_modules")

    def edit(self, edits: list[tuple[str, str]]) -> None:
        for old, new in edits:
            if old not in self.source:
                sys.exit(f"{SOURCES[self.language]} no longer has {old!r}: adapt DEPLOYS")
            self.source = self.source.replace(old, new, 1)

    def start(self) -> None:
        program, name = (sys.executable, "account.py") if self.language == "python" else ("node", "account.mjs")
        path = os.path.join(tempfile.mkdtemp(dir=self.directory, prefix="release-"), name)
        with open(path, "w") as file:
            file.write(self.source)
        self.running.append(subprocess.Popen(
            [program, path], stdout=self.node.log, stderr=self.node.log,
            env={**os.environ, "TROUPE_URL": self.node.url, "PYTHONPATH": f"{self.tree}/sdk/python"}))

    def end_oldest(self) -> None:
        self.running[0].terminate()
        self.running.pop(0).wait()


def each_second(load: subprocess.Popen[str], workers: Workers) -> Iterator[float]:
    for line in load.stdout or ():
        if any(worker.poll() for worker in workers.running):
            break
        if line.startswith("{") and (figures := json.loads(line))["bench"] == "rpc.stretch":
            yield figures["value"]
    sys.exit(f"the load or a worker has ended:\n{workers.node.says()[-2000:]}")


def deploy(name: str, workers: Workers, seconds: Iterator[float], pause: int) -> float:
    """Returns the worst second's share of the throughput before."""
    before = statistics.median(next(seconds) for _ in range(STEADY_SECONDS))
    print(f"\n{name}: {before:,.0f} cmd/s before", flush=True)
    workers.edit(DEPLOYS[name][workers.language])
    shares: list[float] = []

    def measure(count: int, what: str = "") -> None:
        for _ in range(count):
            shares.append((value := next(seconds)) / before)
            print(f"{len(shares):4} s {value:9,.0f} cmd/s {shares[-1]:5.2f}  {what}".rstrip(), flush=True)
            what = ""

    for _ in range(len(workers.running)):
        workers.start()
        measure(pause, "a new worker starts")
        workers.running[0].terminate()
        measure(2, "an old worker ends")
        while workers.running[0].poll() is None:  # It serves until its entities have moved.
            measure(1)
        workers.end_oldest()
    measure(2)
    while min(shares[-2:]) < .8 and len(shares) < 300:
        measure(1)
    return min(shares)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--language", choices=SOURCES, default="python")
    parser.add_argument("--entities", type=int, default=2000, help="(default: 2000)")
    parser.add_argument("--events", type=int, default=400, help="of each entity at first (default: 400)")
    parser.add_argument("--workers", type=int, default=2, help="(default: 2)")
    parser.add_argument("--pause", type=int, default=10, help="seconds from a start to the next end (default: 10)")
    parser.add_argument("--only", choices=DEPLOYS, help="one of the deploys (default: all, one after the other)")
    parser.add_argument("--tree", default=".", help="a built checkout whose node and packages are measured")
    args = parser.parse_args()
    end_cleanly()
    tree = os.path.abspath(args.tree)
    directory = tempfile.mkdtemp(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp"))
    node = Node(f"{directory}/data", "--examples", "no", build=f"{tree}/build/release")
    workers, load = Workers(node, args.language, directory, tree), None
    try:
        for _ in range(args.workers):
            workers.start()
        while subprocess.run([f"{BUILD}/cmd/troupe/troupe", "describe", "account", "--url", node.url],
                             capture_output=True).returncode != 0:
            if workers.running[0].poll():
                sys.exit(f"the worker has ended:\n{node.says()[-2000:]}")
        load = subprocess.Popen([f"{BUILD}/bench/rpc", "--url", node.url, "--json", "--entities", str(args.entities),
                                 "--seconds", "86400", "--every", "1"], stdout=subprocess.PIPE, text=True)
        seconds, stored = each_second(load, workers), 0.0
        print(f"{args.language}: writing {args.events} events for each of {args.entities:,} entities", flush=True)
        while stored < args.entities * args.events:
            stored += next(seconds)
        worst = {name: deploy(name, workers, seconds, args.pause) for name in DEPLOYS if args.only in (None, name)}
        print("\nworst second:", ", ".join(f"{name} {share:.2f}" for name, share in worst.items()))
    finally:
        for process in filter(None, [load, *workers.running]):
            process.kill()
            process.wait()
        node.close()
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
