#!/usr/bin/env python3
"""Runs a script of the first release's kit with the stores and answers of this folder.

    first.py stores.py killed|cluster
    PREFIX=FOLDER first.py record.py EXAMPLE killed cluster
"""
import importlib
import os
import runpy
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
FIRST = os.path.join(os.path.dirname(HERE), "f91d51f")

if __name__ == "__main__":
    sys.path.insert(0, FIRST)
    vars(importlib.import_module("kit"))["HERE"] = HERE
    del sys.argv[0]
    runpy.run_path(os.path.join(FIRST, sys.argv[0]), run_name="__main__")
