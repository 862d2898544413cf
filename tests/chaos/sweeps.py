#!/usr/bin/env python3
"""Sweeps under faults, and the size of a store over time.

    sweeps.py [-k killed|power|full|stalls|flat]       SWEEP_STEP=N tries every N-th moment (default: 9)
                                                       SWEEP_SEED=N chooses the first of them

One of three nodes is killed, loses its power or finds its disk full at a later and later file operation of a sweep
that deletes and erases, until a sweep has no more of them. The power cuts need what powercut.py needs.
"""
import itertools
import os
import statistics
import struct
import subprocess
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "integration"), HERE]
import cluster  # noqa: E402
import powercut  # noqa: E402
import removing  # noqa: E402
import rig  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, UNAVAILABLE, run_troupe  # noqa: E402
from node import until  # noqa: E402
from people import Person  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Client  # noqa: E402

STEP = int(os.environ.get("SWEEP_STEP") or 9)
FIRST = 1 + int(os.environ.get("SWEEP_SEED") or 0) % STEP
SMALL = "--journal", "256K", "--snapshot-every", "2"
DAY_S = 86400
cluster.SHARDS = 1


class Faults(cluster.ClusterTest):
    def round(self, victim, fault, moment, after_death):
        """Returns false if the sweep has ended before the fault was due."""
        trigger = os.path.join(self.directory, "trigger")
        victim.terminate()
        victim.env.update(LD_PRELOAD=rig.shim(), FS_FAULT=f"{fault}:{moment}", FS_TRIGGER=trigger)
        victim.start()
        self.wait_even(3)
        for name in "gone", "erased", "kept":
            self.send(f"account/{name}-{moment}", "Open")
            for _ in range(3):
                self.send(f"account/{name}-{moment}", "Deposit", {"amount": 1, "ref": f"secret-{name}-{moment}-"})
        self.call("delete", f"account/gone-{moment}", "--why", "a test")
        open(trigger, "w").close()
        erase = "erase", f"account/erased-{moment}", "--why", "a test"
        was_hit = run_troupe(*erase, "--timeout", "1", url=self.url).code != DONE or not victim.running()
        os.remove(trigger)
        victim.kill9()
        after_death()
        self.assertEqual(run_troupe("verify", victim.data).code, DONE, f"{fault} at {moment}")
        del victim.env["LD_PRELOAD"]
        victim.start()
        self.wait_even(3)
        self.call(*erase)
        self.check()
        marks = [f"secret-{name}-{moment}-" for name in ("gone", "erased", "kept")]
        self.assertEqual(list(unpacked.found(marks, victim.data)), marks[2:], f"{fault} at {moment}")
        for name in "erased", "kept":
            read = self.call("query", f"account/{name}-{moment}", "Balance", "--stale", url=victim.url).answer
            self.assertEqual((read["node"], read["reply"]), (3, {"balance": 3}))
        return was_hit

    def at_every_moment(self, fault, step=STEP, after_death=lambda: None, directory=None):
        self.add("n1", args=SMALL)
        self.add("n2", args=SMALL)
        own, self.directory = self.directory, directory or self.directory
        victim = self.add("n3", args=SMALL)
        self.directory = own
        self.wait_even(3)
        self.call("schedule", "add", "tick", "every 1s", "account/ticks", "Open")
        moments = itertools.count(FIRST, step)
        last = next(moment for moment in moments if not self.round(victim, fault, moment, after_death))
        print(f"{fault}: {(last - FIRST) // step} faults, up to operation {last}", flush=True)
        self.assertGreater(last, 20)
        victim.terminate()
        self.assertEqual(run_troupe("verify", victim.data).code, DONE)

    def test_killed(self):
        self.at_every_moment("sync:kill")

    def test_power_cut(self):
        if why := powercut.why_not():
            self.skipTest(why)
        disk = powercut.Disk(os.path.join(self.directory, "disk"))
        self.addCleanup(disk.done)
        self.at_every_moment("sync:kill", after_death=lambda: (disk.cut(), disk.power_on()), directory=disk.path)

    def test_full_disk(self):
        self.at_every_moment("write:ENOSPC")


class Weather(cluster.ClusterTest):
    """One node whose clock and free space the test sets."""

    def start_node(self, *args):
        self.weather = os.path.join(self.directory, "weather")
        open(self.weather, "w").close()
        self.change()
        return self.add("n1", args=[*SMALL, *args],
                        env={"LD_PRELOAD": rig.shim("fixtures/weather/weather.c"), "WEATHER": self.weather})

    def change(self, ahead_s=0, free_bytes=0):
        with open(self.weather, "r+b") as file:
            file.write(struct.pack("3q", ahead_s, ahead_s, free_bytes))

    def test_a_sweep_stalls_below_the_reserve_and_says_so(self):
        node = self.start_node()
        self.send("account/gone", "Open")
        self.call("delete", "account/gone", "--why", "a test")
        self.change(free_bytes=100 << 20)
        until(self, lambda: self.call("status", "--json").answer["store"]["spaceLow"])
        self.assertIn("low on disk space", self.call("sweep", "--now", code=UNAVAILABLE).err)
        self.change()
        until(self, lambda: run_troupe("sweep", "--now", url=node.url).code == DONE)
        self.assertEqual(self.call("feed").lines, [])

    def test_flat_disk(self):
        """Ten periods of 40 days. Persons expire, accounts are deleted when idle, and effects fail."""
        receiver = self.enterContext(Receiver(lambda request: 500))
        node = self.start_node("--effects-allow", receiver.destination)
        removing.start_worker(self, self.url)
        client = self.enterContext(Client(self.url))
        self.call("keep", "person", "20d", "--carry", "Carry")
        self.call("keep", "account", "forever", "--idle", "5d")
        self.call("schedule", "add", "tick", "every 1s", "person/ticks", "Note", '{"text":"tick"}')
        sizes = []
        for step in range(40):
            subprocess.run([rig.program("troupe"), "bench", "--url", self.url, "--prefix", f"s{step}-", "--entities",
                            "300", "--rate", "3000", "--seconds", "0.5s"], check=True, capture_output=True)
            for i in range(200):
                client.send(i % 50, Person.note(os.urandom(2000).hex()))
            for i in range(20):
                client.send(i, Person.mail(receiver.url("/mail"), os.urandom(500).hex(), tries=2))
            self.change(ahead_s=(step + 1) * 10 * DAY_S)
            self.call("effects", "drop", "--all")
            self.call("sweep")
            paths = [os.path.join(parent, name) for parent, _, names in os.walk(node.data) for name in names]
            # Caches and RocksDB's manifest have limits of their own, which are large beside this store.
            counted = [path for path in paths if not os.path.basename(path).startswith(("cache-", "MANIFEST-"))]
            sizes.append((sum(os.path.getsize(path) for path in counted if os.path.isfile(path)), len(paths)))
        # The thirds are 13 steps apart. Of a deleted account, the log of removals keeps about 11 bytes, twice.
        for what, allowed, series in zip(("bytes", "files"), (13 * 300 * 2 * 15, 3), zip(*sizes)):
            middle, last = statistics.mean(series[14:27]), statistics.mean(series[27:])
            print(f"{what}: {middle:.0f} in the middle third, {last:.0f} in the last: {last / middle:.3f}", flush=True)
            with self.subTest(what):
                self.assertLess(last - middle, allowed, series)
        receiver.wait(40)
        self.assertEqual(client.query(0, Person.notes()), 40 * 4)


if __name__ == "__main__":
    unittest.main()
