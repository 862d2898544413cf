#!/usr/bin/env python3
"""Runs the tests of the Python package, sdk/python/tests. `-k WORD` selects some.

A Python that lacks the PostgreSQL drivers or the ORMs hands over to Debian's, for which `make deps` installs them.
"""
import importlib.util
import os
import sys
import unittest

from node import ROOT

DEBIAN = "/usr/bin/python3"
NEEDED = "psycopg", "psycopg2", "sqlalchemy", "django"

if __name__ == "__main__":
    if sys.executable != DEBIAN and not all(map(importlib.util.find_spec, NEEDED)):
        os.execv(DEBIAN, [DEBIAN, *sys.argv])
    os.environ["TROUPE_STRICT"] = "1"  # test_lenient.py turns it off.
    sys.path.insert(0, os.path.join(ROOT, "sdk/python"))
    unittest.main(None, argv=[sys.argv[0], "discover", "-s", os.path.join(ROOT, "sdk/python/tests"), *sys.argv[1:]])
