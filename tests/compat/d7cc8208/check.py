#!/usr/bin/env python3
"""Do stores of format 3 open in a later release? As ../f91d51f/check.py: check.py PREFIX [-v] [PART...]"""
import importlib
import sys

from first import FIRST, HERE

if __name__ == "__main__":
    sys.path.insert(0, FIRST)
    check = importlib.import_module("check")
    vars(check).update(HERE=HERE, PARTS={part: "first.py stores.py " + part for part in ("cluster", "killed")})
    sys.exit(check.main(sys.argv[1:]))
