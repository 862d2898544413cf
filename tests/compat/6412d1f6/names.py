#!/usr/bin/env python3
"""Every name of the packages, and every command, option, route, metric and field that was new, is still there."""
import json
import os
import runpy
import subprocess
import sys
from typing import Any

from first import HERE, kit, stores
from shops import Shop, install

BEFORE = [os.path.join(os.path.dirname(HERE), release) for release in ("317b280e", "f380cc7e")]
earlier = runpy.run_path(BEFORE[1] + "/names.py")
read, gone = earlier["read"], earlier["gone"]

# Exports, their public members, and the parameters of both.
PYTHON = """
import inspect, json, troupe, troupe.testing
def names(name, value):
    yield name
    if inspect.isfunction(value):
        for one in inspect.signature(value).parameters.values():
            if one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY) and one.name != "self":
                yield "%s(%s)" % (name, one.name)
    elif inspect.isclass(value):
        yield from (name + "." + field for field in vars(value).get("__annotations__", ()) if field[0] != "_")
        made_by_users = name in ("Client", "AsyncClient", "Worker", "Timer", "Effect", "Reply", "Refused", "Raw")
        for member, inner in inspect.getmembers(value, inspect.isroutine):
            if getattr(inner, "__module__", "") and (member[0] != "_" or member == "__init__" and made_by_users):
                yield from names(name + "." + member, getattr(inner, "__func__", inner))
exports = {name: getattr(troupe, name) for name in troupe.__all__}
exports.update({name: getattr(troupe.testing, name) for name in ("given", "react", "project", "Raw")})
exports["given()"] = type(troupe.testing.given(__import__("shop").Stock))
print(json.dumps([found for name, value in exports.items() for found in names(name, value)]))
"""
TYPESCRIPT = """
import * as main from "troupe";
import * as testing from "troupe/testing";
import { readFileSync } from "node:fs";
const types = readFileSync("node_modules/troupe/dist/index.d.ts", "utf8").matchAll(/export type {([^}]*)}/g);
console.log(JSON.stringify([...Object.keys({ ...main, ...testing }), ...Object.keys(main.t).map((name) => "t." + name),
  ...[...types].flatMap((found) => found[1].match(/\\w+/g))]));
"""


def of_packages(packages: str) -> dict[str, set[str]]:
    def output(*words: str) -> set[str]:
        return set(json.loads(subprocess.check_output(words, cwd=packages, env=dict(os.environ, PYTHONPATH="python"))))

    return {"python": output(sys.executable, "-c", PYTHON),
            "typescript": output("node", "--input-type=module", "-e", TYPESCRIPT)}


def of_node(node: Any) -> dict[str, set[str]]:
    return dict(earlier["of_node"](node))


if __name__ == "__main__":
    install("old")
    install("new")
    then, fixed = read(HERE), earlier["of_programs"]() | of_packages("new")
    with kit.Node(stores.unpack("workers"), "--effects-allow", "127.0.0.1:%d" % kit.port(9)) as node:
        shop = Shop(node, "py")
        shop.start("old")
        kit.until(lambda: not gone(then, fixed | of_node(node)), kit.PATIENCE / 6)
        missing = gone(then, fixed | of_node(node))
        shop.stop()
    for where in then:
        kit.check("names of " + where, where not in missing, sorted(missing.get(where, ())))
    kit.end()
