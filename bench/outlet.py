#!/usr/bin/env python3
"""How fast an outlet publishes to a real Kafka broker, and how soon a reader of committed records sees an event.

    make trouped troupe
    bench/outlet.py [--events 3000000] [--rounds 3] [--rate 10000] [--seconds 20] [--partitions 6]

Catching up: the node has --events events. Each round adds an outlet, and measures the rate from its first commit to its
last. In turn with it, Kafka's own kafka-producer-perf-test sends as many records of the same size, in transactions of
500 ms like the outlet's. That tool reads no store, and sets neither keys nor headers. Round 0 warms the JVMs up, and
does not count.

Latency: at --rate commands a second, the time from an event's timestamp, which the node takes before it syncs the
event, until Apache's Java client returns the record. Needs Maven and a JDK. The exit code is 1 if a record is missing.
"""

import argparse
import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

from machine import CORES, Watch, processor, thread_seconds
from node import BUILD, Node, end_cleanly

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "interop"))
from kafka_broker import Broker, java  # noqa: E402

TROUPE = f"{BUILD}/cmd/troupe/troupe"


def call(node: Node, *words: object) -> str:
    return subprocess.run([TROUPE, *map(str, words), "--url", node.url], check=True, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, text=True).stdout


def status(node: Node, name: str) -> Any:
    return json.loads(call(node, "outlet", "status", name, "--json"))


def fill(node: Node, events: int) -> int:
    """Stores at least so many events, and returns their number."""
    stored = 10000  # `troupe bench` opens its accounts first.
    while stored < events:
        stored += json.loads(call(node, "bench", "--seconds", 1))["commands"]
    return stored


def catch_up(node: Node, broker: Broker, topic: str, events: int) -> tuple[float, float, float]:
    """Returns the events per second after the first commit, the seconds until then, and the node's CPU microseconds
    per event."""
    def done() -> int:
        found = status(node, topic)
        if time.monotonic() > added + 600:
            raise RuntimeError(f"the outlet does not catch up: {found}")
        return found["done"]

    cpu, added = thread_seconds(node.process.pid), time.monotonic()
    call(node, "outlet", "add", topic, "--to", f"kafka://{broker.address()}/{topic}")
    while not (first := done()):
        time.sleep(0.01)
    began = time.monotonic()
    while (left := events - done()) > 0:
        time.sleep(left / 1e6)  # Frequent looks would take a share of the cores.
    rate = (events - first) / (time.monotonic() - began)
    cpu = thread_seconds(node.process.pid) - cpu
    call(node, "outlet", "remove", topic)
    return rate, began - added, cpu / events * 1e6


def peer(broker: Broker, topic: str, records: int, size: int) -> float:
    """Returns the records per second that the tool reports, which leaves out the start of its JVM."""
    printed = subprocess.run(java(
        "org.apache.kafka.tools.ProducerPerformance", "--topic", topic, "--num-records", str(records), "--record-size",
        str(size), "--throughput", "-1", "--transaction-duration-ms", "500", "--transactional-id", topic,
        "--bootstrap-server", broker.address(), "--command-property", "batch.size=262144", "linger.ms=5", quick=False),
        check=True, stdout=subprocess.PIPE, text=True).stdout
    return float(re.findall(r"([\d.]+) records/sec", printed)[-1])


def compare(node: Node, broker: Broker, options: argparse.Namespace) -> bool:
    """Prints the rates of catching up. Returns whether the reader found every event in every round."""
    events = fill(node, options.events)
    node.await_rest()
    rates, complete = [], True
    for number in range(options.rounds + 1):
        topics = f"outlet-{number}", f"peer-{number}"
        for topic in topics:
            broker.create(topic, options.partitions)
        with Watch() as watch:
            ours, start, cpu = catch_up(node, broker, topics[0], events)
            count, size = broker.ask("measure", topic=topics[0])
            theirs = peer(broker, topics[1], events, size // count)
        for topic in topics:
            broker.ask("delete", topic=topic)
        complete &= count == events
        rates.append((ours, theirs))
        print(f"round {number}: {count:,} of {events:,} records of {size // count} bytes; outlet {ours:,.0f}/s (first "
              f"commit after {start:.1f} s, {cpu:.1f} us of the node's CPU each); kafka-producer-perf-test "
              f"{theirs:,.0f}/s; other programs used {watch.others:.0%} of the cores", flush=True)
    ours, theirs = map(statistics.median, zip(*rates[1:]))
    print(f"catching up, median: outlet {ours:,.0f} events/s, kafka-producer-perf-test {theirs:,.0f} records/s")
    return complete


def latency(node: Node, broker: Broker, options: argparse.Namespace) -> None:
    broker.create("live", options.partitions)
    load = "bench", "--rate", options.rate, "--seconds", options.seconds
    alone = json.loads(call(node, *load))
    print(f"commands without an outlet: p50 {alone['p50Us'] / 1000:.1f} ms, p99 {alone['p99Us'] / 1000:.1f} ms")
    call(node, "outlet", "add", "live", "--to", f"kafka://{broker.address()}/live", "--start", "now")
    for number in range(options.rounds + 1):
        # The last percent is left out, because the load may send a few commands less than planned.
        broker.ask("latencies", topic="live", count=int(options.rate * options.seconds * 0.99))
        with Watch() as watch:
            commands = json.loads(call(node, *load))
        found = broker.result()
        cuts = statistics.quantiles(found, n=100)
        print(f"round {number}: {commands['perSecond']:,.0f} commands/s with p50 {commands['p50Us'] / 1000:.1f} ms, "
              f"p99 {commands['p99Us'] / 1000:.1f} ms; from event to reader p50 {cuts[49]:.1f} ms, p99 {cuts[98]:.1f} "
              f"ms, max {max(found):.0f} ms; other programs used {watch.others:.0%} of the cores", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in ("events", 3_000_000), ("rounds", 3), ("rate", 10000), ("seconds", 20), ("partitions", 6):
        parser.add_argument("--" + name, type=int, default=default)
    parser.add_argument("--only", choices=["catch-up", "latency"])
    options = parser.parse_args()
    end_cleanly()
    print(f"{CORES} cores ({processor()}) for the node, the broker, the load and the reader")
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR")))
        broker = stack.enter_context(Broker(quick=False, parent=directory))
        node = Node(os.path.join(directory, "node"), "--effects-allow", broker.address())
        stack.callback(node.close)
        complete = options.only == "latency" or compare(node, broker, options)
        if options.only != "catch-up":
            latency(node, broker, options)
    return int(not complete)


if __name__ == "__main__":
    sys.exit(main())
