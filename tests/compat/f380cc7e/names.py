#!/usr/bin/env python3
"""Every function, command, option, route, metric and field of the status that was new in the release is still there."""
import os
import re
import runpy
from collections.abc import Iterator
from typing import Any

from first import HERE, kit, stores

BEFORE = os.path.join(os.path.dirname(HERE), "317b280e")


def paths(value: Any, at: str = "") -> Iterator[str]:
    """Of all fields; the elements of a list count as one."""
    if isinstance(value, list):
        for element in value:
            yield from paths(element, at)
    elif isinstance(value, dict):
        for name, field in value.items():
            yield at + name
            yield from paths(field, at + name + ".")


def metrics(text: str) -> Iterator[str]:
    """Each with its type, and with each of its labels."""
    for name, kind in re.findall(r"(?m)^# TYPE (\S+) (\S+)", text):
        yield "%s/%s" % (name, kind)
    for name, labels in re.findall(r"(?m)^(\w+)\{(.*)\} ", text):
        yield from ("%s{%s}" % (name, label) for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels))


def of_programs() -> dict[str, set[str]]:
    found: dict[str, set[str]] = runpy.run_path(BEFORE + "/names.py")["names"]()
    return found


def of_node(node: Any) -> dict[str, set[str]]:
    """A metric has lines only after a call of its sort."""
    def get(path: str) -> Any:
        return kit.http(node.http, "GET", path)[2]

    kit.troupe("send", "account/nobody", "Withdraw", '{"amount": 1}', url=node.rpc)
    return {"routes": {method.upper() + path for path, methods in get("/openapi.json")["paths"].items()
                       for method in methods if re.match("/(v1/[^/]*$|v1/{|metrics|models|admin)", path)},
            "history": {series["name"] for series in get("/v1/history")["series"]},
            "status": set(paths(get("/v1/status"))),
            "projections": set(paths(get("/v1/projections"))),
            "metrics": set(metrics(get("/metrics")))}


def read(folder: str) -> dict[str, set[str]]:
    with open(folder + "/expected/names.txt") as lines:
        return {where: set(then.split()) for where, _, then in (line.partition(":") for line in lines)}


def gone(then: dict[str, set[str]], now: dict[str, set[str]]) -> dict[str, set[str]]:
    return {where: some - now.get(where, set()) for where, some in then.items() if some - now.get(where, set())}


if __name__ == "__main__":
    then, programs = read(HERE), of_programs()
    with kit.Node(stores.unpack("traced"), *stores.WRITE_AND_VIEW) as node:
        kit.until(lambda: not gone(then, programs | of_node(node)), kit.PATIENCE / 2)  # views open after the node
        missing = gone(then, programs | of_node(node))
    for where in then:
        kit.check("names of " + where, where not in missing, sorted(missing.get(where, ())))
    kit.end()
