#!/usr/bin/env python3
"""Runs the tests of the Python package, sdk/python/tests, with warnings as errors. `-k WORD` selects some."""
import os
import sys
import unittest

from node import ROOT

if __name__ == "__main__":
    os.environ["TROUPE_STRICT"] = "1"  # test_lenient.py turns it off.
    os.environ["PYTHONWARNINGS"] = "error::DeprecationWarning"  # for the programs that the tests start
    sys.path.insert(0, os.path.join(ROOT, "sdk/python"))
    unittest.main(None, argv=[sys.argv[0], "discover", "-s", os.path.join(ROOT, "sdk/python/tests"), *sys.argv[1:]],
                  warnings="error")
