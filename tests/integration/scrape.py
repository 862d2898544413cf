"""/metrics of a node, for a test.

    seen = scrape(node)
    seen.sum("troupe_requests_total", kind="command")       # 0 where there is no such line
    seen.one("troupe_trouble", kind="disk_full")            # there has to be exactly one
"""
import contextlib
import re
import time
from typing import Any

from web import connection_to

OPEN = "application/openmetrics-text; version=1.0.0; charset=utf-8"
TEXT = "text/plain; version=0.0.4; charset=utf-8"
LABEL = r'([a-z_]+)="((?:[^"\\\n]|\\[\\"n])*)"'
SAMPLE = re.compile(r"([a-z_]+)(?:\{(%s(?:,%s)*)\})? (?P<value>-?[0-9][0-9.e+-]*)" % (LABEL, LABEL))


class Scrape:
    def __init__(self, text: str) -> None:
        self.text = text
        self.samples: dict[tuple[str, frozenset[tuple[str, str]]], float] = {}
        for line in text.splitlines():
            if not line.startswith("#"):
                found = SAMPLE.fullmatch(line)
                assert found, "no sample: " + line
                key = found[1], frozenset(re.findall(LABEL, found[2] or ""))
                assert key not in self.samples, "twice: " + line
                self.samples[key] = float(found["value"])

    def all(self, name: str, **labels: str) -> list[float]:
        return [value for (its, has), value in self.samples.items() if its == name and has >= set(labels.items())]

    def sum(self, name: str, **labels: str) -> float:
        return sum(self.all(name, **labels))

    def one(self, name: str, **labels: str) -> float:
        values = self.all(name, **labels)
        assert len(values) == 1, (name, labels, values)
        return values[0]

    def names(self) -> set[str]:
        return {name for name, _ in self.samples}


def fetch(node: Any, accept: str | None = None, token: str | None = None) -> tuple[str, str]:
    """The type and the text."""
    headers = {"Accept": accept} if accept else {}
    with contextlib.closing(connection_to(node)) as connection:
        connection.request("GET", "/metrics", None, headers | ({"Authorization": "Bearer " + token} if token else {}))
        response = connection.getresponse()
        text = response.read().decode()
        assert response.status == 200, (response.status, text)
        return response.headers["Content-Type"], text


def scrape(node: Any, token: str | None = None) -> Scrape:
    """Of now: on a loaded machine the workers may be too late for an answer, and it asks again. Scrape(fetch(node)[1])
    is for a node whose worker is stuck."""
    end = time.monotonic() + 60
    while True:
        seen = Scrape(fetch(node, None, token)[1])
        if not seen.sum("troupe_workers_late"):
            return seen
        assert time.monotonic() < end, "the workers do not answer"
