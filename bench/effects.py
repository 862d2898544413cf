#!/usr/bin/env python3
"""What four bad receivers of effects cost a healthy one, and the node's memory.

    make tools
    bench/effects.py [--down-seconds 600] [--round-seconds 5] [--rate 200] [--bad-rate 10]

Two nodes run side by side. One of them also gets --bad-rate effects a second for each of four receivers, all the time:
one is down, one answers 500 every other time, one accepts and never answers, one redirects to what is not allowed.
The nodes take turns, in changing order, in getting --rate effects a second for the healthy receiver; measured is the
time from the command to the arrival. After --down-seconds the first three get well, and all has to arrive: that takes
as long as the longest pause between two tries. The exit code is 1 if an effect is lost, has two keys, or went astray.
"""

import argparse
import base64
import contextlib
import multiprocessing
import os
import statistics
import sys
import tempfile
import time
from typing import Any

from node import Node, end_cleanly

TESTS = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests")
sys.path += [os.path.join(TESTS, "client"), os.path.join(TESTS, "integration")]
import troupe_client as t  # noqa: E402
from receiver import HANG, Receiver  # noqa: E402

RECOVERY_SECONDS = 700  # the longest pause, and a probe


def ask(client: Any, url: str, number: int) -> None:
    answer = client.command("account", f"a{number % 1000}", "$Effect",
                            {"url": url, "body": base64.b64encode(b"%d" % number).decode()})
    if answer.code != t.OK:
        raise RuntimeError(answer.error)


def pace(rate: float, count: int) -> Any:
    begun = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, begun + number / rate - time.monotonic()))
        yield number


def be_bad(port: int, rate: float, seconds: float, pipe: Any) -> None:
    """In a process of its own, so that its threads do not delay those that measure."""
    beyond = Receiver()
    bad = {"down": Receiver(start=False), "500": Receiver(), "silent": Receiver(lambda _: HANG),
           "redirect": Receiver(lambda _: (307, b"", {"Location": beyond.url(host="localhost")}))}
    done: dict[str, set[bytes]] = {name: set() for name in bad}

    def well(name: str, every: int = 1) -> Any:
        def answer(request: Any) -> int:
            if request.number % every != 0:
                return 500
            done[name].add(request.body)
            return 200
        return answer
    bad["500"].answer = well("500", 2)
    count = int(rate * seconds)
    with t.TroupeClient("127.0.0.1", port) as client:
        for number in pace(rate * len(bad), count * len(bad)):
            ask(client, list(bad.values())[number % len(bad)].url(), number)
    pipe.recv()
    during = {name: len(receiver.requests) for name, receiver in bad.items()}
    for name in "down", "500", "silent":
        bad[name].answer = well(name)
    bad["down"].start()
    bad["silent"].release()
    begun, took = time.monotonic(), {}
    while len(took) < len(bad) and time.monotonic() < begun + RECOVERY_SECONDS:
        done["redirect"] = {request.body for request in bad["redirect"].requests}
        took.update({name: time.monotonic() - begun for name in bad if name not in took and len(done[name]) == count})
        time.sleep(.1)
    pipe.send((count, len(beyond.requests), [
        (name, during[name], len(done[name]), len({(r.body, r.key) for r in receiver.requests}), took.get(name))
        for name, receiver in bad.items()]))


def measure(client: Any, rate: float, seconds: float) -> list[float]:
    """Milliseconds."""
    with Receiver() as healthy:
        asked = []
        for number in pace(rate, int(rate * seconds)):
            asked.append(time.monotonic())
            ask(client, healthy.url(), number)
        return [(request.at - asked[int(request.body)]) * 1000 for request in healthy.wait(len(asked))]


def p99(values: list[float]) -> float:
    return statistics.quantiles(values, n=100)[-1]


def compare(clients: list[Any], options: argparse.Namespace) -> None:
    rounds: list[list[list[float]]] = [[], []]
    begun = time.monotonic()
    print("second   p99 alone   p99 beside   MiB alone   MiB beside   held")
    while time.monotonic() < begun + options.down_seconds:
        for side in (0, 1) if len(rounds[0]) % 2 == 0 else (1, 0):
            rounds[side].append(measure(clients[side], options.rate, options.round_seconds))
        alone, beside = (client.status() for client in clients)
        print(f"{time.monotonic() - begun:6.0f} {p99(rounds[0][-1]):8.2f} ms {p99(rounds[1][-1]):9.2f} ms "
              f"{alone['memory']['residentBytes'] / 2**20:11.1f} {beside['memory']['residentBytes'] / 2**20:12.1f} "
              f"{beside['effects']['held']:6}", flush=True)
    for name, of in (("p50 of all", lambda side: statistics.median(sum(side, []))),
                     ("p99 of all", lambda side: p99(sum(side, []))),
                     ("median p99 of a round", lambda side: statistics.median(map(p99, side)))):
        without, with_ = of(rounds[0]), of(rounds[1])
        print(f"{name}: {without:.2f} ms alone, {with_:.2f} ms beside the bad ones ({with_ / without - 1:+.1%})")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in ("down-seconds", 600), ("round-seconds", 5), ("rate", 200), ("bad-rate", 10):
        parser.add_argument("--" + name, type=float, default=default)
    options = parser.parse_args()
    end_cleanly()
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR")))
        nodes = []
        for name in "alone", "beside":
            nodes.append(Node(os.path.join(folder, name), "--effects-allow", "127.0.0.1:*"))
            stack.callback(nodes[-1].close)
        pipe, theirs = multiprocessing.Pipe()
        bad = multiprocessing.get_context("fork").Process(
            target=be_bad, args=(nodes[1].port, options.bad_rate, options.down_seconds, theirs))
        bad.start()
        theirs.close()
        stack.callback(bad.kill)
        compare([stack.enter_context(t.TroupeClient("127.0.0.1", node.port)) for node in nodes], options)
        pipe.send("get well")
        count, astray, rows = pipe.recv()
    for name, during, arrived, keys, took in rows:
        print(f"{name}: {during} requests while it was bad; {arrived} of {count} effects arrived, with {keys} keys"
              + (f", the last {took:.1f} s afterwards" if took is not None else ""))
    print(f"requests to what is not allowed: {astray}")
    return int(astray > 0 or any(not arrived == keys == count for _, _, arrived, keys, _ in rows))


if __name__ == "__main__":
    sys.exit(main())
