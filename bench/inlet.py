#!/usr/bin/env python3
"""How fast an inlet makes commands of a backlog in a real Kafka broker, by rules and through a worker.

    make interop-kafka
    bench/inlet.py [--messages 1000000] [--keys 10000] [--rounds 3] [--shards 64] [--only rules|py|mjs] [--live]

Each message is a deposit into a built-in account. A round lasts from the first message that is reported as handled to
the last. With `--shards 1`, the later rounds lie beyond the window of command ids. With `--live`, a round counts
only as many further messages, which arrive while the inlet is connected and paused.
"""
import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import closing

from node import Node, end_cleanly
from outlet import call

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [ROOT + "/tests/interop", ROOT + "/tests/client"]
from kafka_broker import Broker  # noqa: E402
from troupe_client import RetryingClient  # noqa: E402

RULE = '{"entity": "account/{key}", "command": "Deposit", "data": {"amount": "{value.cents}"}}'
PRODUCER = """
import sys, confluent_kafka
address, topic, messages, keys = sys.argv[1:]
producer = confluent_kafka.Producer({"bootstrap.servers": address, "queue.buffering.max.messages": 0,
                                     "enable.idempotence": True, "log_level": 0})
for n in range(int(messages)):
    producer.produce(topic, '{"payment": %d, "cents": 1, "currency": "EUR"}' % n, "k%d" % (n % int(keys)))
sys.exit(producer.flush(300))
"""
WORKERS = {"py": [sys.executable, "-c", """
from troupe import mapper, run
@mapper
def py(m):
    return {"entity": "account/" + m["key"], "command": "Deposit", "data": {"amount": m["value"]["cents"]}}
run(py)
"""], "mjs": ["node", "--input-type=module", "-e", """
import { mapper, work } from "troupe";
await work([mapper("mjs", (m) => ({ entity: `account/${m.key}`, command: "Deposit",
                                    data: { amount: m.value.cents } }))]);
"""]}


def produce(source: str, count: int, keys: int) -> None:
    subprocess.run([sys.executable, "-c", PRODUCER, *source.split("/")[2:], str(count), str(keys)], check=True,
                   cwd=ROOT + "/build/interop/kafka/newer")


def consume(node: Node, name: str, source: str, count: int, how: list[str], live_keys: int = 0) -> float:
    """Returns the messages per second."""
    call(node, "inlet", "add", name, "--from", source, "--force", *how, *["--start", "now"] * bool(live_keys))
    if live_keys:
        produce(source, count, live_keys)
    rate = follow(node, name, 0, count)
    if live_keys:
        call(node, "inlet", "pause", name)
        time.sleep(6)  # The inlet compares its position with the topic's end every 5 s.
        produce(source, count, live_keys)
        call(node, "inlet", "resume", name)
        rate = follow(node, name, count, 2 * count)
    call(node, "inlet", "remove", name)
    return rate


def follow(node: Node, name: str, before: int, count: int) -> float:
    seen: dict[int, float] = {}  # when each count was first reported
    with RetryingClient(node.url) as client:
        while count not in seen:
            found, = client.query("$inlets", name, "List", {}).payload["inlets"]
            if found["parked"] or found["error"]:
                raise RuntimeError(f"the inlet has failed: {found}")
            seen.setdefault(found["done"], time.monotonic())
            time.sleep(0.1)
    first = min(seen.keys() - {before})
    return (count - first) / (seen[count] - seen[first] or 1)


def measure(kind: str, address: str, options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR")) as folder, \
            closing(Node(folder + "/node", "--effects-allow", address, "--shards", options.shards)) as node:
        worker = subprocess.Popen(WORKERS.get(kind, ["true"]), cwd=ROOT + "/build/typescript",
                                  env={**os.environ, "TROUPE_URL": node.url, "PYTHONPATH": ROOT + "/sdk/python"})
        try:
            consume(node, "open", f"kafka://{address}/open", options.keys,
                    ["--map", '{"entity": "account/{key}", "command": "Open"}'])
            how = ["--mapper", kind, "--type", "account"] if kind in WORKERS else ["--map", RULE]
            rates = [round(consume(node, f"r{n}", f"kafka://{address}/pay", options.messages, how,
                                   options.keys * options.live)) for n in range(options.rounds)]
        finally:
            worker.kill()
            worker.wait()
        balance = json.loads(call(node, "query", "account/k0", "Balance"))["reply"]["balance"]
        if balance != options.rounds * (1 + options.live) * len(range(0, options.messages, options.keys)):
            raise RuntimeError(f"an account has the wrong balance {balance}")
        print(f"{kind}: {statistics.median(rates):,.0f} messages/s; rounds {rates}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in ("messages", 1_000_000), ("keys", 10_000), ("rounds", 3):
        parser.add_argument("--" + name, type=int, default=default)
    parser.add_argument("--shards", default="64")
    parser.add_argument("--only", choices=["rules", *WORKERS])
    parser.add_argument("--live", action="store_true")
    options = parser.parse_args()
    end_cleanly()
    with Broker() as broker:
        for topic, count in ("open", options.keys), ("pay", options.messages):
            broker.create(topic, 6)
            produce(f"kafka://{broker.address()}/{topic}", count, options.keys)
        for kind in [options.only] if options.only else ["rules", *WORKERS]:
            measure(kind, broker.address(), options)


if __name__ == "__main__":
    main()
