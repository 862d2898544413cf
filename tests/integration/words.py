"""Whether the words of a command are right, where no test runs it: names and options of the programs, targets
and variables of make, and files are there."""
import functools
import glob
import os
import re
import subprocess

from manual import ROOT
from node import troupe, trouped


def output(*words):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "MFLAGS"))}
    return subprocess.run(words, cwd=ROOT, env=environment, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL).stdout


@functools.cache
def helps():
    """What the programs say of themselves, and of each of their commands."""
    found = {"troupe": output(troupe(), "--help"), "trouped": output(trouped(), "--help")}
    for page in re.split(r"(?m)^(?=Usage: )", output(troupe(), "help", "all"))[1:]:
        found |= dict.fromkeys(re.findall(r"(?m)^(?:Usage|Alias): (troupe [a-z-]+(?: [a-z-]+)?)\s", page), page)
    return found


@functools.cache
def make_database():
    """Targets as they are in the end, and what the files say of variables."""
    return output("make", "-pqrR") + output("cat", *glob.glob(os.path.join(ROOT, "*", "*.mk")))


def options(text, *known):
    """Those that none of the known texts has."""
    named = re.findall(r"(?<![\w-])--[a-z][a-z-]*", text.partition(" -- ")[0])
    return [name for name in named if not any(re.search(name + r"(?![\w-])", one) for one in known)]


def in_troupe(words, text):
    """The name is one word or two; NAME|NAME stands for several."""
    wrong = []
    for first in words[1].split("|") if len(words) > 1 else []:
        for second in words[2].split("|") if len(words) > 2 else [""]:
            names = [name for name in ("troupe %s %s" % (first, second), "troupe " + first) if name in helps()]
            wrong += options(text, helps()[names[0]]) if names else [first + " " + second]
    return wrong


def in_make(words):
    wrong = []
    for word in words[1:]:
        name, is_variable, _ = word.partition("=")
        known = r"\b%s\b" if is_variable else r"^%s:"
        if re.match(r"\w[\w-]*$", name) and not re.search(known % re.escape(name), make_database(), re.M):
            wrong.append(name)
    return wrong


def wrong_words(text):
    """Of one command, or of what stands between backquotes."""
    text = re.sub(r"(^|\s)#.*", "", text).replace("[", " ").replace("]", " ")
    words = text.split()
    if not words:
        return []
    if words[0] == "troupe":
        return in_troupe(words, text)
    if words[0] == "trouped":
        return options(text, helps()["trouped"])
    if words[0].startswith("--"):
        return options(text, *helps().values())
    if words[0] == "make":
        return in_make(words)
    if words[0] in ("python3", "sh"):
        return [name for name in words[1:2] if not os.path.exists(os.path.join(ROOT, name))]
    return missing_files(words[0])


@functools.cache
def folders():
    return [name for name in os.listdir(ROOT) if os.path.isdir(os.path.join(ROOT, name)) and name != "build"]


def missing_files(text):
    """The text, when it looks like a path in this tree and is none."""
    if text.partition("/")[0] not in folders() or not re.fullmatch(r"[\w./*-]+/[\w./*-]*", text):
        return []
    return [] if glob.glob(os.path.join(ROOT, text)) or os.path.exists(os.path.join(ROOT, text + ".c")) else [text]
