"""The build backend: setuptools, plus the native programs when the SDK is built inside the repository.

`pip install git+...` compiles the node if the machine can. Otherwise it installs the SDK alone, with
a note for the launcher that says why. TROUPE_BUILD_NODE=0 skips the attempt.
"""
import base64
import hashlib
import os
import re
import subprocess
import sysconfig
import tempfile
import zipfile
from pathlib import Path
from typing import Any

BUILD_NODE = Path(__file__).resolve().parent / "../../packaging/dist/build-node.sh"


def add_native(pure_wheel: Path, native: Path, platform: str, directory: Path) -> Path:
    """Writes a copy of the wheel into `directory`, with `native` as troupe/_native and the given platform tag."""
    with zipfile.ZipFile(pure_wheel) as source:
        files = {name: (source.read(name), 0o644) for name in source.namelist()}
    record = next(name for name in files if name.endswith(".dist-info/RECORD"))
    del files[record]
    description = record.replace("/RECORD", "/WHEEL")
    text = re.sub(r"(?m)^Tag: .*", f"Tag: py3-none-{platform}", files[description][0].decode())
    if platform != "any":
        text = text.replace("Root-Is-Purelib: true", "Root-Is-Purelib: false")
    files[description] = (text.encode(), 0o644)
    added = {f"troupe/_native/{path.relative_to(native)}": (path.read_bytes(), path.stat().st_mode & 0o755)
             for path in sorted(native.rglob("*")) if path.is_file()}
    files = {**added, **files}

    def digest(data: bytes) -> str:
        return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")

    lines = [f"{name},sha256={digest(data)},{len(data)}\n" for name, (data, _) in files.items()]
    files[record] = ("".join([*lines, f"{record},,\n"]).encode(), 0o644)
    wheel = directory / pure_wheel.name.replace("-any.whl", f"-{platform}.whl")
    with zipfile.ZipFile(wheel, "w") as target:
        for name, (data, mode) in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (0o100000 | mode) << 16
            target.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel


def build_wheel(wheel_directory: str, config_settings: Any = None, metadata_directory: str | None = None) -> str:
    build = __getattr__("build_wheel")
    if not BUILD_NODE.exists() or os.environ.get("TROUPE_BUILD_NODE") == "0" or os.name != "posix":
        return str(build(wheel_directory, config_settings, metadata_directory))
    with tempfile.TemporaryDirectory() as scratch:
        pure_wheel = Path(scratch, build(scratch, config_settings, metadata_directory))
        native = Path(scratch, "native")
        subprocess.run(["sh", BUILD_NODE, native], check=True)
        platform = re.sub(r"[-.]", "_", sysconfig.get_platform()) if (native / "bin").exists() else "any"
        return add_native(pure_wheel, native, platform, Path(wheel_directory)).name


def __getattr__(name: str) -> Any:
    """Returns the hook of setuptools. The import is late because `make dist` needs add_native alone."""
    if name.startswith("_"):  # An import asks for __path__.
        raise AttributeError(name)
    from setuptools import build_meta
    return getattr(build_meta, name)
