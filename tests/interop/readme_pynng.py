#!/usr/bin/env python3
"""Types the README's section, and then the example with pynng that it links. Needs PyPI and Python 3.14."""
import os
import sys
import unittest
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../integration"))
from manual import Page  # noqa: E402
from nng_clients import new_reader, type_block  # noqa: E402


class Pynng(unittest.TestCase):
    def test_the_example_deposits_at_the_cluster_of_the_readme(self) -> None:
        reader = new_reader(self)
        type_block(self, reader, "README.md")
        for _, content, name in Page("docs/protocol.md").blocks:
            if name:
                Path(reader.home, name).write_text(content)
        shown = type_block(self, reader, "docs/protocol.md")
        self.assertIn(r'payload: "{\"balance\":7}"', shown)
        self.assertNotRegex(shown, "(?i)code:|warning|deprecated")


if __name__ == "__main__":
    unittest.main(verbosity=2)
