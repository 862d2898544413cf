"""Chooses the jobs of a tier, by the table in tiers.txt."""

import os
import random
from collections.abc import Iterable
from typing import NamedTuple

from .jobs import Job


class Row(NamedTuple):
    tier: str
    seconds: int


def read_table() -> dict[str, Row]:
    with open(os.path.join(os.path.dirname(__file__), "tiers.txt"), encoding="utf-8") as file:
        lines = [line.partition("#")[0].split() for line in file]
    return {name: Row(tier, int(seconds)) for tier, seconds, name in filter(None, lines)}


def is_within(name: str, group: str) -> bool:
    return name == group or name.startswith(group + "/")


class Tiers:
    def __init__(self, jobs: dict[str, Job], table: dict[str, Row]) -> None:
        self.jobs, self.table = jobs, table

    def row_of(self, name: str) -> str:
        """Returns the job's name if the table has a row for it, and else that of the nearest group that has one."""
        while name not in self.table and "/" in name:
            name = name.rpartition("/")[0]
        return name

    def tier_of(self, name: str) -> str:
        return self.table.get(self.row_of(name), Row("full", 0)).tier

    def seconds_of(self, name: str) -> int:
        return self.table.get(name, Row("", 0)).seconds

    def of_tier(self, tier: str) -> list[str]:
        return [name for name, job in self.jobs.items() if self.tier_of(name) == tier and not job.is_build]

    def of_rows(self, rows: Iterable[str]) -> list[str]:
        wanted = set(rows)
        return [name for name in self.of_tier("long") if self.row_of(name) in wanted]

    def long_rows(self) -> list[str]:
        return [name for name, row in self.table.items() if row.tier == "long"]

    def sample(self, seed: int, seconds: int) -> list[str]:
        """Returns random rows of the long tier, as many as fit into that time."""
        rows = self.long_rows()
        random.Random(seed).shuffle(rows)
        chosen: list[str] = []
        for name in rows:
            if sum(map(self.seconds_of, [*chosen, name])) <= seconds:
                chosen.append(name)
        return chosen

    def part(self, number: int, count: int) -> list[str]:
        """Divides the rows of the long tier into parts of similar duration, and returns one. The first is 1."""
        parts: list[list[str]] = [[] for _ in range(count)]
        for name in sorted(self.long_rows(), key=self.seconds_of, reverse=True):
            min(parts, key=lambda part: sum(map(self.seconds_of, part))).append(name)
        return parts[number - 1]

    def plan(self, names: Iterable[str]) -> list[Job]:
        """Adds the jobs that these need. Builds come first, and then the longest, so that none runs alone at last."""
        wanted = set(names)
        while more := {need for name in wanted for need in self.jobs[name].needs} - wanted:
            wanted |= more
        jobs = [job for name, job in self.jobs.items() if name in wanted]
        return sorted(jobs, key=lambda job: (0, 0) if job.is_build else (1, -self.seconds_of(job.name)))
