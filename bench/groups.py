"""The groups that `make bench BENCH=NAME` measures. Each takes at most 15 minutes on two cores of 2 GHz.

Each row of rows.py is in exactly one group, and each group has one block of docs/benchmarks.md. A group measures the
peers of its rows itself, so a probe may run in several groups.
"""

import sys
from dataclasses import dataclass
from fnmatch import fnmatchcase

import cold
from rows import ROWS, Row

DEFAULT = "readme"
# The rows of the README, in its words.
README_ROWS = {"rpc.many": "256 callers, the C client", "rpc.foreign": "64 callers, plain nng without batches",
               "http.many": "256 connections, HTTP and JSON", "http.one": "one connection, HTTP and JSON, p50",
               "cluster.many": "three nodes on the same cores, 256 callers"}


@dataclass(frozen=True)
class Group:
    name: str
    patterns: str  # of its rows' names, with the shell's wildcards, separated by spaces
    probes: tuple[str, ...] = ()  # that only its plot or its model needs
    method: str = ""  # a setting that its figures depend on, and that no row's text names

    def rows(self) -> list[Row]:
        return [row for row in ROWS if any(fnmatchcase(row.name, pattern) for pattern in self.patterns.split())]


GROUPS = {group.name: group for group in (
    Group(DEFAULT, " ".join(README_ROWS)),
    Group("commands", "idle.* rpc.hot rpc.64 rpc.cpu.* rpc.one together.* load.*"),
    Group("http", "http.many.p99 http.cpu http.batch*"),
    Group("security", "safe.*"),
    Group("store", "store.* recovery.* feed.* raft.*"),
    Group("size", "size.many size.cold*", ("postgres.many64",),
          f"each entity of `size.cold` has {cold.EVENTS} events"),
    Group("restart", "size.killed* size.stopped*"),
    Group("ids", "size.ids.*"),
    Group("workers", "workers.c* workers.node* workers.py* workers.memory* workers.more workers.wake size.python"),
    Group("java", "workers.java*"),
    Group("sagas", "saga.*"),
    Group("cluster", "cluster.many.* cluster.cpu* cluster.latency.* cluster.mem.*"),
    Group("membership", "join.* zones.*"),
    Group("clients", "scale.http scale.small"),
    Group("hosts", "cluster.grow hosts.commands.* hosts.reads.*"),
    Group("hosts-sagas", "hosts.sagas.*"),
    Group("sustained", "sustained* threads.*", ("rpc.many256",)),
    Group("scale", "scale.[0-9]*"),
)}


def named(name: str) -> Group:
    """Ends the program with the list of groups if none has this name."""
    if name not in GROUPS:
        sys.exit(f'make bench: no group is called "{name}"; BENCH is one of these, with these rows:\n' +
                 "\n".join(f"  {group.name:12} {group.patterns}" for group in GROUPS.values()))
    return GROUPS[name]


def matching(words: list[str]) -> list[Row]:
    """Returns the rows whose names contain one of the words. Ends the program if a word is in no name."""
    if unknown := [word for word in words if not any(word in row.name for row in ROWS)]:
        sys.exit(f"make bench: no row's name contains {', '.join(unknown)}; docs/benchmarks.md lists the rows")
    return [row for row in ROWS if any(word in row.name for word in words)]
