#!/usr/bin/env python3
"""Consumers on the leaders of their home shards, and the positions that these shards keep.

    python3 tests/integration/consumer_homes.py     TROUPED and TROUPE name the programs, else build/release
"""
import json
import os
import sys
import tarfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cli import run_troupe  # noqa: E402
from cluster import PATIENCE, ClusterTest, Member  # noqa: E402
from consumers import TYPE, Calls, Worker, names  # noqa: E402
from node import until  # noqa: E402
from releases import FEE, N  # noqa: E402
from safe import wire  # noqa: E402
from troupe_worker import Counter, Session, Worker as EntityWorker  # noqa: E402
from upgrade import OLD_STORE  # noqa: E402

Json = dict[str, Any]
NOWHERE = {"url": "http://nowhere.test/"}


class Subscriber(Worker):
    def __init__(self, client: wire.RetryingClient, name: str, **join: Any) -> None:
        super().__init__(client, name, **{"kind": "KIND_PROJECTION", "subscription": True, **join})

    def until(self, last: str) -> list[str]:
        """Finishes deliveries up to the one with the event `last`, and returns their events."""
        seen: list[str] = []
        while last not in seen:
            delivery, = self.take()
            self.report(delivery)
            seen += names(delivery["events"])
        return seen


class OneNodeWorker(EntityWorker):
    """Stays away from the other nodes, which would read the catalog for its hello."""

    def keep(self, node: int, session: Session | None = None) -> None:
        if session is not None:
            super().keep(node, session)


class Homes(Calls, ClusterTest):
    def connect(self, *nodes: Member) -> None:
        urls = ",".join(node.url for node in nodes or self.nodes)
        self.client = self.enterContext(wire.RetryingClient(urls, deadline_s=PATIENCE))

    def all(self) -> dict[str, Json]:
        return {one["name"]: one for one in self.listed("all")}

    def home(self, name: str) -> int:
        return int(self.client.query(TYPE, name, "List", {}).shard)

    def name_with_home(self, shards: set[int]) -> str:
        return next(name for name in (f"c{i}" for i in range(1000)) if self.home(name) in shards)

    def node(self, number: int) -> Member:
        name, = [one["name"] for one in self.status()["nodes"] if one["node"] == number]
        return next(node for node in self.nodes if node.name == name)

    def led_by(self) -> tuple[int, dict[int, set[int]]]:
        """Returns the coordinator, and the shards that each node leads."""
        status = self.status()
        *shards, meta = sorted(status["groups"], key=lambda group: group["shard"])
        return meta["leader"], {one["node"]: {group["shard"] for group in shards if group["leader"] == one["node"]}
                                for one in status["nodes"]}

    def log_end(self, log: str) -> int:
        return int(dict(wire.fields(self.client.query("$log", log, "End", json=False).payload))[3])

    def records(self, type: str) -> int:
        return sum(one["records"] for one in self.call("usage", "--json").answer["types"] if one["type"] == type)

    def subscribe_and_save(self, name: str, last: str, **join: Any) -> list[str]:
        subscriber = Subscriber(self.client, name, **join)
        seen = subscriber.until(last)
        subscriber.report(leave=True)
        return seen


class InACluster(Homes):
    def test_consumers_are_spread_keep_positions_out_of_the_meta_group_and_outlast_their_leader(self) -> None:
        self.start(3)
        self.connect()
        coordinator, led = self.led_by()
        homes = {node: self.name_with_home(shards) for node, shards in led.items()}
        for name in homes.values():
            Subscriber(self.client, name).report(leave=True)
        self.assertEqual({one["fed_by"]: name for name, one in self.all().items()}, homes)
        for i in range(3):
            self.open(f"a{i}")
            for name in homes.values():
                self.assertEqual(self.subscribe_and_save(name, f"a{i}/1"), [f"a{i}/1"])
        self.assertEqual(self.client.query("troupe.consumers", "registry", "Rows").seq, 3)

        victim = next(node for node in homes if node != coordinator)
        untouched = Subscriber(self.client, homes[coordinator])
        self.node(victim).kill9()
        self.open("after")
        self.assertEqual(self.subscribe_and_save(homes[victim], "after/1"), ["after/1"])
        self.assertEqual(untouched.until("after/1"), ["after/1"])

    def test_a_leader_that_stops_saves_the_position_for_the_next_one(self) -> None:
        self.start(3)
        coordinator, led = self.led_by()
        self.connect(self.node(coordinator))
        leaving = next(node for node in led if node != coordinator)
        name = self.name_with_home(led[leaving])
        subscriber = Subscriber(self.client, name)
        self.open("a")
        subscriber.until("a/1")
        self.node(leaving).terminate()
        self.deposit("a")
        self.assertEqual(Subscriber(self.client, name).until("a/2"), ["a/2"])

    def test_turning_the_feature_on_repeats_no_delivery_not_even_one_in_flight(self) -> None:
        with tarfile.open(OLD_STORE) as archive:
            archive.extractall(self.directory)
        first = Member(self.directory, "data")
        self.addCleanup(first.close)
        self.nodes.append(first)
        until(self, lambda: run_troupe("send", "cluster/cluster", "Upgrade", '{"feature_level": 5}',
                                       url=self.url).code == 0)
        self.add("n2"), self.add("n3")
        self.wait_even(3)
        self.connect(self.nodes[2])
        idle, busy = (Subscriber(self.client, name, start_now=True) for name in ("idle", "busy"))
        self.tell("paused", "Add", outlet=NOWHERE)
        self.tell("paused", "Pause")
        self.open("a")
        idle.until("a/1"), busy.until("a/1")
        self.deposit("a")
        idle.until("a/2")
        while not (in_flight := busy.take()[0])["events"]:
            busy.report(in_flight)
        self.assertEqual({one["fed_by"] for one in self.all().values()}, {0})

        self.call("cluster", "upgrade")
        until(self, lambda: run_troupe("status", "--json", url=self.nodes[2].url).answer["features"]["off"] == [])
        busy.report(in_flight)
        self.deposit("a")
        for old in idle, busy:
            self.assertEqual(old.call("Poll", session=old.session).code, wire.NOT_FOUND)
            self.assertEqual(Subscriber(self.client, old.name, start_now=True).until("a/3"), ["a/3"])
        self.wait_state("paused", "paused")
        self.assertNotIn(0, {one["fed_by"] for one in self.all().values()})


class WithoutReplicas(Homes):
    """Two nodes that hold half of the shards each. `self.far` is a name whose home is on the second."""

    def setUp(self) -> None:
        super().setUp()
        for name in "n1", "n2":
            self.add(name, args=("--replication", "1"))
        self.wait_even(2, copies=1)
        coordinator, led = self.led_by()
        self.near_shards, self.far_shards = led.pop(coordinator), next(iter(led.values()))
        self.first, self.second = self.node(coordinator), self.node(next(iter(led)))
        self.connect(self.first)
        self.near, self.far = self.name_with_home(self.near_shards), self.name_with_home(self.far_shards)

    def test_a_lost_home_hides_no_consumer_and_a_recovery_says_that_its_position_is_gone(self) -> None:
        self.open("a")
        for name in self.near, self.far:
            self.subscribe_and_save(name, "a/1")
        saved = self.all()[self.near]["saved_position"]
        self.second.kill9()
        listed = self.all()
        self.assertEqual({name: one["state"] for name, one in listed.items()},
                         {self.near: "no worker", self.far: "unknown"})
        self.assertRegex(listed[self.far]["error"], r"its home, shard \d+")

        self.first.terminate()
        self.assertEqual(run_troupe("cluster", "recover", self.first.data, "--accept-loss").code, 0)
        self.first.start()
        near, far = (self.wait_state(name, "another history") for name in (self.near, self.far))
        self.assertEqual(near["saved_position"], saved)
        self.assertEqual(["has no saved position" in one["error"] for one in (near, far)], [False, True])

    def test_a_home_without_the_meta_group_knows_the_release_that_wrote_an_event(self) -> None:
        def release(*fields: Json) -> Counter:
            shape = {"name": "Added", "fields": fields}
            counter = Counter()
            counter.declaration = {**Counter.declaration, "events": [{"name": "Added", "message": "Added"}],
                                   "messages": [*Counter.declaration["messages"], shape]}
            counter.decide = lambda *_: [("Added", {one["name"]: 1 for one in fields})]  # type: ignore[method-assign]
            return counter

        old, new = release(N), release(N, FEE)
        first = OneNodeWorker(self.first.url, old, patience_ms=60000)
        id = next(id for id in (f"a{i}" for i in range(99))
                  if self.client.send_batch([wire._call(wire.EVENTS, "counter", id)])[0].shard in self.near_shards)
        self.client.command("counter", id, "Add", {"n": 1})
        subscriber = Subscriber(self.client, self.far, types=["counter"],
                                reads=[{"declaration": json.dumps(old.declaration), "serves": True}])
        subscriber.until(f"{id}/1")
        first.close()
        self.addCleanup(OneNodeWorker(self.first.url, new, patience_ms=60000).close)
        self.client.command("counter", id, "Add", {"n": 1})

        def is_held_back() -> bool:
            for delivery in subscriber.poll()["deliveries"]:
                self.assertNotIn(f"{id}/2", names(delivery["events"]))
                subscriber.report(delivery)
            return "lacks field fee" in self.listed(self.far)[0]["error"]

        until(self, is_held_back)


class OnOneNode(Homes):
    def setUp(self) -> None:
        super().setUp()
        self.add("n1")
        self.connect()

    def test_homes_that_add_outlets_at_once_keep_the_limit(self) -> None:
        def add(name: str) -> int:
            with wire.RetryingClient(self.url) as client:
                return int(client.command(TYPE, name, "Add", {"outlet": NOWHERE}).code)

        with ThreadPoolExecutor(40) as pool:
            codes = list(pool.map(add, [f"out{i}" for i in range(40)]))
        self.assertEqual((codes.count(wire.OK), codes.count(wire.TOO_LARGE), len(self.all())), (32, 8, 32))
        self.tell(next(iter(self.all())), "Remove")
        self.assertEqual(add(f"out{codes.index(wire.TOO_LARGE)}"), wire.OK)

    def test_a_new_subscription_with_an_old_name_and_a_rebuild_ignore_the_old_position(self) -> None:
        self.open("a")
        for change in "Remove", "Order":
            self.subscribe_and_save("cache", "a/1")
            self.tell("cache", change, verb="rebuild")
            self.nodes[0].kill9()
            self.nodes[0].start()
        self.assertEqual(self.subscribe_and_save("cache", "a/1"), ["a/1"])

    def test_a_sweep_leaves_only_the_last_save_and_no_list_shows_it_as_a_timer(self) -> None:
        for i in range(5):
            self.open(f"a{i}")
            self.subscribe_and_save("cache", f"a{i}/1")
        self.assertGreaterEqual(self.records(TYPE), 5)
        for words in ["timers"], ["effects", "list"]:
            self.assertNotIn("cache", self.call(*words, "--json").out)
        until(self, lambda: self.call("sweep", "--now") and self.records(TYPE) == 1)
        self.nodes[0].kill9()
        self.nodes[0].start()
        self.open("b")
        self.assertEqual(self.subscribe_and_save("cache", "b/1"), ["b/1"])

    def test_a_restored_position_that_is_ahead_of_another_shard_is_noticed(self) -> None:
        home = self.home("cache")
        opened = next(answer for answer in (self.open(f"a{i}") for i in range(99)) if answer.shard != home)
        id = self.client.feed(type="account", shards=[opened.shard]).events[-1].id
        self.deposit(id)
        self.subscribe_and_save("cache", f"{id}/2")
        self.call("backup", self.directory + "/backup", "--no-throttle")
        offsets = [self.log_end(str(shard)) for shard in range(self.status()["shards"])]
        url = self.url
        self.nodes.pop().terminate()
        for name, lost in ("whole", 0), ("cut", 1):
            offsets[opened.shard] -= lost
            self.call("restore", self.directory + "/backup", "--data", f"{self.directory}/{name}",
                      "--at", "f1." + ".".join(f"{offset:x}" for offset in offsets), url=url)
            self.add(name)
            self.connect()
            for _ in range(3):  # The new history grows past the position.
                last = self.deposit(id)
            self.wait_state("cache", "another history")
            self.tell("cache", "Order", verb="take-over")
            if lost:
                self.assertNotIn("came from the cluster", self.wait_state("cache", "another history")["error"])
            else:
                self.assertEqual(self.subscribe_and_save("cache", f"{id}/{last.seq}"), [f"{id}/{n}" for n in (3, 4, 5)])
            self.nodes.pop().terminate()


if __name__ == "__main__":
    unittest.main()
