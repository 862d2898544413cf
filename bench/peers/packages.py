"""The versions of the peers, and their installation into build/bench from conda-forge and PyPI.

Pekko's versions are in pekko/pom.xml, and Restate's in restate/package.json.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

CONDA = {"redis-server": "8.8.0", "postgresql": "18.6", "temporalio-cli": "1.7.0"}
PYPI = {"dbos": "3.9.0", "temporalio": "1.39.0", "pydantic": "2.14.4"}


def _install(prefix: str, *commands: list[str]) -> None:
    """Runs the commands unless they have all succeeded before."""
    if not (mark := Path(prefix, "installed")).exists():
        for command in commands:
            subprocess.run(command, check=True, capture_output=True, text=True, timeout=900)
        mark.touch()


def conda(package: str) -> str:
    """Returns the directory of the package's programs."""
    prefix = os.path.abspath(f"build/bench/{package}-{CONDA[package]}")
    _install(prefix, ["micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels",
                      "--channel", "conda-forge", f"{package}={CONDA[package]}"])
    return prefix + "/bin"


def pypi(package: str) -> str:
    """Returns the interpreter of a virtual environment that has the package."""
    prefix = os.path.abspath(f"build/bench/{package}-{PYPI[package]}")
    _install(prefix, [sys.executable, "-m", "venv", prefix],
             [prefix + "/bin/pip", "install", f"{package}=={PYPI[package]}"])
    return prefix + "/bin/python"


def _pinned(file: str, package: str) -> str:
    """Returns the first version after the package's name."""
    return str(re.findall(package + r".*?(\d+\.\d+\.\d+)", Path(__file__).parent.joinpath(file).read_text(), re.S)[0])


def versions() -> dict[str, str]:
    """Returns each peer's name and version, by the word that the rows use for the peer."""
    return {"redis": "Redis " + CONDA["redis-server"],
            "postgresql": "PostgreSQL " + CONDA["postgresql"],
            "pekko": "Pekko " + _pinned("pekko/pom.xml", "pekko-bom"),
            "restate": "Restate " + _pinned("restate/package.json", "restate-server"),
            "dbos": "DBOS " + PYPI["dbos"],
            "temporal": "Temporal CLI " + CONDA["temporalio-cli"]}
