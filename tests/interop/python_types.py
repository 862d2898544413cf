#!/usr/bin/env python3
"""The conformance suite with Pydantic's models in place of data classes.

CONFORMANCE holds arguments for tests/conformance/run.py, such as "'field-*' -v".
"""
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Python(unittest.TestCase):
    def test_conformance_with_pydantic(self) -> None:
        python = shlex.quote(sys.executable)
        language = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")), "pydantic")
        shutil.copytree(ROOT / "tests/conformance/python", language)
        (language / "language.json").write_text(json.dumps({
            "sources": ["shop.py"], "build": f"{python} $TROUPE_TREE/tests/interop/with_pydantic.py shop.py shop.py",
            "start": f"PYTHONPATH=$TROUPE_TREE/sdk/python exec {python} shop.py"}))
        subprocess.run([sys.executable, "-B", ROOT / "tests/conformance/run.py", "--language", language,
                        *shlex.split(os.environ.get("CONFORMANCE", ""))], check=True)


if __name__ == "__main__":
    unittest.main(verbosity=2)
