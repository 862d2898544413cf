#!/usr/bin/env python3
"""Every name that is new since 0.11.0, in the programs and the node's responses, is still there."""
import os
import runpy

from first import HERE, kit, stores

BEFORE = [os.path.join(os.path.dirname(HERE), release)
          for release in ("317b280e", "f380cc7e", "6412d1f6", "9f206839", "036276ce")]
earlier = runpy.run_path(BEFORE[1] + "/names.py")
read, gone, of_programs, of_node = (earlier[name] for name in ("read", "gone", "of_programs", "of_node"))

if __name__ == "__main__":
    then, fixed = read(HERE), of_programs()
    with kit.Node(stores.unpack("swept"), *stores.WRITE_AND_VIEW) as node:
        kit.until(lambda: not gone(then, fixed | of_node(node)), kit.PATIENCE / 2)
        missing = gone(then, fixed | of_node(node))
    for where in then:
        kit.check("names of " + where, where not in missing, sorted(missing.get(where, ())))
    kit.end()
