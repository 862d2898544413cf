#!/usr/bin/env python3
"""The worker of together.py: courses, students and names. Each event has the fields of its command."""
import argparse
import sys
from dataclasses import dataclass
from pathlib import Path

from together_history import COURSES_EACH, SEATS

sys.path.append(str(Path(__file__).resolve().parents[2] / "sdk" / "python"))
from troupe import Aggregate, command, query, require, run  # noqa: E402


@dataclass
class Admitted:
    student: str


@dataclass
class Dismissed:
    student: str


@dataclass
class Joined:
    course: str


@dataclass
class Left:
    course: str


@dataclass
class Renamed:
    old: str
    new: str


@dataclass
class Claimed:
    owner: str


@dataclass
class Released:
    owner: str


@dataclass
class Seen:
    members: list[str]
    name: str


class Course(Aggregate):
    students: list[str] = []

    @command
    def admit(self, student: str) -> Admitted:
        require(student not in self.students, "the student has a seat already")
        require(len(self.students) < SEATS, "the course is full")
        return Admitted(student)

    @command
    def dismiss(self, student: str) -> Dismissed:
        require(student in self.students, "the student has no seat")
        return Dismissed(student)

    @query
    def show(self) -> Seen:
        return Seen(sorted(self.students), "")

    def evolve(self, event: Admitted | Dismissed) -> None:
        if isinstance(event, Admitted):
            self.students.append(event.student)
        else:
            self.students.remove(event.student)


class Student(Aggregate):
    courses: list[str] = []
    nickname: str = ""

    @command
    def join(self, course: str) -> Joined:
        require(course not in self.courses, "the student is in that course already")
        require(len(self.courses) < COURSES_EACH, "the student has too many courses")
        return Joined(course)

    @command
    def leave(self, course: str) -> Left:
        require(course in self.courses, "the student is not in that course")
        return Left(course)

    @command
    def rename(self, old: str, new: str) -> Renamed:
        require(old == self.nickname, "the student has another name")
        return Renamed(old, new)

    @query
    def show(self) -> Seen:
        return Seen(sorted(self.courses), self.nickname)

    def evolve(self, event: Joined | Left | Renamed) -> None:
        if isinstance(event, Joined):
            self.courses.append(event.course)
        elif isinstance(event, Left):
            self.courses.remove(event.course)
        else:
            self.nickname = event.new


class Name(Aggregate):
    owner: str = ""

    @command
    def claim(self, owner: str) -> Claimed | None:
        require(self.owner in ("", owner), "the name is taken")
        return None if self.owner else Claimed(owner)

    @command
    def release(self, owner: str) -> Released:
        require(self.owner == owner, "the name has another owner")
        return Released(owner)

    @query
    def show(self) -> Seen:
        return Seen([self.owner] if self.owner else [], "")

    def evolve(self, event: Claimed | Released) -> None:
        self.owner = event.owner if isinstance(event, Claimed) else ""


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", action="append", metavar="URL")
    parser.add_argument("--patience-ms", type=int, default=3000)
    parser.add_argument("--memory-mb", type=float, default=256)
    options = parser.parse_args()
    run(Course, Student, Name, nodes=options.node, patience=options.patience_ms / 1000, memory_mb=options.memory_mb)
