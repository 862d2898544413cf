#!/usr/bin/env python3
"""Every function, macro, command and option that the release had is still there."""
import glob
import os
import re
import subprocess

from first import HERE, kit


def output(program: str, *words: str) -> str:
    return subprocess.run([program, *words], cwd=kit.PREFIX, check=True, capture_output=True, text=True).stdout


def names() -> dict[str, set[str]]:
    """By where they are."""
    found = {}
    for path, shown in (("bin/trouped", "-D"), ("lib/libtroupe.so.0", "-D"), ("lib/libtroupe-given.a", "-g")):
        found[path] = set(re.findall(r" (troupe_[a-z]\S*)", output("nm", "--defined-only", shown, path)))
    for path in glob.glob("include/troupe/*.h", root_dir=kit.PREFIX):
        with open(os.path.join(kit.PREFIX, path)) as file:
            code = re.sub(r"(?s)/\*.*?\*/", "", file.read())
        found[path] = set(re.findall(r"\b(?:troupe_[a-z]|TROUPE_[A-Z])\w*", code))
    commands = re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+)?) ", output("bin/troupe", "--help"))
    for words in [["trouped"]] + [["troupe", *command.split()] for command in commands]:
        said = output("bin/" + words[0], *words[1:], "--help")
        found[" ".join(words)] = set(re.findall(r"(?m)^  (--[a-z-]+)", said))
    return {where: some for where, some in found.items() if some}


if __name__ == "__main__":
    now = names()
    with open(HERE + "/expected/names.txt") as lines:
        for where, _, then in (line.partition(":") for line in lines):
            gone = set(then.split()) - now.get(where, set())
            kit.check("names of " + where, not gone, sorted(gone))
    kit.end()
