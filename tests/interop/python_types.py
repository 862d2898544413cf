#!/usr/bin/env python3
"""The Python package on every supported Python that is installed, and with Pydantic. Needs PyPI.

Interpreters are looked for on PATH and in pyenv. `-k 3_14` selects one version. CONFORMANCE holds arguments for
tests/conformance/run.py, such as "'field-*' -v".
"""
import functools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TESTS = ROOT / "sdk/python/tests"
VERSIONS = [f"3.{minor}" for minor in range(9, 16)]
WITHOUT_NODE = [path.stem for path in sorted(TESTS.glob("test_*.py"))
                if not re.search(r"^(from|import) (bed|node|projected)\b|TestNode", path.read_text(), re.M)]


@functools.cache
def with_pydantic(version: str) -> str:
    """The interpreter of a virtual environment that has Pydantic."""
    home = ROOT / f"build/interop/python-{version}"
    pyenv = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    for python in filter(None, [*pyenv.glob(f"versions/{version}.*/bin/python"), shutil.which("python" + version)]):
        if subprocess.run([python, "-c", "import ensurepip"], capture_output=True).returncode == 0:
            if not (home / "bin/pip").exists():
                subprocess.run([python, "-m", "venv", home], check=True)
            subprocess.run([home / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "pydantic[email]"],
                           check=True)
            return str(home / "bin/python")
    raise unittest.SkipTest(f"no Python {version} with venv on PATH or in pyenv")


class Python(unittest.TestCase):
    def succeeds(self, *command: str, cwd: Path = TESTS) -> str:
        done = subprocess.run(command, cwd=cwd, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={
            **os.environ, "PYTHONPATH": f"{ROOT}/sdk/python:{ROOT}/tests/integration", "PYTHONDONTWRITEBYTECODE": "1",
            "TROUPE_STRICT": "1"})
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def check_version(self, version: str) -> None:
        python = with_pydantic(version)
        self.assertNotIn("is not installed", self.succeeds(python, "-m", "unittest", "-v", *WITHOUT_NODE))
        # -S hides the installed packages.
        self.succeeds(python, "-S", "-m", "unittest", *(name for name in WITHOUT_NODE if name != "test_pydantic"))

    def test_pydantic_with_a_node(self) -> None:
        self.succeeds(with_pydantic("%d.%d" % sys.version_info[:2]), "-m", "unittest", "test_pydantic_node")

    def test_conformance_with_pydantic(self) -> None:
        python = shlex.quote(with_pydantic("%d.%d" % sys.version_info[:2]))
        language = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")), "pydantic")
        shutil.copytree(ROOT / "tests/conformance/python", language)
        (language / "language.json").write_text(json.dumps({
            "sources": ["shop.py"], "build": f"{python} $TROUPE_TREE/tests/interop/with_pydantic.py shop.py shop.py",
            "start": f"PYTHONPATH=$TROUPE_TREE/sdk/python exec {python} shop.py"}))
        subprocess.run([sys.executable, "-B", ROOT / "tests/conformance/run.py", "--language", language,
                        *shlex.split(os.environ.get("CONFORMANCE", ""))], check=True)


for one in VERSIONS:
    setattr(Python, "test_" + one.replace(".", "_"), lambda self, version=one: self.check_version(version))

if __name__ == "__main__":
    unittest.main(verbosity=2)
