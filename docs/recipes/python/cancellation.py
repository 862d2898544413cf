"""Cancellation: `client.run_of(exporting, sent).cancel()` aborts a long step, and the run cleans up."""
from dataclasses import dataclass
from pathlib import Path

from troupe import Aggregate, Run, RunCancelled, Stored, command, current_step, process


@dataclass
class Started:
    path: str
    rows: int


class Export(Aggregate):
    @command(must_be_new=True)
    def start(self, path: str, rows: int) -> Started:
        return Started(path, rows)


def write_rows(path: str, rows: int) -> None:
    with open(path, "w") as file:
        for row in range(rows):
            print(row, file=file, flush=True)
            if current_step().wait(1):  # A thread cannot be interrupted, so it has to ask.
                return


def remove(path: str) -> None:
    Path(path).unlink(missing_ok=True)


@process(Export)
async def exporting(event: Stored[Started], run: Run) -> None:
    try:
        await run.step("write", write_rows, event.data.path, event.data.rows)
    except RunCancelled:
        await run.step("remove", remove, event.data.path)
        raise
