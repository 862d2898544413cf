#!/usr/bin/env python3
"""Runs `make run` and then `make test` in a clone on a bare Debian 12 tree, and prints their times.

The tree has only make, git and this machine's micromamba, so it gets clang-22 from Debian and Python from
conda-forge. The test needs root, and uses this machine's port 7470.
"""
import os
import re
import socket
import tempfile
import time

from tree import KEPT, ONLINE, ROOT, TRUST, Box, Tree, micromamba, proxies, run, until

CLONE = "/root/troupe"


def make(tree: Tree, folder: str, target: str) -> Box:
    """Boxes with the same folder share their files."""
    binds = [f"{folder}/clone:{CLONE}:rw", f"{micromamba()}:/usr/local/bin/micromamba:ro", *ONLINE]
    # make does not reap orphans, as process 1 must. A shell does while it waits.
    return Box(tree, folder, ["sh", "-c", f"make {target}; exit $?"], network=None, binds=binds, workdir=CLONE,
               env={**proxies(), **TRUST, "HOME": "/root"}, host=socket.gethostname())


def is_ready(box: Box) -> bool:
    assert box.process.poll() is None, box.said()[-4000:]
    return re.search(r"^ready ", box.said(), re.M) is not None


def make_run(tree: Tree, folder: str) -> float:
    began = time.monotonic()
    box = make(tree, folder, "run")
    try:
        until("the node of make run", lambda: is_ready(box), seconds=3600)
        seconds = time.monotonic() - began
        sent = box.sh("build/release/cmd/troupe/troupe send account/alice Open")
        assert '"ok":true' in sent, sent
        return seconds
    finally:
        box.close()


def make_test(tree: Tree, folder: str) -> tuple[float, str]:
    began = time.monotonic()
    box = make(tree, folder, "test")
    try:
        assert box.process.wait() == 0, box.said()[-8000:]
    finally:
        box.close()
    last = box.said().splitlines()[-1]
    assert re.fullmatch(r"[1-9]\d* passed, 0 failed", last), box.said()[-4000:]
    return time.monotonic() - began, last


def main() -> None:
    tree = Tree.bare().after("apt-get update && apt-get install -y --no-install-recommends make git")
    with tempfile.TemporaryDirectory(dir=KEPT) as folder:
        run("git", "clone", "--no-local", ROOT, os.path.join(folder, "clone"))
        until_ready = make_run(tree, folder)
        seconds, result = make_test(tree, folder)
    print(f"first make run: ready after {until_ready:.0f} s; make test: {seconds:.0f} s, {result}")


if __name__ == "__main__":
    main()
