#!/usr/bin/env python3
"""The Python package as users get it, in empty environments outside of the checkout. Needs PyPI.

docs/quickstart.md and docs/tutorial.md are typed as printed, with the node on free ports.
"""
import contextlib
import os
import sys
import tempfile
import unittest
from pathlib import Path
from shlex import quote

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from manual import Command, Reader  # noqa: E402
from node import ROOT, trouped  # noqa: E402
from tutorial import supply_download, type_pages  # noqa: E402


class Installed(unittest.TestCase):
    def setUp(self) -> None:
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.reader = self.enterContext(contextlib.closing(Reader(self, home, ROOT, [os.path.dirname(sys.executable)])))
        # The home is empty, but pip reaches its index as it does for the user.
        kept = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
        kept["XDG_CONFIG_HOME"] = os.environ.get("XDG_CONFIG_HOME", os.path.expanduser("~/.config"))
        self.reader.type("unset PYTHONPATH; export " + " ".join(quote(f"{name}={kept[name]}") for name in kept))

    def test_the_tutorial_with_the_wheel(self) -> None:
        reader = self.reader
        supply_download(reader, "*.whl", "troupe_runtime-{version}-py3-none-linux_{machine}.whl")
        type_pages(reader, "Python")
        reader.do(Command(None, f"cp {quote(ROOT)}/docs/code/python/{{aggregates,trial,tutorial}}.py . && "
                                "pip install mypy && mypy --strict *.py && rm seats.db* && "
                                "python aggregates.py && python trial.py && python tutorial.py"))
        reader.do(Command(None, f"cp -r {quote(ROOT)}/docs/shop/python shop && cd shop && cp {quote(ROOT)}/sdk/python/"
                                "{examples/account,tests/mistakes}.py . && mypy --strict . && mypy --strict -p troupe"))
        reader.finish()

    def test_django_under_gunicorn_with_gevent(self) -> None:
        paths = ":".join(f"{ROOT}/{path}" for path in ("sdk/python", "tests/integration"))
        for text in ("python3 -m venv ~/venv && . ~/venv/bin/activate && pip install django 'gunicorn[gevent]'",
                     f"PYTHONPATH={quote(paths)} python tests/interop/gevent_django.py"):
            self.reader.do(Command(None, text))

    def test_the_fastapi_example_with_the_wheel(self) -> None:
        for text in ("python3 -m venv ~/venv && . ~/venv/bin/activate && pip install build/sdk/troupe_runtime-*.whl",
                     f"export TROUPED={quote(trouped())}", "cp -r docs/examples/fastapi ~/workshops && cd ~/workshops",
                     "pip install -r requirements.txt", "pytest", "mypy --strict ."):
            self.reader.do(Command(None, text))

    def test_the_shop_with_the_package_from_git(self) -> None:
        for text in ("cp -r docs/shop/python ~/shop && cd ~/shop && python3 -m venv ~/venv && . ~/venv/bin/activate",
                     f'TROUPE_BUILD_NODE=0 pip install "git+{Path(ROOT).as_uri()}#subdirectory=sdk/python"',
                     'test "$(pip freeze | wc -l)" = 1', "python -m unittest"):
            self.reader.do(Command(None, text))


if __name__ == "__main__":
    unittest.main(verbosity=2)
