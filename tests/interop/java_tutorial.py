#!/usr/bin/env python3
"""Types the quickstart and the tutorial in Java. Needs `make install-java`, Maven Central and sqlite3."""
import contextlib
import os
import re
import sys
import tempfile
import unittest
from pathlib import Path
from shlex import quote

sys.path.append(str(Path(__file__).resolve().parents[1] / "integration"))
from manual import Page, Reader  # noqa: E402
from node import ROOT, troupe, trouped  # noqa: E402
from tutorial import type_pages  # noqa: E402


def adapt(line):
    """`make install-java` and this tree's programs stand in for the downloads. The page adds the driver in words."""
    if "~/troupe/build/dist" in line:
        return "true"
    if "copy-dependencies" not in line:
        return line
    words = re.search(r"Add the driver `(.*?):(.*?):(.*?)`", Page("docs/tutorial.md").text).groups()
    driver = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
    return f"sed -i {quote('0,/<dependencies>/s#<dependencies>#&' + driver.format(*words) + '#')} pom.xml && {line}"


class Tutorial(unittest.TestCase):
    def test_the_quickstart_and_the_tutorial(self):
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        programs = [os.path.dirname(os.path.abspath(path)) for path in (troupe(), trouped())]
        reader = self.enterContext(contextlib.closing(Reader(self, home, ROOT, programs)))
        reader.type(f"export TROUPED={quote(os.path.abspath(trouped()))} MAVEN_OPTS=-XX:TieredStopAtLevel=1")
        type_pages(reader, "Java", adapt)
        self.assertTrue(Path(home, "app/target/surefire-reports/tutorial.SeatTest.txt").exists())
        reader.finish()


if __name__ == "__main__":
    unittest.main(verbosity=2)
