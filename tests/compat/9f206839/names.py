#!/usr/bin/env python3
"""Every name that is new since 0.6.0, in the packages, the programs and the node's responses, is still there."""
import os
import runpy
import shutil
import subprocess
import sys
from typing import Any

from first import HERE, kit, stores
from kept import working

BEFORE = [os.path.join(os.path.dirname(HERE), release) for release in ("317b280e", "f380cc7e", "6412d1f6")]
sys.path.append(BEFORE[2])
earlier = runpy.run_path(BEFORE[2] + "/names.py")
read, gone = earlier["read"], earlier["gone"]
BROWSER = 'import * as browser from "troupe/browser"; console.log(...Object.keys(browser))'


def of_files() -> dict[str, set[str]]:
    earlier["install"]("new")
    shutil.copy(BEFORE[2] + "/programs/python/shop.py", "new")
    browser = subprocess.check_output(["node", "--input-type=module", "-e", BROWSER], cwd="new", text=True)
    return {**earlier["earlier"]["of_programs"](), **earlier["of_packages"]("new"), "browser": set(browser.split())}


def of_node(node: Any) -> dict[str, set[str]]:
    return dict(earlier["of_node"](node))


if __name__ == "__main__":
    then, fixed = read(HERE), of_files()
    with kit.Node(stores.unpack("metadata")) as node, working(node):
        kit.until(lambda: not gone(then, fixed | of_node(node)), kit.PATIENCE / 2)
        missing = gone(then, fixed | of_node(node))
    for where in then:
        kit.check("names of " + where, where not in missing, sorted(missing.get(where, ())))
    kit.end()
