#!/usr/bin/env python3
"""Durable deposits over HTTP/JSON, beside an answer that needs no entity, from the same server.

python3 bench/gateway.py    (make built the programs; the load comes from wrk, in one thread)

HTTP_CONNECTIONS=64 kept alive, HTTP_SECONDS=3 a run, HTTP_ROUNDS=3 of both, one after the other; the
table shows each round, since a machine's speed changes between them. Every response is checked (2xx),
and in the end every deposit that was answered is in the accounts. BENCH_DIR=/var/tmp
"""

import http.client
import os
import re
import shutil
import subprocess
import sys
import tempfile

from machine import CORES, Watch, thread_split
from node import Absent, Node

CONNECTIONS = int(os.environ.get("HTTP_CONNECTIONS", "64"))
SECONDS = int(os.environ.get("HTTP_SECONDS", "3"))
ROUNDS = int(os.environ.get("HTTP_ROUNDS", "3"))
ACCOUNTS = 1000
AIM = 0.5  # of the constant answer

# Made once: formatting a request costs more than the server's share of it. What was answered is told
# at the end; requests that wrk left under way may have been done too.
SCRIPT = """
local all, next = {}, 0
function init()
  local json = {["Content-Type"] = "application/json"}
  for i = 0, %d do
    all[i] = wrk.format("POST", "/accounts/a" .. i .. "/deposits", json, '{"amount":1}')
  end
end
function request()
  next = (next + 1) %% #all
  return all[next]
end
""" % (ACCOUNTS - 1)


def ask(connection, method, path):
    connection.request(method, path)
    response = connection.getresponse()
    body = response.read()
    if response.status != 200:
        raise RuntimeError(f"{method} {path}: {response.status} {body!r}")
    return body


def balances(connection):
    total = 0
    for i in range(ACCOUNTS):
        total += int(re.search(rb'"balance":(\d+)', ask(connection, "GET", f"/accounts/a{i}"))[1])
    return total


def load(node, url, *options):
    """{requests, rate, p50, p99} of one run of wrk; us of CPU a request, of the gateway and of all the node."""
    before = thread_split(node.process.pid)
    with Watch() as watch:
        out = subprocess.run(["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{SECONDS}s", "--latency", *options, url],
                             check=True, capture_output=True, text=True).stdout
    if "Non-2xx" in out or "Socket errors" in out:
        raise RuntimeError(out)
    find = lambda pattern: re.search(pattern, out)[1]  # noqa: E731
    requests = int(find(r"(\d+) requests in"))
    used = {name: (now - before.get(name, 0)) * 1e6 / requests for name, now in thread_split(node.process.pid).items()}
    return {"us": f"{used['http']:.1f} of {sum(used.values()):.1f}", "requests": requests,
            "rate": float(find(r"Requests/sec: +([\d.]+)")),
            "p50": find(r"50% +(\S+)"), "p99": find(r"99% +(\S+)"), "others": watch.others}


def measure(node, script):
    port = int(re.search(r"http://127\.0\.0\.1:(\d+)", node.says())[1])
    url = f"http://127.0.0.1:{port}"
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    for i in range(ACCOUNTS):
        ask(connection, "POST", f"/v1/account/a{i}/Open")
    print(f"{CONNECTIONS} connections, {CORES} cores, wrk included; aim: a ratio of {AIM}\n"
          f"{'deposits/s':>12} {'p50':>9} {'p99':>9} {'constant/s':>12} {'ratio':>7} {'others':>7}"
          f" {'gateway us: deposit':>20} {'constant':>13}")
    answered = 0
    for _ in range(ROUNDS):
        constant = load(node, url + "/health/live")
        durable = load(node, url, "-s", script)
        answered += durable["requests"]
        print(f"{durable['rate']:12,.0f} {durable['p50']:>9} {durable['p99']:>9} {constant['rate']:12,.0f}"
              f" {durable['rate'] / constant['rate']:7.2f} {max(durable['others'], constant['others']):7.0%}"
              f" {durable['us']:>20} {constant['us']:>13}")
    total = balances(connection)
    if not answered <= total <= answered + ROUNDS * CONNECTIONS:
        raise RuntimeError(f"{answered} deposits were answered, the accounts hold {total}")
    print(f"{answered:,} deposits were answered and are there")


def main():
    if shutil.which("wrk") is None:
        sys.exit("wrk is not installed: apt-get install wrk")
    root = tempfile.mkdtemp(prefix="troupe-http-", dir=os.environ.get("BENCH_DIR", "/var/tmp"))
    try:
        script = os.path.join(root, "deposits.lua")
        with open(script, "w", encoding="ascii") as file:
            file.write(SCRIPT)
        node = Node(os.path.join(root, "data"), "--http", "127.0.0.1:0", "--log-level", "warn")
        try:
            measure(node, script)
        finally:
            node.close()
    except Absent as reason:
        sys.exit(str(reason))
    finally:
        shutil.rmtree(root, ignore_errors=True)


if __name__ == "__main__":
    main()
