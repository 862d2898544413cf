"""A snapshot is taken only if it restores the same state."""
import unittest
from collections import Counter
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any, Optional
from zoneinfo import ZoneInfo

from troupe import Aggregate, command
from troupe import _snapshots as snapshots
from troupe import _wire as wire
from troupe._model import model_of
from troupe._turns import Context, States, _exact_snapshot
from troupe.testing import given


@dataclass(eq=False)
class Voucher:
    cents: int
    left: int = 0

    def __post_init__(self) -> None:
        self.left = self.cents


class Drawer(Aggregate):
    voucher: Optional[Voucher] = None
    log: list[tuple[str, Voucher]] = []
    due: Optional[datetime] = None
    sizes: set[int] = set()
    rate: float = 0.0
    other: Any = None

    @command
    def fill(self) -> Voucher:
        return Voucher(1)

    def evolve(self, event: Voucher) -> None:
        self.voucher = event


@dataclass
class Planned:
    pass


class Diary(Aggregate):
    due: Optional[datetime] = None

    @command
    def plan(self) -> Planned:
        return Planned()

    def evolve(self, event: Planned) -> None:
        self.due = datetime(2026, 3, 1, tzinfo=ZoneInfo("Europe/Berlin"))


def offered(**fields: Any) -> bytes:
    model, state = model_of(Drawer), Drawer()
    vars(state).update(fields)
    return bytes(wire.parse(_exact_snapshot(model, state), [b"", b""])[1])


def taken(**fields: Any) -> bytes:
    model, state = model_of(Drawer), Drawer()
    state.context = Context("d", 50)
    vars(state).update(fields)
    return States([model], 1 << 20)._snapshot(model, state)


class Exactness(unittest.TestCase):
    def test_a_snapshot_that_would_change_the_state_is_refused_with_the_name_of_the_field(self) -> None:
        used = Voucher(5)
        used.left = 2
        for name, value in [("voucher", used), ("due", datetime(2026, 3, 1, tzinfo=ZoneInfo("Europe/Berlin"))),
                            ("other", (1, 2)), ("other", Counter("a"))]:
            with self.subTest(value), self.assertLogs("troupe", "ERROR") as logs:
                self.assertEqual(taken(**{name: value}), b"")
                self.assertIn(f"the field {name} would", logs.output[-1])

    def test_the_kit_warns_of_a_change_that_equality_ignores(self) -> None:
        with self.assertLogs("troupe", "WARNING") as logs:
            given(Diary, Planned())
        self.assertIn("the field due would", logs.output[-1])

    def test_an_attribute_that_only_the_restored_object_has_is_a_change(self) -> None:
        restored = Voucher(5)
        vars(restored)["is_large"] = True
        self.assertEqual(snapshots.changed_field(Voucher(5), restored, exact=False), "is_large")

    def test_what_the_types_leave_open_costs_no_snapshot(self) -> None:
        self.assertTrue(taken(sizes={16, 8}, rate=0, due=datetime(2026, 3, 1, tzinfo=ZoneInfo("UTC"))))

    def test_a_state_that_would_come_back_changed_is_not_offered(self) -> None:
        used = Voucher(5)
        used.left = 2
        noon = datetime(2026, 3, 1, 12, tzinfo=timezone.utc)
        self.assertTrue(offered(voucher=Voucher(5), due=noon, rate=.5, other={"a": [1]}))
        for name, value in [("voucher", used), ("due", noon.astimezone(ZoneInfo("Europe/Berlin"))), ("sizes", {8, 16}),
                            ("rate", 0), ("other", (1, 2)), ("other", Counter("a"))]:
            self.assertEqual(offered(**{name: value}), b"", name)

    def test_a_shared_object_stays_one_also_in_a_shared_tuple(self) -> None:
        entry = "bought", Voucher(5)
        state = snapshots.restore(offered(voucher=entry[1], log=[entry, entry]), model_of(Drawer).restore)
        self.assertEqual([voucher is state.voucher for _, voucher in state.log], [True, True])
