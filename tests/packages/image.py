"""Carries out the steps of the container file as an engine would, with a bare tree for Debian's image.

It knows the instructions that the file has, and refuses others.
"""
import functools
import glob
import hashlib
import json
import os
import re
import shutil
from dataclasses import dataclass, field

from tree import ROOT, UNOPTIMIZED, Tree, run

FILE = os.path.join(ROOT, "packaging", "container", "Containerfile")


@dataclass
class Image:
    tree: Tree
    workdir: str = "/"
    user: str = ""
    env: dict[str, str] = field(default_factory=dict)
    words: dict[str, list[str]] = field(default_factory=dict)  # of ENTRYPOINT, CMD and HEALTHCHECK


def context() -> list[str]:
    """The files that the engine is given: the list beside the file leaves out all, then names folders and files."""
    with open(FILE + ".dockerignore") as file:
        everything, *lines = [line.strip() for line in file if not line.startswith("#")]
    assert everything == "*"
    paths = [line[1:] if line.startswith("!") else ":!" + line for line in lines]
    return run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *paths).split("\0")[:-1]


def copy(image: Image, files: dict[str, str], target: str) -> Tree:
    """files: where each comes from, by its name below the target."""
    digest = hashlib.sha256()
    for name, path in sorted(files.items()):
        with open(path, "rb") as file:
            digest.update(name.encode() + file.read())

    def make(folder: str) -> None:
        top = os.path.normpath(os.path.join(image.workdir, target))
        for name, path in files.items():
            os.makedirs(os.path.dirname("%s/upper%s/%s" % (folder, top, name)), exist_ok=True)
            shutil.copy2(path, "%s/upper%s/%s" % (folder, top, name))
        if top.startswith("/tmp"):
            os.chmod(folder + "/upper/tmp", 0o1777)  # a layer has its own idea of each folder in it
    return image.tree.then(target + digest.hexdigest(), make)


def sources(words: list[str], stages: dict[str, str]) -> dict[str, str]:
    if words[0].startswith("--from="):
        paths = [path for word in words[1:] for path in glob.glob(stages[words[0][7:]] + word)]
    elif words == ["."]:
        return {name: os.path.join(ROOT, name) for name in context()}
    else:
        paths = [os.path.join(ROOT, word) for word in words if word in context()]
    assert len(paths) == len([word for word in words if not word.startswith("--")]), words
    return {os.path.basename(path): path for path in paths}


@functools.cache
def build() -> Image:
    with open(FILE) as file:
        text = re.sub(r"(?m)^#.*\n", "", file.read()).replace("\\\n", "")
    stages: dict[str, str] = {}
    for stage in text.split("FROM ")[1:]:
        head, *lines = stage.strip().splitlines()
        base, _, name = head.partition(" AS ")
        assert base == "debian:12-slim", base
        image = Image(Tree.bare())
        exports = f"export CFLAGS='{UNOPTIMIZED}'; "
        for instruction, rest in (line.split(" ", 1) for line in lines):
            if instruction == "RUN":
                assert not image.user and not image.env
                image.tree = image.tree.after(exports + rest, image.workdir)
            elif instruction == "ARG":
                exports += "export %s; " % rest
            elif instruction == "COPY":
                image.tree = copy(image, sources(rest.split()[:-1], stages), rest.split()[-1])
            elif instruction == "WORKDIR":
                image.tree, image.workdir = image.tree.after("mkdir -p " + rest), rest
            elif instruction == "USER":
                image.user = rest
            elif instruction == "ENV":
                image.env.update(word.partition("=")[::2] for word in rest.split())
            elif instruction in ("ENTRYPOINT", "CMD", "HEALTHCHECK"):
                image.words[instruction] = json.loads(rest[rest.index("["):])
            else:
                assert instruction in ("VOLUME", "EXPOSE"), instruction
        stages[name] = image.tree.layers[0]
    return image
