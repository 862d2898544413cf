"""What a cluster is asked beside its commands, for as long as a soak lasts: HTTP over connections that stay and
that do not, views, scrapes, streams that their reader drops, and a reader of the whole feed."""
import collections
import http.client
import json
import random
import threading
import time
from typing import Any, Optional, Sequence

import wire as w

Address = tuple[str, int]
ACCOUNTS, FIRST_MONEY = 20, 1_000_000
PAGES = ("/metrics", "/v1/status", "/v1/cluster", "/v1/history", "/health/ready")


class Follower(threading.Thread):
    """Counts the events of the feed from its beginning, at one node after the other."""

    def __init__(self, nodes: Sequence[Address], seed: int) -> None:
        super().__init__(daemon=True)
        self.nodes, self.rnd = nodes, random.Random(seed)
        self.position, self.events = b"", 0

    def page(self, link: w.Link) -> None:
        request = w.chunk(1, self.position) + w.number(4, 1000) + w.number(5, 500)
        fields = list(w.fields(w.ask_one(link, w.call(1, w.FEED, payload=request)).payload))
        self.events += sum(number == 1 for number, _ in fields)
        self.position = dict(fields)[2]
        if 4 not in dict(fields):  # there is no more now
            time.sleep(.02)

    def run(self) -> None:
        while True:
            try:
                link = w.Link(self.rnd.choice(self.nodes), timeout=2.0)
                try:
                    for _ in range(200):
                        self.page(link)
                finally:
                    link.close()
            except (OSError, w.ReadError):
                time.sleep(.1)


class Visitor(threading.Thread):
    """Twenty requests a second. nodes: where HTTP is served; viewers: those of them that have views."""

    def __init__(self, nodes: Sequence[Address], viewers: Sequence[Address], seed: int) -> None:
        super().__init__(daemon=True)
        self.nodes, self.viewers, self.rnd = nodes, viewers, random.Random(seed)
        self.kept: dict[Address, http.client.HTTPConnection] = {}
        self.served: collections.Counter[str] = collections.Counter()
        self.keys = self.events = 0
        self.wrong: list[str] = []
        self.ending = threading.Event()

    def ask(self, node: Address, path: str, body: Any = None,
            headers: Optional[dict[str, str]] = None) -> tuple[int, bytes]:
        """Status 0: no answer. Of a stream it reads the beginning."""
        link = self.kept.pop(node, None) or http.client.HTTPConnection(*node, timeout=2)
        try:
            link.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body),
                         {"Content-Type": "application/json", **(headers or {})})
            with link.getresponse() as answer:
                stream = "event-stream" in answer.getheader("Content-Type", "")
                data = answer.read(2000 if stream else None)
            if not stream and self.rnd.random() < .7:
                self.kept[node] = link
            return answer.status, data
        except (OSError, http.client.HTTPException):
            return 0, b""
        finally:
            if node not in self.kept:
                link.close()

    def command(self, account: int, name: str, body: dict[str, Any], events: int = 1) -> None:
        """Until it is known what became of it."""
        self.keys += 1
        end = time.monotonic() + 60
        while True:
            status, said = self.ask(self.rnd.choice(self.nodes), f"/v1/account/web-{account}/{name}", body,
                                    {"Idempotency-Key": f"visitor-{self.keys}"})
            if status == 200:
                self.events += events
                self.served[name] += 1
                return
            if status not in (0, 429, 503, 504) or time.monotonic() > end:
                self.wrong.append(f"{name} over HTTP: {status} {said[:200]!r}")
                return
            time.sleep(.05)

    def look(self, name: str, nodes: Sequence[Address], path: str, **headers: str) -> None:
        self.served[name] += self.ask(self.rnd.choice(nodes), path, headers=headers)[0] == 200

    def round(self) -> None:
        one, other = self.rnd.sample(range(ACCOUNTS), 2)
        self.command(one, "Deposit", {"amount": 1})
        self.command(one, "Transfer", {"to": f"web-{other}", "amount": 1}, events=2)
        self.look("query", self.nodes, f"/v1/account/web-{one}/Balance")
        self.look("events", self.nodes, f"/v1/account/web-{one}/events?limit=20")
        self.look("view", self.viewers, f"/v1/views/account_list/account?id=web-{one}")
        self.look("stream", self.nodes, "/v1/feed", Accept="text/event-stream")
        for page in PAGES:
            self.look(page, self.nodes, page)

    def run(self) -> None:
        for account in range(ACCOUNTS):
            self.command(account, "Open", {})
            self.command(account, "Deposit", {"amount": FIRST_MONEY})
        while not self.ending.wait(.5):
            self.round()

    def finish(self) -> list[str]:
        self.ending.set()
        self.join()
        return self.wrong[:5] + [f"{name} was never served" for name, count in self.served.items() if count == 0]

    def events_in_view(self, node: Address) -> int:
        status, said = self.ask(node, "/v1/views/bank_totals/totals")
        return sum(row["events"] for row in json.loads(said)["rows"]) if status == 200 else -1
