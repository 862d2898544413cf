#!/usr/bin/env python3
"""Every name that is new since 0.13.0 is still there."""
import os
import runpy

from first import HERE, kit, shops, stores

BEFORE = [os.path.join(os.path.dirname(HERE), release)
          for release in ("317b280e", "f380cc7e", "6412d1f6", "9f206839", "036276ce", "4fed0b45", "5a8c2d25")]
earlier = runpy.run_path(BEFORE[1] + "/names.py")
read, gone, of_programs, of_node = (earlier[name] for name in ("read", "gone", "of_programs", "of_node"))
of_packages = runpy.run_path(BEFORE[2] + "/names.py")["of_packages"]

if __name__ == "__main__":
    shops.install("new")
    then, fixed = read(HERE), of_programs() | of_packages("new")
    with kit.Node(stores.unpack("sagas"), *stores.WRITE_AND_VIEW) as node:
        kit.until(lambda: not gone(then, fixed | of_node(node)), kit.PATIENCE / 2)
        missing = gone(then, fixed | of_node(node))
    for where in then:
        kit.check("names of " + where, where not in missing, sorted(missing.get(where, ())))
    kit.end()
