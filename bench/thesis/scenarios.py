"""One run of each scenario against fresh nodes, and the checks that make it count."""

import glob
import hashlib
import http.client
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from typing import Any

import published
from cluster import Cluster
from machine import Watch, peak_bytes, tree_seconds

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BENCH_BUILD", os.path.join(ROOT, "build", "release"))
FOLDER = os.environ.get("BENCH_DIR", "/var/tmp")
PATIENCE_S = 300  # For a read model to catch up.
# The check's route; its count and digest in expected/*.json.
CHECKS = {"continuity": ("continuity_violations", "sha_continuity"), "ground-time": ("ground_violations", "sha_ground"),
          "designators": ("duplicate_designators", "sha_duplicates")}

Run = dict[str, Any]


class Nodes:
    """A cluster whose nodes each take writes and hold the schedule's read model; its data go with it."""

    def __init__(self, count: int, all_views: bool = False) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="troupe-thesis-", dir=FOLDER)
        self.cluster = Cluster(self.folder.name, "--roles", "write,view", "--http", "127.0.0.1:0", "--log-level",
                               "warn", build=BUILD)
        try:
            self.ports = [int(re.findall(r"http://127\.0\.0\.1:(\d+)", node.says())[0])
                          for node in self.cluster.of(count).nodes]
            for port in [] if all_views else self.ports:
                self.pause_other_views(port)
        except BaseException:
            for log in glob.glob(os.path.join(glob.escape(self.folder.name), "*.log")):
                with open(log, encoding="utf-8", errors="replace") as file:
                    print(file.read()[-2000:], file=sys.stderr)
            self.__exit__()
            raise

    def __enter__(self) -> "Nodes":
        return self

    def __exit__(self, *_: object) -> None:
        self.cluster.close()
        self.folder.cleanup()

    def pause_other_views(self, port: int) -> None:
        for model in json.loads(self.ask(port, "/models")):
            if model["name"] != "schedule":
                self.ask(port, f"/models/{model['name']}/pause", method="POST")

    def cpu_seconds(self) -> float:
        return float(sum(tree_seconds(pid) for pid in self.cluster.pids()))

    def ask(self, port: int, path: str, position: str = "", method: str = "GET") -> bytes:
        """Of a read model that has seen the position."""
        end = time.monotonic() + PATIENCE_S
        while True:
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
            connection.request(method, path, headers={"X-Position": position} if position else {})
            response = connection.getresponse()
            body = response.read()
            connection.close()
            if response.status < 300:
                return body
            if response.status not in (503, 504) or time.monotonic() > end:
                raise RuntimeError(f"{method} {path}: {response.status} {body.decode(errors='replace')}")
            time.sleep(0.05)

    def differences(self, expected: dict[str, Any]) -> list[str]:
        """What the read model of any node says otherwise, once it has all events."""
        wrong = []
        for number, port in enumerate(self.ports, 1):
            end = json.loads(self.ask(port, "/v1/feed?position=end&limit=1"))["position"]
            found = json.loads(self.ask(port, "/stats", end))
            for check in CHECKS:
                found[check] = json.loads(self.ask(port, f"/checks/{check}?limit=1"))["count"]
                if f"digest of {check}" in expected:
                    lines = self.ask(port, f"/checks/{check}?format=lines")
                    found[f"digest of {check}"] = hashlib.sha256(lines).hexdigest()
            wrong += [f"node {number}: {name} {found[name]}, expected {value}"
                      for name, value in expected.items() if found[name] != value]
        return wrong

    def load(self, *arguments: object) -> Run:
        """The generator's figures, with the CPU that the nodes took while requests counted."""
        command = [f"{BUILD}/bench/thesis/load", *map(str, [*arguments, *self.ports])]
        seconds, run, cpu = [], {}, self.cpu_seconds()
        with Watch() as watch, subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                for text in process.stdout or []:
                    run = json.loads(text)
                    if "counts" in run:
                        cpu = self.cpu_seconds()
                    elif "second" in run:
                        seconds.append([run["second"], run["requests"], run["asking"], run["p99_ms"]])
                        if sys.stderr.isatty():
                            print("{:5} s {:8,} requests/s {:6,} under way, p99 {:.1f} ms\033[K".format(*seconds[-1]),
                                  end="\r", file=sys.stderr)
            except BaseException:
                process.kill()
                raise
        if process.returncode != 0:
            raise RuntimeError(f"{' '.join(command)} ended with {process.returncode}")
        cpu, took = self.cpu_seconds() - cpu, max(run["seconds"], 0.001)
        ended = [node.process.poll() is not None for node in self.cluster.nodes]
        if any(ended):
            raise RuntimeError("a node has ended:\n" + self.cluster.nodes[ended.index(True)].says()[-2000:])
        return {**run, "per_s": (run["requests"] - run["failed"]) / took,
                "cpu_percent": 100 * cpu / took / len(self.ports), "cpu_us": 1e6 * cpu / max(run["requests"], 1),
                "generator_percent": 100 * run["generator_cpu_s"] / took, "others_percent": 100 * watch.others,
                "peak_mib": max(map(peak_bytes, self.cluster.pids())) >> 20, "each_second": seconds}


def failures(run: Run) -> list[str]:
    count = run["failed"] + run["failed_before"]
    return [f"{count} requests failed, the first with {run['first_failure']}"] if count else []


@dataclass
class Writing:
    users: int
    legs: int
    step_s: float = published.STEP_S  # 0: all users at once.
    warm_up: bool = True
    pause_s: float = published.PAUSE_S

    def run(self, nodes: Nodes) -> Run:
        """The users of the second run have other carriers than those of the first, whose legs stay."""
        wrong = []
        for turn in range(2 if self.warm_up else 1):
            time.sleep(self.pause_s * turn)
            run = nodes.load("write", self.users, self.legs, turn * self.users, published.STEP_USERS, self.step_s)
            users, ended = (turn + 1) * self.users, time.monotonic()
            wrong += failures(run) + nodes.differences(
                {"rotations": users, "legs": users * self.legs, "airplanes": users, **dict.fromkeys(CHECKS, 0)})
        return {**run, "checked_after_s": round(time.monotonic() - ended, 3), "wrong": wrong}

    def shortened(self) -> list[str]:
        said = [] if self.step_s in (0, published.STEP_S) else [
            f"{published.STEP_USERS} more users every {self.step_s:g} s, not {published.STEP_S}"]
        if not self.warm_up:
            return said + ["no warm-up run and no pause"]
        return said + [f"a pause of {self.pause_s:g} s, not {published.PAUSE_S}"] * (self.pause_s != published.PAUSE_S)


@dataclass
class Schedule:
    """Files as in tests/fixtures/flight."""
    data: str
    name: str

    def files(self) -> list[str]:
        return [os.path.join(self.data, path) for path in (
            f"ssim/{self.name}.ssim.gz", f"assign/{self.name}.csv.gz", "config/airports.csv",
            "config/airplanes.csv.gz", f"expected/{self.name}.json")]

    def load(self, nodes: Nodes) -> None:
        ssim, assignment, airports, airplanes, _ = self.files()
        done = subprocess.run([f"{BUILD}/cmd/troupe/troupe", "load", "ssim", ssim, "--url", nodes.cluster.urls(),
                               "--assign", assignment, "--airports", airports, "--airplanes", airplanes],
                              check=False, capture_output=True, text=True, timeout=900)
        if done.returncode != 0:
            raise RuntimeError(f"{self.name} was not loaded: {done.stderr.strip()}")

    def expected(self) -> dict[str, Any]:
        with open(self.files()[-1], encoding="utf-8-sig") as file:
            known = json.load(file)
        return {"rotations": known["rotations"], "legs": known["legs_accepted"],
                **{check: known[count] for check, (count, _) in CHECKS.items()},
                **{f"digest of {check}": known[digest] for check, (_, digest) in CHECKS.items()}}


@dataclass
class Reading:
    schedule: Schedule
    rate: int
    ramp_s: float = published.RAMP_S
    hold_s: float = published.HOLD_S
    counted_s: float = published.COUNTED_S

    def run(self, nodes: Nodes) -> Run:
        """Of nodes that have the schedule. Every answer has to be the page that was checked here."""
        expected = self.schedule.expected()
        wrong = nodes.differences(expected)
        for check in CHECKS:
            page = nodes.ask(nodes.ports[0], f"/checks/{check}?limit=100")
            if len(json.loads(page)["violations"]) != min(100, expected[check]):
                wrong.append(f"the first page of {check} is not full")
            with open(os.path.join(nodes.folder.name, check), "wb") as file:
                file.write(page.rpartition(b',"position":')[0])
        run = nodes.load("read", self.rate, self.ramp_s, self.hold_s, self.counted_s, nodes.folder.name)
        return {**run, "wrong": wrong + failures(run)}

    def shortened(self) -> list[str]:
        return [f"{what} {ours:g} s, not {theirs}" for what, ours, theirs in (
            ("a ramp of", self.ramp_s, published.RAMP_S), ("held for", self.hold_s, published.HOLD_S),
            ("counted for", self.counted_s, published.COUNTED_S)) if ours != theirs]
