#!/usr/bin/env python3
"""A projection that lacks the notice of a removal never counts as told (docs/removals-in-consumers.md)."""
import os
import sqlite3
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from tenants import Case, Meter, Registered, User, Visited, until  # noqa: E402
from cli import REFUSED  # noqa: E402
from removing import rows  # noqa: E402
from troupe import Stored, projection  # noqa: E402

LISTED = "projection seen may still have"


def clear(notice, db):
    db.execute("DELETE FROM seen WHERE id = ?", (notice.id,))


def fail(notice, db):
    raise ValueError("a mistake in the handler")


class Notices(Case):
    def setUp(self):
        self.start(User, Meter)
        self.view = os.path.join(self.directory, "view")
        self.client.send("5", User.register("ann@example.com"))

    def seen(self, type=User, **options):
        @projection(type, connect=lambda: sqlite3.connect(self.view), setup="CREATE TABLE seen (id TEXT)",
                    reset="DROP TABLE seen", name="seen", **options)
        def insert(event: Stored[Registered if type is User else Visited], db) -> None:
            db.execute("INSERT INTO seen VALUES (?)", (event.id,))
        return self.worker(insert)

    def has_row(self):
        return rows(self.view, "SELECT id FROM seen")

    def listing(self):
        said = self.attempt("sweep", "status")
        return said.out + said.err

    def test_one_that_has_parked_it_is_listed(self):
        with self.seen(changed=fail, on_error="park"):
            until(self, self.has_row)
            self.assertIn(LISTED, self.erase("user/5", code=REFUSED).err)

    def test_one_that_was_removed_and_comes_back_with_its_tables_is_listed_again(self):
        with self.seen():
            until(self, self.has_row)
            self.erase("user/5", code=REFUSED)
        until(self, lambda: self.attempt("projection", "remove", "seen").code == 0)
        with self.seen():
            until(self, lambda: self.consumer("seen").get("state") == "running")
            self.assertIn(LISTED, self.erase("user/5", code=REFUSED).err)
            self.call("projection", "rebuild", "seen", "--wait")
            until(self, lambda: LISTED not in self.listing())

    def test_one_that_was_rebuilt_from_a_tombstone_is_listed_when_that_goes(self):
        self.client.send("m", Meter.remove("Elm Street"))
        self.call("sweep", "--now")
        with self.seen(Meter):
            until(self, self.has_row)
            self.assertNotIn(LISTED, self.listing())
            self.call("sweep", "--free", "meter/m")
            self.assertIn(LISTED, self.listing())

    def test_one_that_is_taken_over_after_a_restore_has_lost_the_notice_is_listed(self):
        with self.seen(changed=clear):
            until(self, self.has_row)
        self.call("backup", self.backups)
        self.erase("user/5", code=REFUSED)
        self.call("backup", self.backups)
        self.restore("--backup", "1", parts=[User])
        with self.seen(changed=clear):
            until(self, lambda: self.attempt("projection", "take-over", "seen").code == 0)
            until(self, lambda: self.consumer("seen").get("state") == "running")
            self.assertTrue(self.has_row())
            self.assertIn(LISTED, self.erase("user/5", code=REFUSED).err)
            self.call("projection", "rebuild", "seen", "--wait")
            until(self, lambda: LISTED not in self.listing())


if __name__ == "__main__":
    unittest.main()
