"""Runs the SQL that a node sends for a projection's tables (docs/projection-protocol.md)."""
import contextlib
import glob
import os
import re
from collections.abc import Mapping, Sequence
from typing import Any

from ._database import Connection, is_contention

Json = dict[str, Any]


class CheckFailed(RuntimeError):
    """A check has found a row. The kind "unfit" means that the program's SQL would not stay within a rebuild."""

    def __init__(self, kind: str, text: str) -> None:
        super().__init__(text)
        self.kind = kind


def shadow_file(path: str) -> str:
    if not re.search(r"-troupe_rebuild_[0-9a-f_]+(-[a-z]+)?$", path):
        raise ValueError(f"{path} is not the file of a rebuild")
    return path


def run_steps(db: Connection, steps: Sequence[Json], own: Mapping[str, Sequence[str]] = {}) -> list[list[list[str]]]:
    found = []
    for step in steps:
        try:
            statements = own[step["own"]] if "own" in step else [step["sql"]]
            for sql in db.column(step["sql"]) if "each" in step else statements:
                rows = db.execute(sql)
                if rows and "check" in step:
                    raise CheckFailed(step["check"], rows[0][0])
                if "rows" in step:
                    found.append([["" if value is None else str(value) for value in row] for row in rows])
        except Exception as error:
            if "blame" in step and not is_contention(error):
                raise CheckFailed("unfit", f"{step['blame']}: {error}") from error
            raise
    return found


def run_script(db: Connection, script: Json, own: Mapping[str, Sequence[str]]) -> list[list[list[str]]]:
    for path in script.get("remove", ()):
        with contextlib.suppress(OSError):
            os.remove(shadow_file(path))
    if file := script.get("list"):
        return [[[path[len(file) + 1:]] for path in glob.glob(glob.escape(file) + "-troupe_rebuild_*")]]
    with contextlib.ExitStack() as stack:
        if "file" in script:
            db = stack.enter_context(contextlib.closing(db.open_file(shadow_file(script["file"]))))
        stack.callback(run_steps, db, script.get("after", ()))
        run_steps(db, script.get("before", ()))
        with db.transaction():
            found = run_steps(db, script.get("steps", ()), own)
    return found
