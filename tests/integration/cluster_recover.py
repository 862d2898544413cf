#!/usr/bin/env python3
"""A majority of the nodes is lost for good: what one of the others holds goes on as a cluster of its own.

    python3 tests/integration/cluster_recover.py     TROUPED and TROUPE name the programs, else build/release
"""
import os
import shutil
import sys
import unittest
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe  # noqa: E402
from cluster import PATIENCE, SHARDS, ClusterTest  # noqa: E402
from cluster_commands import wait_until  # noqa: E402
from work_module import ROUGH, Worker, module, tearDownModule  # noqa: E402, F401


class Recovery(ClusterTest):
    def recover(self, node, *flags, code=DONE):
        result = run_troupe("cluster", "recover", node.data, *flags)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def test_one_of_three_goes_on_and_others_join_it(self):
        nodes = self.start(3)
        opened = self.open_accounts("kept", 24)
        self.check()  # The survivor has all of it.
        old = self.status()["cluster"]
        for node in nodes:
            node.kill9()
        shutil.rmtree(nodes[0].data)
        last = nodes[2]
        last.start(wait=False)
        wait_until(lambda: run_troupe("status", url=last.url).code == DONE, PATIENCE)
        self.assertEqual(run_troupe("query", "account/kept-1", "Balance", "--timeout", "2", url=last.url).code,
                         UNAVAILABLE)
        self.assertIn("open", self.recover(last, code=UNAVAILABLE).err)
        last.terminate()

        done = self.recover(last).answer
        self.assertEqual((done["ok"], done["shards"], done["missing"]), (True, SHARDS, []))
        self.assertGreater(done["records"], 24)
        last.start()
        self.assert_open(opened, url=last.url)
        status = self.wait_even(1)
        self.assertEqual((status["cluster"], [m["name"] for m in status["nodes"]]), (done["cluster"], ["n3"]))
        self.assertNotEqual(done["cluster"], old)

        nodes[1].start(wait=False)  # It is back after all, with what it knows of the old cluster.
        wait_until(lambda: "refuse" in nodes[1].log() + last.log(), PATIENCE)
        nodes[1].kill9()
        shutil.rmtree(nodes[1].data)
        for node in nodes[:2]:
            node.join = last.url
            node.start()
        self.wait_even(3)
        self.assert_open(opened, url=nodes[0].url)
        self.send("account/new", "Open")
        self.check()

    def test_a_founder_whose_second_node_is_gone(self):
        first, second = self.start(2)
        opened = self.open_accounts("mine", 8)
        second.kill9()
        first.terminate()
        self.recover(first)
        first.start()
        self.assert_open(opened, url=first.url)
        self.wait_even(1)

    def test_shards_that_are_elsewhere_are_given_up_only_when_told_to(self):
        nodes = self.start(4)
        opened = self.open_accounts("some", 32)
        self.check()
        for node in nodes:
            node.terminate()
        refused = self.recover(nodes[3], code=REFUSED)
        self.assertIn("--accept-loss", refused.err)
        missing = refused.answer["missing"]
        self.assertTrue(0 < len(missing) < SHARDS, missing)
        for node in nodes:
            node.start(wait=False)
        for node in nodes:
            node.wait_ready()
        self.wait_even(4)  # Nothing was changed.
        self.assert_open(opened)
        for node in nodes:
            node.terminate()

        self.assertEqual(self.recover(nodes[3], "--accept-loss").answer["missing"], missing)
        nodes[3].start()
        self.wait_even(1)
        self.assert_open({k: v for k, v in opened.items() if v["shard"] not in missing}, url=nodes[3].url)
        lost = next(k for k, v in opened.items() if v["shard"] in missing)
        self.assertEqual(self.send(lost, "Open", url=nodes[3].url)["seq"], 1)

    def processes_go_on(self, in_worker: bool) -> None:
        """With replicas of unequal age: tests/chaos/recovery.py."""
        node = self.add("n1", args=[] if in_worker else ["--module", module(ROUGH)])
        worker = Worker(self, node.url) if in_worker else None

        def place(sent: Any) -> int:
            kept = run_troupe("query", "process/echo", "Offsets", url=node.url)
            return sum(kept.answer["reply"]["offsets"][sent["shard"]:][:1]) if kept.code == DONE else 0

        def echo() -> Any:
            sent = self.send("rough/a", "Do", {"to": "b"})
            wait_until(lambda: place(sent) >= sent["offset"], PATIENCE)
            return sent

        old = echo()
        self.send("rough/a", "Do", {"to": "b"})  # The manager may be at any step of this one.
        if worker:
            worker.stop()
        node.kill9()
        self.recover(node)
        node.start()
        kept = self.call("events", "process/echo").lines[0]["data"]
        self.assertGreaterEqual(dict(zip(kept["shards"], kept["offsets"])).get(old["shard"], 0), old["offset"])
        if worker:
            Worker(self, node.url)
        echo()
        self.assertEqual(self.call("query", "rough/b", "Count").answer["reply"]["count"], 3)

    def test_a_process_manager_in_the_nodes_goes_on_where_it_was(self) -> None:
        self.processes_go_on(in_worker=False)

    def test_one_in_a_worker_too(self) -> None:
        self.processes_go_on(in_worker=True)

    def test_only_a_cluster_that_has_had_several_nodes_is_short_of_replicas(self):
        first = self.add("n1")
        self.wait_even(1)
        self.assertEqual(self.groups_sum("shortOfReplicas"), 0)
        second = self.add("n2")
        self.wait_even(2)
        for _ in range(2):  # The second recovery knows it only from the first.
            wait_until(lambda: self.groups_sum("shortOfReplicas") == SHARDS + 1)
            for node in first, second:
                node.kill9()
            self.recover(first)
            first.start()
        wait_until(lambda: self.groups_sum("shortOfReplicas") == SHARDS + 1)
        self.call("cluster", "configure", "--replication", "1", url=first.url)
        wait_until(lambda: self.groups_sum("shortOfReplicas") == 0)

    def test_where_there_is_no_data(self):
        self.assertEqual(run_troupe("cluster", "recover", os.path.join(self.directory, "none")).code, USAGE)


if __name__ == "__main__":
    unittest.main()
