from dataclasses import dataclass

from troupe import Aggregate, Timer, command, query, require, run, strict

strict()  # Probable mistakes fail tests and calls, instead of being logged.


@dataclass
class Added:
    n: int


@dataclass
class Cleared:
    pass


class Counter(Aggregate):
    """A counter that clears itself after a day without an addition."""

    total: int = 0

    @command
    def add(self, n: int) -> list[Added | Timer]:
        require(n > 0, "n must be positive")
        return [Added(n), Timer("clear", Counter.clear(), days=1)]

    @command
    def clear(self) -> Cleared:
        return Cleared()

    @query
    def value(self) -> int:
        return self.total

    def evolve(self, event: Added | Cleared) -> None:
        self.total = self.total + event.n if isinstance(event, Added) else 0


if __name__ == "__main__":
    run(Counter)
