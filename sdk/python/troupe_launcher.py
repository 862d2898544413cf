"""The console scripts `troupe` and `trouped`, which replace themselves with the native programs.

This module is outside the package `troupe`, so that a command does not wait for the SDK's imports.
"""
import os
import signal
import sys
from typing import NoReturn

NATIVE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "troupe", "_native")


def is_native(path: str) -> bool:
    """Tells a compiled program from a launcher such as this one, which would start us again."""
    try:
        with open(path, "rb") as file:
            return file.read(4) == b"\x7fELF" and os.access(path, os.X_OK)
    except OSError:
        return False


def find(name: str) -> str | None:
    paths = (os.path.join(directory, name) for directory in (os.path.join(NATIVE, "bin"), *os.get_exec_path()))
    return next((path for path in paths if is_native(path)), None)


def explain_missing(name: str) -> str:
    text = (f"{name}: this installation of troupe-runtime has only the SDK, and no {name} program is on PATH.\n"
            "Install the wheel for your platform (`make dist` builds it; see docs/install.md).\n")
    try:
        with open(os.path.join(NATIVE, "not-built.txt"), encoding="utf-8", errors="replace") as file:
            return f"{text}The installation could not compile the node:\n{file.read()}"
    except FileNotFoundError:
        return text


def launch(name: str) -> NoReturn:
    path = find(name)
    if path is None:
        sys.stderr.write(explain_missing(name))
        sys.exit(127)
    # Python ignores these signals, and a program inherits that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    try:
        os.execv(path, [path, *sys.argv[1:]])
    except OSError as error:
        sys.stderr.write(f"{name}: cannot run {path}: {error.strerror}. "
                         "It needs Linux with glibc, and the processor that the wheel is named for.\n")
        sys.exit(126)


def troupe() -> NoReturn:
    launch("troupe")


def trouped() -> NoReturn:
    launch("trouped")
