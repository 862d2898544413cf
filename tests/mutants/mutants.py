#!/usr/bin/env python3
"""Breaks one rule of consensus at a time and shows which tests notice.

    tests/mutants/mutants.py [--few] [--all] [--only NAME,NAME] [--since COMMIT] [--without LANE] [--seeds N] [--keep]
                             [--seconds N [--seed N]] [--build]

list.toml says what to break: a text that must occur exactly once in its file (else the list has
rotted, which is an error) and what to put there. Each mutant is compiled into the programs of the
lanes. The test that the list names runs first, then the lanes in the order of their cost, until one
program kills it: a failed or aborted test, a violation, a hang. A kill counts only if the unbroken code passes that test or seed.
Exit code 1: a mutant survives, or the directed test that the list names for it does not see it. Run by `make mutants`; builds what it needs, for
debugging. If each chosen mutant names its test or its seeds, only those programs are built and run.
Standard library only.
"""

import argparse
import concurrent.futures
import functools
import glob
import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
import tomllib

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
OUT = os.path.join("build", "mutants")
BUILT = os.path.join("build", "debug")  # or as --variant says
HANGS = "hangs"
CONTROL = os.path.join(OUT, "control")
LINKING_CONTROL = threading.Lock()


class Rotten(Exception):
    """The list does not fit the sources."""


class Program:
    """A test program of some source, and how to link it with something else in place of what it is made of."""

    def __init__(self, source, name=None):
        self.source = source
        self.name = name or source[:-2]
        self.binary = os.path.join(BUILT, self.name)
        with open(source) as f:
            self.text = text = f.read()
        self.tests = re.findall(r"cmocka_unit_test\w*\(\s*(\w+)", text) if "set_test_filter" in text else []
        self.link = None

    def link_with(self, objects, directory):
        """The mutant's objects come before the libraries, so that those of the libraries are not
        taken; programs that list the broken source themselves get it replaced."""
        words, out = [], os.path.join(directory, os.path.basename(self.name))
        for word in self.link:
            name = word[len(BUILT) + 1:-2] + ".c" if word.startswith(BUILT) and word.endswith(".o") else None
            if name in objects:
                continue
            if word.endswith((".a", ".so")) and objects:
                words += sorted(objects.values())
                objects = {}
            words.append(out if word == self.binary else word)
        subprocess.run(words, check=True)
        return out


def build(programs):
    subprocess.run(["make", "--no-print-directory", "-j%d" % (os.cpu_count() or 2), "V=" + os.path.basename(BUILT),
                    *[p.binary for p in programs]], check=True)


def link_lines(programs):
    """What make would do if the programs' sources were new."""
    if not programs:
        return
    command = ["make", "-n", "V=" + os.path.basename(BUILT), "VERBOSE=1"]
    for program in programs:
        command += ["-W", program.source, program.binary]
    text = subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE).stdout
    lines = [shlex.split(line) for line in text.splitlines() if " -o " in line and not line.startswith("\t")]
    for program in programs:
        program.link = next(words for words in lines if program.binary in words)


def compile_line():
    """The compiler and its flags, as the build noted them, without those of the linker."""
    with open(os.path.join(BUILT, ".flags")) as f:
        return shlex.split(f.read())


def run(command, seconds, env=None):
    """None when all is well, else what went wrong."""
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=seconds,
                              text=True, errors="replace", env={**os.environ, **(env or {})})
    except subprocess.TimeoutExpired:
        return HANGS
    if done.returncode == 0:
        return None
    return done.stdout.strip() or "exit code %d" % done.returncode


@functools.cache
def unbroken(program):
    """Links the program as for a mutant, but without one."""
    directory = os.path.join(CONTROL, os.path.dirname(program.name))
    os.makedirs(directory, exist_ok=True)
    return program.link_with({}, directory)


@functools.cache
def control(program, words, seconds, only):
    """Raises Rotten unless the unbroken code passes the run that has killed a mutant."""
    with LINKING_CONTROL:
        binary = unbroken(program)
    if end := run([binary, *words], seconds, {"CASES": only} if only else None):
        raise Rotten("the unbroken code fails too: %s %s\n%s" % (program.name, shlex.join(words), end[-300:]))


def narrowed(words, end):
    """Returns a simulator's arguments for only the seed that has failed. Other programs keep theirs."""
    seed = re.search(r"^FAILED seed (\d+)", end, re.M)
    if not seed:
        return tuple(words)
    return (*re.sub(r"-[fnsj] \S+", "", " ".join(words)).split(), "-s", seed[1], "-n", "1")


class Lane:
    """Some programs; kill() names the tests that fail and the first reason."""

    def __init__(self, name, sources, seconds, words=()):
        self.name = name
        self.seconds = seconds
        self.words = list(words)
        self.programs = [Program(source) for source in sources]

    def sees(self, objects):
        """The bench has no replica, groups alone have no entities, and clusters of them add nothing to groups."""
        core = any(path.startswith("sharding/raft/") for path in objects)
        cluster = all(re.match(CLUSTER, path) for path in objects)
        return {"directed": core, "replica": not cluster, "sim": not cluster, "explore": not cluster,
                "actors": any(path.startswith("actors/") for path in objects), "clusters": cluster or all(re.match(BETWEEN, path) for path in objects),
                "named": False}[self.name]

    def kill(self, objects, directory, jobs, leaning=None, only=None, one=False):
        """only: the name of the one test to run. one: the first program that fails is enough; those named
        after a broken file go first."""
        words = self.words + (["-l", str(leaning)] if leaning and self.name in ("clusters", "together", "runs") else [])
        stems = [os.path.basename(path)[:-2] for path in objects]
        rooms = [os.path.dirname(path) for path in objects]
        programs = sorted((p for p in self.programs if not only or only in p.text), key=lambda p: (
            not any(stem in os.path.basename(p.name) for stem in stems), not any(room in p.name for room in rooms)))
        failures, cases = [], {"CASES": only} if only else None
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            for some in [[p] for p in programs] if one else [programs]:
                work = []
                for program in some:
                    binary = program.link_with(dict(objects), directory)
                    work += [(test, [binary, test], program) for test in program.tests if only in (None, test)] or \
                            [(os.path.basename(program.name), [binary, *words], program)]
                ends = pool.map(lambda item: run(item[1], self.seconds, cases), work)
                for (test, command, program), end in zip(work, ends):
                    if end is not None:
                        control(program, narrowed(command[1:], end), self.seconds, only)
                        named = re.findall(r"^\[  FAILED  \] (\w+)$", end, re.M)
                        failures += [(name, end) for name in dict.fromkeys(named)] or [(test, end)]
                if failures:
                    break
        return failures


# What stands above groups of replicas, and tests that know nothing of its replicas.
CLUSTER = r"actors/|sharding/(cluster/coordinator\.c|region/(?!region_frame|self))"
# What is between nodes has unit tests of its own, and clusters see it too.
BETWEEN = r"sharding/\w*/?(outgoing|region_frame)\.c"
# Rules that only one kind of world exercises.
OWN_LANES = {"S": "sweeps", "X": "together", "R": "runs", "Z": "disasters"}
NOT_REPLICA = "test_(raft_|node|message|members|transport(?!_intake)|handshake|cluster|coordinator|allocate|reports)"


def lanes(args):
    """From cheap to dear. A lane without programs in this tree is left out."""
    found = [
        Lane("directed", sorted(glob.glob("tests/unit/sharding/raft/test_raft_*.c")), 20),
        Lane("replica", [source for source in sorted(glob.glob("tests/unit/sharding/**/test_*.c", recursive=True))
                      if not re.search(NOT_REPLICA, source)], 60),
        Lane("actors", ["tests/unit/actors/entity/test_%s.c" % name for name in ("offset_wait", "dedupe", "shard", "shard_story", "unindexed")],
             30),
    ]
    taken = {program.source for lane in found for program in lane.programs}
    found.append(Lane("named", sorted(set(glob.glob("tests/unit/**/test_*.c", recursive=True)) - taken), 120))
    if not args.few and os.path.exists("tests/sim/main.c"):
        sim = Lane("sim", [], 300, ["-n", str(args.seeds), "-j", str(args.jobs)])
        sim.programs = [Program("tests/sim/main.c", "tests/sim/sim")]
        found.append(sim)
    if not args.few and os.path.exists("tests/explore/explore.c"):
        explore = Lane("explore", [], 300, ["--quick", "--stop", "--seconds", "8"])
        explore.programs = [Program("tests/explore/explore.c", "tests/explore/explore")]
        found.append(explore)
    if not args.few and os.path.exists("tests/clustersim/main.c"):
        clusters = Lane("clusters", [], 600, ["-f", "tests/clustersim/seeds.txt", "-n", str(args.seeds),
                                       "-j", str(args.jobs)])
        clusters.programs = [Program("tests/clustersim/main.c", "tests/clustersim/clustersim")]
        found.append(clusters)
        sweeps = Lane("sweeps", [], 600, ["sweeps", "-f", "tests/clustersim/sweep_seeds.txt",
                                          "-n", str(7 * args.seeds), "-j", str(args.jobs)])
        sweeps.programs = clusters.programs
        found.append(sweeps)
        together = Lane("together", [], 600, ["together", "-f", "tests/clustersim/together_seeds.txt",
                                              "-n", str(7 * args.seeds), "-j", str(args.jobs)])
        together.programs = clusters.programs
        found.append(together)
        runs = Lane("runs", [], 600, ["runs", "-f", "tests/clustersim/run_seeds.txt",
                                      "-n", str(7 * args.seeds), "-j", str(args.jobs)])
        runs.programs = clusters.programs
        found.append(runs)
        disasters = Lane("disasters", [], 600, ["disasters", "-f", "tests/clustersim/disaster_seeds.txt",
                                                "-n", str(7 * args.seeds), "-j", str(args.jobs)])
        disasters.programs = clusters.programs
        found.append(disasters)
    return [lane for lane in found if lane.programs and lane.name not in args.without.split(",")]


# ---- mutants ---------------------------------------------------------------------------------


def edits(mutant):
    return [mutant] + mutant.get("also", [])


def broken_texts(mutant):
    """Each source that it breaks, as it is then."""
    texts = {}
    for edit in edits(mutant):
        path = edit.get("file", mutant["file"])
        if path not in texts:
            with open(path) as f:
                texts[path] = f.read()
        count = texts[path].count(edit["old"])
        if count != 1:
            raise Rotten("%s: the text to replace occurs %d times in %s" % (mutant["name"], count, path))
        texts[path] = texts[path].replace(edit["old"], edit["new"])
    return texts


def break_sources(mutant, directory):
    """Writes the broken files, compiles them: source -> object."""
    objects = {}
    for path, text in broken_texts(mutant).items():
        broken = os.path.join(directory, path)
        os.makedirs(os.path.dirname(broken), exist_ok=True)
        with open(broken, "w") as f:
            f.write(text)
        objects[path] = broken[:-2] + ".o"
        flags = [w for w in compile_line() if w != "-Werror"] + ["-w"]
        done = subprocess.run([*flags, "-c", broken, "-o", objects[path]], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if done.returncode != 0:
            raise Rotten("%s does not compile:\n%s" % (mutant["name"], done.stdout))
    return objects


def rot(mutant):
    """Why it cannot be applied any more, None: it can."""
    try:
        broken_texts(mutant)
    except Rotten as why:
        return str(why)
    return None


def try_mutant(mutant, all_lanes, args):
    """(names of the lanes that kill it, failures in the first, seconds). One test at a time: there are
    other mutants."""
    directory = os.path.join(OUT, mutant["name"])
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory)
    began = time.monotonic()
    objects = break_sources(mutant, directory)
    killers, first = [], []
    named = mutant.get("by") if args.few or not args.all else None
    tries = [(lane, named) for lane in all_lanes if named] + [(lane, None) for lane in all_lanes if not args.few]
    for lane, only in [(lane, None) for lane in all_lanes] if "seeds" in mutant else tries:
        if "seeds" in mutant or lane.name == "seeds":
            seen = lane.name == "seeds" and lane.words == mutant.get("seeds", "").split()
        elif only:
            seen = any(only in p.text for p in lane.programs)
        elif mutant["rule"] in OWN_LANES or lane.name in OWN_LANES.values():
            seen = OWN_LANES.get(mutant["rule"]) == lane.name
        else:
            seen = lane.sees(objects)
        failures = lane.kill(objects, directory, 1, mutant.get("leaning"), only, not args.all) if seen else []
        if failures:
            killers.append(lane.name)
            first = first or failures
            if not args.all:
                break
    if not args.keep:
        shutil.rmtree(directory, ignore_errors=True)
    return killers, first, time.monotonic() - began


def attempt(mutant, all_lanes, args, began):
    """Of try_mutant, or why the mutant cannot be tried, or None if the time is over."""
    if args.seconds and time.monotonic() > began + args.seconds:
        return None
    try:
        return try_mutant(mutant, all_lanes, args)
    except Rotten as why:
        return str(why)


def report(mutant, killers, failures, seconds):
    """One line of the table; True when it is as it should be."""
    names = [test for test, _ in failures]
    wanted = mutant.get("by")
    missed = wanted is not None and wanted not in names
    others = sorted(set(names) - {wanted})
    shown = ([wanted] if wanted in names else []) + others
    more = "" if len(shown) <= 1 else " (and %d more)" % (len(shown) - 1)
    if any(end == HANGS for _, end in failures):
        more += " (timed out, which a busy machine can also cause)"
    print("%-40s %-4s %-9s %5.1f  %s%s" % (
        mutant["name"], mutant["rule"], "+".join(killers) or "SURVIVES", seconds,
        shown[0] if shown else "-", more), flush=True)
    if missed:
        print("    NOT SEEN by %s" % wanted)
    return bool(killers) and not missed


def main():
    global BUILT
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--few", action="store_true", help="some per rule, each against its own test, for every merge")
    parser.add_argument("--only", default="", metavar="NAME,NAME")
    parser.add_argument("--since", metavar="COMMIT", help="only those that were added after it")
    parser.add_argument("--all", action="store_true", help="all lanes, not only up to the first that kills")
    parser.add_argument("--without", default="", metavar="LANE,LANE")
    parser.add_argument("--seeds", type=int, default=100, metavar="N", help="of the simulation")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 2, metavar="N")
    parser.add_argument("--keep", action="store_true", help="keep the broken sources and programs")
    parser.add_argument("--variant", default="debug", help="the build to use (default: debug)")
    parser.add_argument("--seconds", type=float, metavar="N", help="take them in a random order, and only for so long")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), metavar="N", help="of that order")
    parser.add_argument("--build", action="store_true", help="only build the tests")
    args = parser.parse_args()
    BUILT = os.path.join("build", args.variant)
    os.chdir(ROOT)
    with open(os.path.join("tests", "mutants", "list.toml"), "rb") as f:
        mutants = tomllib.load(f)["mutant"]
    only = [name for name in args.only.split(",") if name]
    rotten = [text for text in map(rot, mutants) if text]
    mutants = [m for m in mutants if (not only or m["name"] in only) and (not args.few or m.get("few"))]
    if args.since:
        old = subprocess.check_output(["git", "show", args.since + ":tests/mutants/list.toml"], text=True)
        known = {m["name"] for m in tomllib.loads(old)["mutant"]}
        mutants = [m for m in mutants if m["name"] not in known]
    all_lanes = lanes(args)
    directed = not args.all and all("by" in m or "seeds" in m for m in mutants)
    for lane in all_lanes:
        if directed or lane.name == "named":
            lane.programs = [p for p in lane.programs if any("by" in m and m["by"] in p.text for m in mutants)]
    for words in sorted({m["seeds"] for m in mutants if "seeds" in m}):
        all_lanes.append(Lane("seeds", [], 600, words.split()))
        all_lanes[-1].programs = [Program("tests/clustersim/main.c", "tests/clustersim/clustersim")]
    all_lanes = [lane for lane in all_lanes if lane.programs]
    programs = [p for lane in all_lanes for p in lane.programs]
    build(programs)
    if args.build:
        return 0
    link_lines(programs)
    began = time.monotonic()
    if args.seconds:
        print("seed %d" % args.seed)
        random.Random(args.seed).shuffle(mutants)
    print("\n%-40s %-4s %-9s %5s  %s" % ("mutant", "rule", "killed by", "s", "test"))
    for why in rotten:
        print("ROTTEN: %s" % why)
    tried, killed, good = 0, 0, True
    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        for mutant, found in zip(mutants, pool.map(lambda m: attempt(m, all_lanes, args, began), mutants)):
            if found is None:
                continue
            tried += 1
            if isinstance(found, str):
                print(found)
                good = False
                continue
            killed += bool(found[0])
            good = report(mutant, *found) and good
    shutil.rmtree(CONTROL, ignore_errors=True)
    print("%.0f s, %d of %d tried" % (time.monotonic() - began, tried, len(mutants)))
    print("%d mutants, %d killed" % (tried, killed))
    return 0 if good and not rotten else 1


if __name__ == "__main__":
    sys.exit(main())
