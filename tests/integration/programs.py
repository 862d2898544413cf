"""Runs a worker from its source text, in Python or JavaScript."""
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from node import ROOT, until


def start_worker(test, url, suffix, source):
    """Returns the process once it serves. It ends with the test."""
    folder = Path(test.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
    (folder / "node_modules").symlink_to(ROOT + "/build/typescript/node_modules")
    (folder / f"app.{suffix}").write_text(source)
    with open(folder / "log", "w") as log:
        process = test.enterContext(subprocess.Popen(
            [sys.executable if suffix == "py" else "node", f"app.{suffix}"], cwd=folder, stdout=log, stderr=log,
            env={**os.environ, "TROUPE_URL": url, "PYTHONPATH": ROOT + "/sdk/python"}))
    test.addCleanup(process.kill)
    until(test, lambda: process.poll() is not None or "serving" in (folder / "log").read_text())
    test.assertIsNone(process.poll(), (folder / "log").read_text())
    return process
