#!/usr/bin/env python3
"""Lets foreign clients talk to an open node, and to one with TLS and tokens: run.py PROGRAM... where each is
a command line. It gets the URL; for the second node also TROUPE_CA, a PEM file, and TROUPE_TOKEN."""
import os
import shlex
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))

from node import Node  # noqa: E402
from safe import SafeNode  # noqa: E402


def main(programs):
    failed = 0
    with Node() as node, SafeNode() as safe:
        for url, env in ((node.url, None), (safe.url, safe.environment(safe.token("foreign", "write", "status")))):
            for program in programs:
                failed += subprocess.run([*shlex.split(program), url], env=env, timeout=120).returncode != 0
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
