"""Workers in their weak states: saturated, and with cold entities."""
import contextlib
import shutil
import subprocess
import sys

import size
from workers import Figures, Served

SLOW = ("--type", "counter", "--callers", "64", "--command", 'Add {"n": 1}')
SLOW_ENTITIES = 300
COLD_ENTITIES, COLD_EVENTS = 20_000, 30


def more(data: str, build: str) -> Figures:
    """Returns the rate of one worker, and that of three from 5 to 10 s after the start of the other two."""
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(size.new_node(data, build, "--examples", "no"))

        def start() -> subprocess.Popen[bytes]:
            worker = stack.enter_context(
                subprocess.Popen([sys.executable, "bench/slow_worker.py", node.url], stdout=subprocess.PIPE))
            stack.callback(worker.kill)
            return worker

        if not next(start().stdout or iter(()), None):
            raise RuntimeError("the slow worker has ended")
        size.load(node, SLOW_ENTITIES, 4, *SLOW)
        one = size.load(node, SLOW_ENTITIES, 5, *SLOW)["perSecond"]
        start(), start()
        size.load(node, SLOW_ENTITIES, 4.5, *SLOW)
        return {"value": size.load(node, SLOW_ENTITIES, 5, *SLOW)["perSecond"], "one": one}


def cold(data: str, build: str, count: int, seconds: float) -> list[Figures]:
    """A Python worker, whose node has memory for a tenth of the entities."""
    try:
        with contextlib.closing(Served(data, "python", build=build).start_worker()) as served:
            size.rate(served.node, COLD_ENTITIES, 1, "--setup", "Open")
            while size.total(served.node, "events") < COLD_ENTITIES * COLD_EVENTS:
                size.rate(served.node, COLD_ENTITIES, 2)
            memory = size.total(served.node, "entityBytes") // 10
        shutil.copytree(data, data + "-warm")
        with (contextlib.closing(Served(data, "python", "--memory", str(memory), build=build).start_worker()) as served,
              contextlib.closing(Served(data + "-warm", "python", build=build).start_worker()) as warm):
            for node in served.node, warm.node:
                while size.total(node, "commands") < 5 * COLD_ENTITIES:
                    size.rate(node, COLD_ENTITIES, seconds)
            return [{"value": size.rate(served.node, COLD_ENTITIES, seconds),
                     "warm": size.rate(warm.node, COLD_ENTITIES, seconds)} for _ in range(count)]
    finally:
        shutil.rmtree(data, ignore_errors=True)
        shutil.rmtree(data + "-warm", ignore_errors=True)
