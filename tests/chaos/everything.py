#!/usr/bin/env python3
"""Everything at once: a random mix of commands, sagas, removals, restores and faults on real nodes.

    tests/chaos/everything.py [--seed N] [--seconds N] [--nodes 1,3] [--length N] [--keep-going] [--java]
    tests/chaos/everything.py --nodes 3 --steps 'open; delete 0; recover 1'

A seed gives a sequence of the steps of everything_steps.py, and everything_world.py checks the result. After a
violation it leaves out steps for as long as the violation stays, and prints what is left. The same steps may have
other timing. TROUPED and TROUPE name the programs, else build/release. For a release before 0.16.0,
also set TROUPE_BEFORE_REMOVAL_LOG=1.
"""
import argparse
import random
import re
import sys
import time

from everything_steps import STEPS, Steps

SHRINK_PATIENCE = 10  # seconds that a shorter sequence may take to settle


def draw(seed, length):
    dice = random.Random(seed)
    names = dice.choices(list(STEPS), [weight for weight, _ in STEPS.values()], k=length)
    return [" ".join([name, *(str(dice.randrange(12)) for _ in range(STEPS[name][1]))]) for name in names]


def play(steps, nodes, patience=Steps.patience):
    """Returns the violation, or None, and the steps up to it."""
    world, played = Steps(), []
    world.patience = patience
    try:
        world.setUp()
        world.begin(nodes)
        for one in steps:
            played.append(one)
            name, *numbers = one.split()
            getattr(world, name)(*map(int, numbers))
            world.note_moment()
            world.check_differences()
        world.finish()
    except Exception as error:  # A call that fails is a violation too.
        return f"{type(error).__name__}: {error}", played
    finally:
        world.doCleanups()
    return None, played


def kind_of(violation):
    """unittest puts our message behind its own."""
    return re.sub(r"[\d{\[].*", "", (violation or "").rsplit(" : ", 1)[-1], flags=re.S)


def shrink(steps, nodes, violation, seconds):
    end, size = time.monotonic() + seconds, len(steps) // 2
    while size > 0:
        at = 0
        while at < len(steps) and time.monotonic() < end:
            found, played = play(steps[:at] + steps[at + size:], nodes, SHRINK_PATIENCE)
            steps, at = (played, at) if kind_of(found) == kind_of(violation) else (steps, at + size)
        size //= 2
    return steps


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32), help="the first seed")
    parser.add_argument("--seconds", type=float, default=0, help="begin further seeds for so long")
    parser.add_argument("--nodes", default="1,3", metavar="N,N", help="sizes of the cluster, which seeds take in turn")
    parser.add_argument("--length", type=int, default=40, help="the number of steps of a seed")
    parser.add_argument("--steps", help="play these instead of a seed's")
    parser.add_argument("--patience", type=float, default=Steps.patience, help="seconds that each wait may take")
    parser.add_argument("--shrink", type=float, default=120, help="seconds for making a failing sequence shorter")
    parser.add_argument("--keep-going", action="store_true", help="go on after a violation")
    parser.add_argument("--java", action="store_true", help="run the application in Java, after `make java`")
    args = parser.parse_args()
    Steps.has_java = args.java
    sizes, end = [int(size) for size in args.nodes.split(",")], time.monotonic() + args.seconds
    seed, violations = args.seed, 0
    while True:
        nodes = sizes[seed % len(sizes)]
        steps = [one.strip() for one in args.steps.split(";")] if args.steps else draw(seed, args.length)
        violation, played = play(steps, nodes, args.patience)
        if violation is not None:
            violations += 1
            print(f"VIOLATION with seed {seed}: {violation}", flush=True)
            short = "; ".join(shrink(played, nodes, violation, args.shrink))
            print(f"  everything.py{' --java' * args.java} --nodes {nodes} --steps '{short}'", flush=True)
        seed += 1
        if time.monotonic() >= end or (violations and not args.keep_going):
            print(f"{seed - args.seed} seeds from {args.seed}, {violations} violations")
            return int(violations > 0)


if __name__ == "__main__":
    sys.exit(main())
