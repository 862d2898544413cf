"""A language's directory: its application, the releases that changes.txt makes of it, and their processes."""
import fnmatch
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple


class Failure(Exception):
    """A row cannot go on. The first argument is for the table, the second explains it."""


class Program(NamedTuple):
    files: dict[str, str]
    build: str
    start: str


class Language:
    def __init__(self, directory: Path) -> None:
        manifest = json.loads((directory / "language.json").read_text())
        self.name = directory.name
        self.build, self.start = manifest["build"], manifest["start"]
        self.protobuf = manifest.get("protobuf", False)
        self._sources = {name: (directory / name).read_text() for name in manifest["sources"]}
        replay = manifest.get("replay", {"sources": [], "start": ""})
        self.replay_start = replay["start"]
        self.replay_sources = {name: (directory / name).read_text() for name in replay["sources"]}
        self.lacks: list[str] = manifest.get("lacks", [])
        self.protocol: Program | None = None
        if protocol := manifest.get("protocol"):
            self.protocol = Program({name: (directory / name).read_text() for name in protocol["sources"]},
                                    protocol.get("build", self.build), protocol.get("start", self.start))
        _, *parts = re.split(r"^== (.*)\n", (directory / "changes.txt").read_text(), flags=re.M)
        self._sections = dict(zip(parts[::2], parts[1::2]))

    def has(self, change: str, release: str = "*") -> bool:
        return bool(fnmatch.filter(self._sections, f"{change} {release}"))

    def skips(self, change: str) -> bool:
        return any(text.startswith("skip ") and fnmatch.fnmatch(change, name) for name, text in self._sections.items())

    def sources(self, *sections: str) -> dict[str, str]:
        """The files by name, with the edits of these sections. One that does not exist has none."""
        sources = dict(self._sources)
        for section in sections:
            if section in self._sections:
                self._edit(sources, section)
        return sources

    def _edit(self, sources: dict[str, str], section: str) -> None:
        def text(lines: str) -> str:
            return "\n".join(line[2:] for line in lines.splitlines())

        for used, old, new in re.findall(r"^use (.*)\n|^((?:-.*\n)+)((?:\+.*\n)+)", self._sections[section], re.M):
            if used:
                self._edit(sources, used)
            elif not any(text(old) in source for source in sources.values()):
                raise Failure("bad edit", f"{self.name}/changes.txt, {section}: no source has {text(old)!r}")
            else:
                sources.update({name: source.replace(text(old), text(new)) for name, source in sources.items()})


def is_installation(tree: Path) -> bool:
    return (tree / "bin/trouped").exists()


def binary(tree: Path, name: str) -> str:
    return str(tree / "bin" / name if is_installation(tree) else tree / "build/release/cmd" / name / name)


def environment(tree: Path, scratch: Path) -> dict[str, str]:
    """For builds and workers that use the programs and packages of a built checkout or an installation."""
    env = {name: value for name, value in os.environ.items()
           if not name.startswith("TROUPE") and name != "PYTHONDONTWRITEBYTECODE"}
    if is_installation(tree):
        include, modules = tree / "include", Path(env.get("NODE_MODULES", "node_modules")).resolve()
    else:
        include, modules = tree / "proto/include", tree / "build/typescript/node_modules"
    env.update(TROUPE_INCLUDE=str(include), NODE_MODULES=str(modules))
    return {**env, "TROUPE": binary(tree, "troupe"), "TROUPE_TREE": str(tree),
            "PYTHON": sys.executable, "PYTHONPYCACHEPREFIX": str(scratch / "pycache"), "TROUPE_CONTEXT": "none"}


class Release:
    """The sources of one release in a directory of their own, built."""

    def __init__(self, language: Language | Program, sources: dict[str, str], name: str, scratch: Path,
                 env: dict[str, str]) -> None:
        self.language, self.name, self.directory = language, name, scratch / name
        self.env = {**env, "RELEASE": name}
        self.directory.mkdir()
        for file, source in sources.items():
            (self.directory / file).write_text(source)
        built = subprocess.run(language.build, shell=True, cwd=self.directory, env=self.env, text=True,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if built.returncode != 0:
            raise Failure("does not build", built.stdout)


class Worker:
    """A process of a release."""

    def __init__(self, release: Release, name: str, serve: str, env: dict[str, str] | None = None) -> None:
        self.release, self.name, self.serve = release, name, serve
        self._log = release.directory / f"{name}.log"
        with self._log.open("w") as log:
            self._process = subprocess.Popen(
                release.language.start, shell=True, cwd=release.directory, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env={**release.env, "WORKER": name, "SERVE": serve, **(env or {})})

    def ended(self) -> bool:
        return self._process.poll() is not None

    def failed(self) -> bool:
        return bool(self._process.poll())

    def log(self) -> str:
        """Without indented lines: those of a stack trace show paths and source, which may name anything."""
        return re.sub(r"^[ \t].*\n", "", self._log.read_text(errors="replace"), flags=re.M)

    def signal(self, number: int) -> None:
        self._process.send_signal(number)

    def kill(self) -> None:
        if not self.ended():
            self.signal(signal.SIGKILL)
            self._process.wait()

    def terminate(self, seconds: float) -> None:
        self._process.terminate()
        try:
            self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Failure("ignores SIGTERM", self.log()) from None
