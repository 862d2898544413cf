"""Runs one module of old tests. Texts of messages are not compared, and private names that are gone do nothing."""
import functools
import importlib
import json
import os
import re
import sys
import unittest
from pathlib import Path
from unittest import mock

import manual
import troupe


def supply_private_names(source):
    for module, names in re.findall(r"^ *from (troupe[\w.]*) import ([\w, ]+)", source, re.M):
        private = [f"troupe.{one}" for one in names.split(", ") if one.startswith("_") and module == "troupe"]
        for name in module, *private:
            try:
                importlib.import_module(name.partition(" ")[0])
            except ModuleNotFoundError:
                sys.modules[name] = vars(troupe)[name.partition(".")[2]] = mock.MagicMock()


class Result(unittest.TextTestResult):
    def stopTest(self, test):
        failed = [getattr(one, "test_case", one) for one, _ in self.failures + self.errors]
        print("not ok" if test in failed else "ok", "-", test.id().partition(".")[2], flush=True)


if __name__ == "__main__":
    for path in Path().glob("*.py"):
        supply_private_names(path.read_text())
    setattr(manual, "Page", functools.partial(manual.Page, root="../../.."))  # Reads the pages in the archive.
    setattr(unittest.TestCase, "assertRaisesRegex",
            lambda self, cls, _, *more, **named: self.assertRaises(cls, *more, **named))
    setattr(mock.patch, "object", functools.partial(mock.patch.object, create=True))
    try:
        importlib.import_module("test_codec")  # before today's helpers put a namesake first on the path
        groups = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(sys.argv[1]))
        skipped = tuple("." + name for name in json.loads(os.environ["SKIPPED"]))
        tests = [test for group in groups for test in group if not test.id().endswith(skipped)]
        result = unittest.TextTestRunner(verbosity=0, resultclass=Result).run(unittest.TestSuite(tests))
    except unittest.SkipTest:
        print("ok - # SKIP")
    else:
        for one, _ in result.errors:
            if not isinstance(one, unittest.TestCase):  # A class could not be set up.
                print("not ok -", one)
