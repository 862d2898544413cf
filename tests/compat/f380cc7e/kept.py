#!/usr/bin/env python3
"""What the release wrote.

    kept.py store       a killed node whose events have traces and copies; backups go on from it
    kept.py backup      its backups, restored
"""
import sys
import tarfile
from typing import Any

from first import HERE, kit, stores

BALANCE = "query account/%s Balance"


def unpack_backups() -> None:
    """Each has two runs. The last one has all events of the store."""
    with tarfile.open(HERE + "/stores/backups.tar.gz") as tar:
        tar.extractall(".")


def done(*words: str, url: str | None = None) -> list[Any]:
    code, lines, error = kit.troupe(*words, url=url)
    kit.check("troupe " + " ".join(words), code == 0, error)
    return list(lines)


def store() -> None:
    data = stores.unpack("traced")
    stores.verify(data)
    with kit.Node(data, *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events, stores.check_answers], "traced", node)
        kit.each([stores.check_goes_on], node)
        for place in ("data/folder", "data/one.backup"):
            done("backup", place, "--hurry", url=node.rpc)
            kit.same("a third run is added to " + place, len(done("backup", "list", place, "--json")), 3)
            done("backup", "verify", place)
        done("restore", "data/folder", "--only", "account/alice", "--as", "account/then", "--at", "2", url=node.rpc)
        kit.same("one entity is copied", stores.ask(node, BALANCE % "then"), [{"seq": 2, "reply": {"balance": 500}}])


def backup() -> None:
    done("restore", "data/folder", "--data", "whole")
    with kit.Node("whole", *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events, stores.check_answers], "traced", node)
        kit.each([stores.check_sweep], node)
    done("restore", "data/one.backup", "--backup", "1", "--data", "first")
    with kit.Node("first") as node:
        kit.same("as at the first run", stores.ask(node, BALANCE % "alice"), [{"seq": 2, "reply": {"balance": 500}}])
        kit.each([stores.check_sweep], node)


if __name__ == "__main__":
    unpack_backups()
    {"store": store, "backup": backup}[sys.argv[1]]()
    kit.end()
