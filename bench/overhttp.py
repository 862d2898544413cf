"""A node of ours that is called as Pekko and Restate are: deposits over HTTP/JSON, from wrk."""

import re
import subprocess
import sys
from typing import Callable

from node import Node
from peers.wrk import ENTITIES, Deposits, Figures

sys.path.append("tests/client")
import troupe_client as wire  # noqa: E402


def floor(build: str, callers: int, seconds: float) -> Figures:
    """Sends the same requests to a server that parses nothing and responds with a constant."""
    with subprocess.Popen([f"{build}/bench/floor", "http"], stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout
            url = f"http://127.0.0.1:{int(server.stdout.readline())}/v1/account"
            return Deposits("floor", url, None, server_us=server.pid).run(callers, seconds, keys=True)
        finally:
            server.kill()


class OverHttp:
    """Takes a node that serves HTTP, and opens all accounts."""

    def __init__(self, node: Node, token: str | None = None, ca: str | None = None) -> None:
        self.node, self.token, self.ca = node, token, ca
        try:
            url = re.findall(r"https?://127\.0\.0\.1:\d+", self.node.says())[0]
            self.deposits = Deposits("http", f"{url}/v1/account", lambda: self._total(wire.query, "Balance"),
                                     server_us=self.node.process.pid)
            self.deposits.token = token
            self._total(wire.command, "Open")
        except BaseException:
            self.close()
            raise

    def _total(self, kind: Callable[[str, str, str], object], name: str) -> int:
        """Of the balances in what all accounts answer."""
        calls = [kind("account", f"a{i}", name) for i in range(ENTITIES)]
        with wire.RetryingClient(self.node.url, token=self.token, ca=self.ca) as client:
            return sum(answer.payload["balance"] for at in range(0, ENTITIES, 500)
                       for answer in client.send_batch(calls[at:at + 500]))

    def run(self, callers: int, seconds: float, batch: int | None = None) -> Figures:
        """With idempotency keys, which Restate gets too and Pekko does not know."""
        return self.deposits.run(callers, seconds, keys=True, batch=batch)

    def close(self) -> None:
        self.node.close()
