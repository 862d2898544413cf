#!/usr/bin/env python3
"""The throughput of the Node.js worker with zod schemas, beside the same worker with `t`. Needs the npm registry.

    make all typescript build/release/bench/rpc && bench/zod.py
"""
import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import tempfile

from workers import Served


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="(default: 5)")
    parser.add_argument("--seconds", type=float, default=2, help="of each run (default: 2)")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(
            tempfile.TemporaryDirectory(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp")))
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", directory, "zod@4"],
                       check=True)
        shutil.copytree("build/typescript/node_modules/troupe", f"{directory}/node_modules/troupe")
        sides = {}
        for name in ("t", "zod"):
            program = shutil.copy("build/typescript/examples/account.js", f"{directory}/{name}.mjs")
            if name == "zod":
                subprocess.run(["sh", "tests/interop/typescript_schemas/to-zod.sh", program], check=True)
            served = stack.enter_context(contextlib.closing(Served(f"{directory}/{name}", "node")))
            sides[name] = served.start_worker(command=["node", program])
        rounds = [[side.run(256, args.seconds) for side in sides.values()] for _ in range(args.rounds)]
        for name, runs in zip(sides, zip(*rounds)):
            rate, cpu_us = (statistics.median(run[key] for run in runs) for key in ("value", "worker_us"))
            print(f"{name:4}{rate:10,.0f} cmd/s {cpu_us:6.1f} us of worker CPU per command")


if __name__ == "__main__":
    main()
