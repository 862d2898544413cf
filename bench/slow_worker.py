"""A worker whose command takes 5 ms. It sleeps instead of computing, so that three of them fit on two cores."""
import sys
import threading
import time
from typing import Any

sys.path.append("tests/client")
from troupe_worker import Counter, Worker  # noqa: E402


class Slow(Counter):
    def decide(self, state: dict[str, Any], name: str, command: dict[str, Any]) -> list[tuple[str, dict[str, Any]]]:
        time.sleep(.005)
        return super().decide(state, name, command)


if __name__ == "__main__":
    Worker(sys.argv[1], Slow())
    print("ready", flush=True)
    threading.Event().wait()
