#!/usr/bin/env python3
"""make profile BENCH=rpc.many: where the CPU goes while a row or probe of `make bench` runs.

Writes build/profile/NAME.svg, a flame graph of the nodes with a tower for each name of a thread, and
NAME.folded, its stacks as text; what worked beside the nodes is in NAME.beside.svg. Of `rpc.*` and
`cluster.*` only the measured seconds count (BENCH_SECONDS=5). perf samples by the clock and follows frame
pointers, so a stack may lack callers within libraries that are built without them.
"""

import difflib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from typing import Iterable, Iterator, NamedTuple

from node import Absent, end_cleanly
from probes import Probes
from rows import ROWS

RENDERER = "/usr/share/perl5/Devel/NYTProf/flamegraph.pl"  # Brendan Gregg's, as Debian packages it
FOLDER = "build/profile"
HERTZ = 997  # A prime: in step with no timer.
HEAD = re.compile(r"\s*(.*?)\s+(\d+)/(\d+)\s+([\d.]+):")
FRAME = re.compile(r"\s+[0-9a-f]+ (.*) \((.*)\)$")
Stacks = Counter[tuple[str, ...]]


class Sample(NamedTuple):
    thread: str
    pid: int
    tid: int
    time: float
    frames: list[str]  # the innermost first


def probe_of(name: str) -> str:
    """What a row measures of ours; a probe stands for itself."""
    known = {probe: probe for row in ROWS for probe in row.probes()}
    known.update({row.name: row.ours[0] for row in reversed(ROWS)})
    if name.strip().lower() in known:
        return str(known[name.strip().lower()])
    near = sorted(word for word in known if name and name in word) or difflib.get_close_matches(name, known, 6)
    sys.exit((f'make profile: no row or probe is called "{name}"' if name else "make profile: BENCH=NAME is missing")
             + f"; try {', '.join(near or ['rpc.many', 'rpc.foreign', 'cluster.many'])} (all are in bench/rows.py)")


def samples(lines: Iterable[str]) -> Iterator[Sample]:
    """Of perf script. Frames without a symbol are named after their file, once for several in a row."""
    sample = None
    for line in lines:
        if sample is None:
            if head := HEAD.match(line):
                sample = Sample(head[1], int(head[2]), int(head[3]), float(head[4]), [])
        elif not line.strip():
            yield sample
            sample = None
        elif frame := FRAME.match(line):
            symbol, file = frame.groups()
            if symbol != "[unknown]":
                sample.frames.append(symbol.replace(";", ":"))
            elif file != "[unknown]" and sample.frames[-1:] != [name := f"[{os.path.basename(file).strip('[]')}]"]:
                sample.frames.append(name)


def fold(every: list[Sample], begins: float, ends: float) -> tuple[Stacks, Stacks]:
    """Stacks of the nodes and of the other programs, from the process over the thread to the innermost function."""
    programs = {sample.pid: sample.thread for sample in every if sample.pid == sample.tid}
    counted = [sample for sample in every if begins <= sample.time <= ends]
    numbers = sorted({sample.pid for sample in counted if programs.get(sample.pid) == "trouped"})
    nodes, beside = Stacks(), Stacks()
    for sample in counted:
        if sample.pid in numbers:
            thread = sample.thread if sample.thread != "trouped" else "main" if sample.pid == sample.tid else "worker"
            nodes[(f"node {numbers.index(sample.pid) + 1}", thread, *reversed(sample.frames))] += 1
        else:
            beside[(programs.get(sample.pid, sample.thread), sample.thread, *reversed(sample.frames))] += 1
    return nodes, beside


def draw(stacks: Stacks, path: str, title: str) -> str:
    with open(f"{path}.folded", "w", encoding="utf-8") as file:
        file.writelines(f"{';'.join(stack)} {count}\n" for stack, count in sorted(stacks.items()))
    with open(f"{path}.svg", "wb") as svg:
        subprocess.run(["perl", RENDERER, "--title", title, "--width", "1600", "--hash", f"{path}.folded"],
                       stdout=svg, check=True)
    return f"{path}.svg"


def summarize(stacks: Stacks, commands: int) -> None:
    total = stacks.total()
    threads, functions = Counter[str](), Counter[str]()
    for stack, count in stacks.items():
        threads[f"{stack[0]}: {stack[1]}"] += count
        functions[stack[-1]] += count
    for title, parts in (("thread", threads), ("function, without those it calls", functions)):
        print(f"\n{'share':>6} {'us/cmd' if commands else '':>7}  {title}")
        for name, count in parts.most_common(20):
            each = f"{count / HERTZ * 1e6 / commands:.2f}" if commands else ""
            print(f"{count / total:6.1%} {each:>7}  {name[:100]}")


def measure(probe: str, out: str) -> None:
    """Under perf."""
    probes = Probes(seconds=float(os.environ.get("BENCH_SECONDS", "5")))
    try:
        result = probes.run(probe)
    except (Absent, OSError, RuntimeError, subprocess.SubprocessError) as error:
        sys.exit(f"make profile: {probe}: {error}")
    finally:
        probes.close()
    with open(out, "w", encoding="utf-8") as file:
        json.dump(result, file)


def profile(name: str, probe: str, scratch: str) -> None:
    data, out = f"{scratch}/perf.data", f"{scratch}/result.json"
    record = ["perf", "record", "--no-buildid", "-e", "cpu-clock", "-F", str(HERTZ), "-g", "-k", "CLOCK_MONOTONIC",
              "-o", data]
    tried = subprocess.run([*record, "true"], capture_output=True, text=True)
    if tried.returncode != 0:
        sys.exit(f"make profile: perf cannot record here (see sysctl kernel.perf_event_paranoid):\n{tried.stderr}")
    if subprocess.run([*record, "-q", sys.executable, __file__, "--measure", probe, out]).returncode != 0:
        sys.exit(1)
    with open(out, encoding="utf-8") as file:
        result = json.load(file)
    script = subprocess.run(["perf", "script", "-i", data, "--no-inline", "-F", "comm,pid,tid,time,ip,sym,dso"],
                            check=True, capture_output=True, text=True, errors="replace")
    nodes, beside = fold(list(samples(script.stdout.split("\n"))), result.get("begins", 0), result.get("ends", 1e18))
    if not nodes and not beside:
        sys.exit(f"make profile: perf took no samples of {probe}")
    title = f"{name}: {result['value']:,.0f} {result.get('unit', '')}" if "value" in result else name
    paths = [draw(nodes or beside, f"{FOLDER}/{name}", title)]
    if nodes and beside:
        paths.append(draw(beside, f"{FOLDER}/{name}.beside", f"beside the nodes of {title}"))
    print(title, *paths, sep="\n")
    summarize(nodes or beside, result["count"] if "begins" in result else 0)


def main(words: list[str]) -> None:
    end_cleanly()
    if words[:1] == ["--measure"]:
        return measure(*words[1:])
    name = os.environ.get("BENCH", "")
    probe = probe_of(name)
    if not shutil.which("perf"):
        sys.exit("make profile: perf is not installed: apt-get install linux-perf")
    if not os.path.exists(RENDERER):
        sys.exit("make profile: flamegraph.pl is not installed: apt-get install libdevel-nytprof-perl")
    if words != ["--check"]:
        os.makedirs(FOLDER, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=FOLDER) as scratch:
            profile(name.strip().lower(), probe, scratch)


if __name__ == "__main__":
    main(sys.argv[1:])
