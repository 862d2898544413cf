"""The programs of bench/java, with the JVM options that Pekko gets."""

import functools
import glob
import json
import os
import subprocess
from collections.abc import Callable

from node import Node
from peers.pekko import FLAT, JVM
from peers.wrk import Figures

CLASSES = "build/bench/java"


@functools.cache
def _compile() -> None:
    subprocess.run(["make", "-s", "java"], check=True)
    subprocess.run(["javac", "-cp", "build/java/lib/*", "-processor", "io.troupe.processor.TroupeProcessor", "-d",
                    CLASSES, "sdk/java/examples/Account.java", *glob.glob("bench/java/*.java")], check=True)


def command(main: str) -> list[str]:
    _compile()
    return ["java", *JVM, "-cp", f"{CLASSES}:build/java/lib/*", main]


def warm(run: Callable[[int, float], Figures]) -> None:
    """Loads a JVM until its rate is flat, for 20 to 120 s."""
    rates: list[float] = []
    while len(rates) < 4 or len(rates) < 24 and sum(rates[-2:]) > FLAT * sum(rates[-4:-2]):
        rates.append(run(256, 5)["value"])


class Teller:
    """A node, and one warm JVM with the accounts and their callers."""

    def __init__(self, data: str, build: str) -> None:
        words = command("Teller")
        self.node = Node(data, "--examples", "no", build=build)
        self.jvm = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.node.log,
                                    text=True, env={**os.environ, "TROUPE_URL": self.node.url})
        try:
            warm(self.run)
        except BaseException:
            self.close()
            raise

    def run(self, callers: int, seconds: float) -> Figures:
        print(callers, max(seconds, 5), file=self.jvm.stdin, flush=True)
        if not (self.jvm.stdout and (line := self.jvm.stdout.readline())):
            raise RuntimeError(f"the JVM has ended: {self.node.says()[-500:]}")
        return dict(json.loads(line))

    def close(self) -> None:
        self.jvm.kill()
        self.jvm.wait()
        self.node.close()
