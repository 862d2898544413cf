"""Compares the records of a Kafka topic with the events that `troupe feed` prints."""
import json
import subprocess
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any


def feed(troupe: str, url: str, *options: str) -> Iterator[dict[str, Any]]:
    with subprocess.Popen([troupe, "feed", "--url", url, "--timeout", "60", *options], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as process:
        assert process.stdout and process.stderr
        yield from map(json.loads, process.stdout)
        if process.wait() != 0:
            raise RuntimeError("troupe feed failed: " + process.stderr.read().decode())


def digests(events: Iterable[dict[str, Any]]) -> dict[tuple[str, int], int]:
    """Maps the key and sequence number of each event to a hash of what its record must hold."""
    return {(f"{e['type']}/{e['id']}", e["seq"]): hash((e["event"], e["version"], e["timeMs"], repr(e["data"])))
            for e in events}


def defects(expected: dict[tuple[str, int], int], records: Iterable[dict[str, Any]]) -> dict[str, int]:
    """Counts what is wrong with the records, by kind. The result is empty if each event is there once and in order."""
    found: Counter[str] = Counter()
    seen = set()
    last_seq: dict[str, int] = {}
    for record in records:
        key, headers = record["key"], record["headers"]
        seq = int(headers["seq"])
        if (key, seq) not in expected:
            found["unknown"] += 1
            continue
        if (key, seq) in seen:
            found["doubled"] += 1
            continue
        seen.add((key, seq))
        found["out of order"] += seq < last_seq.get(key, 0)
        last_seq[key] = seq
        found["in the wrong partition"] += record["partition"] != record["javaPartition"]
        found["altered"] += expected[key, seq] != hash((headers["event"], int(headers["version"]),
                                                        int(headers["time"]), repr(json.loads(record["value"]))))
    found["lost"] = len(expected) - len(seen)
    return dict(+found)
