#!/usr/bin/env python3
"""The tests of sdk/typescript/test and of its shop, each file against nodes of its own.

Compiling them is a test too: test/mistakes.ts has the misspellings that tsc must find.
"""
import os
import signal
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import Future, ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
from node import ROOT, Node, troupe, trouped, until  # noqa: E402
from safe import SafeNode  # noqa: E402

BUILT = os.path.join(ROOT, "build", "typescript")


def setUpModule() -> None:
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


def run_file(path: str, **settings: str) -> None:
    with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder:
        done = subprocess.run(["node", "--test-reporter=tap", path], cwd=folder, text=True, capture_output=True,
                              env={**os.environ, "TROUPE": os.path.abspath(troupe()), "TROUPE_STRICT": "1", **settings},
                              timeout=300)
    if done.returncode != 0 or "\nok 1 " not in done.stdout:
        raise AssertionError(done.stdout + done.stderr)


def run_with_node(path: str, **settings: str) -> None:
    checks = "no" if path.endswith("/worker.test.js") else "yes"  # That file counts the calls of evolve.
    with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder:
        with Node(args=["--shards", "4", "--roles", "write,view,effects", "--effects-allow", "127.0.0.1:*",
                        "--rpc", f"ipc://{folder}/node", "--check-states", checks]) as node:
            run_file(path, TROUPE_URL=node.url, NODE_SOCKET=f"{folder}/node",
                     NODE_HTTP="http://%s:%d" % node.http, **settings)


class TypeScript(cluster.ClusterTest):
    runs: dict[str, Future[None]]

    @classmethod
    def setUpClass(cls) -> None:
        """These mostly wait, so they do it side by side."""
        pool = cls.enterClassContext(ThreadPoolExecutor())
        cls.runs = {name: pool.submit(run_with_node, f"{BUILT}/test/{name}.test.js")
                    for name in ("client", "worker", "running", "process", "projection", "timers", "application",
                                 "together", "runs", "run-faults")}

    def test_codecs(self) -> None:
        run_file(f"{BUILT}/test/codecs.test.js")

    def test_digests(self) -> None:
        run_file(f"{BUILT}/test/digest.test.js")

    def test_slips(self) -> None:
        run_file(f"{BUILT}/test/slips.test.js")

    def test_programs_that_are_not_strict(self) -> None:
        run_file(f"{BUILT}/test/lenient.test.js", TROUPE_STRICT="")

    def test_the_node_of_users_tests(self) -> None:
        run_file(f"{BUILT}/test/ephemeral.test.js", TROUPED=os.path.abspath(trouped()))

    def test_deletion_erasure_and_retention(self) -> None:
        run_file(f"{BUILT}/test/removing.test.js", TROUPED=os.path.abspath(trouped()))

    def test_deletions_in_feeds_and_backward_reads(self) -> None:
        run_with_node(f"{BUILT}/test/feeds.test.js")

    def test_subscriptions(self) -> None:
        run_file(f"{BUILT}/test/subscription.test.js", TROUPED=os.path.abspath(trouped()))

    def test_standard_schema(self) -> None:
        run_file(f"{BUILT}/test/standard.test.js")

    def test_routes(self) -> None:
        run_with_node(f"{BUILT}/test/routes.test.js")

    def test_kit(self) -> None:
        run_file(f"{BUILT}/test/kit.test.js")

    def test_kit_with_timers_and_effects(self) -> None:
        run_file(f"{BUILT}/test/time-kit.test.js")

    def test_kit_with_transactions(self) -> None:
        run_file(f"{BUILT}/test/together-kit.test.js")

    def test_headers_of_effects(self) -> None:
        run_file(f"{BUILT}/test/headers.test.js", HEADER_CASES=f"{ROOT}/tests/fixtures/effect_headers.json")

    def test_own_tests_of_the_shop(self) -> None:
        run_file(f"{BUILT}/shop/shop.test.js")

    def test_client(self) -> None:
        self.runs["client"].result()

    def test_worker(self) -> None:
        self.runs["worker"].result()

    def test_slips_and_the_life_of_a_worker(self) -> None:
        self.runs["running"].result()

    def test_process_managers(self) -> None:
        self.runs["process"].result()

    def test_runs(self) -> None:
        self.runs["runs"].result()

    def test_races_loops_and_branches_in_runs(self) -> None:
        self.runs["run-faults"].result()

    def test_kit_with_sleeps_waits_and_tries(self) -> None:
        run_file(f"{BUILT}/test/run-kit.test.js")

    def test_recipes(self) -> None:
        run_file(f"{BUILT}/test/recipes.test.js", TROUPED=os.path.abspath(trouped()))

    def test_a_step_outlasts_its_node(self) -> None:
        node = self.enterContext(Node(args=["--shards", "4"]))
        request = os.path.join(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")), "restart")
        with ThreadPoolExecutor() as pool:
            run = pool.submit(run_file, f"{BUILT}/test/run-restart.test.js", TROUPE_URL=node.url, RESTART=request)
            until(self, lambda: run.done() or os.path.exists(request))
            if not run.done():
                node.restart()
                os.remove(request)
            run.result()

    def test_projections(self) -> None:
        self.runs["projection"].result()

    def test_timers_and_effects(self) -> None:
        self.runs["timers"].result()

    def test_metadata_refusals_lists_schedules_and_the_browser_client(self) -> None:
        self.runs["application"].result()

    def test_transactions_and_unique_values(self) -> None:
        self.runs["together"].result()

    def test_tokens_and_tls(self) -> None:
        with SafeNode(args=["--shards", "4"]) as node, Node(args=["--shards", "4"]) as plain:
            run_file(f"{BUILT}/test/safe.test.js", **node.environment(node.token("admin", "admin")),
                     PLAIN_URL=plain.url, NODE_DATA=node.data)

    def test_a_node_of_three_dies_and_then_a_second(self) -> None:
        first, second, last = self.start(3)
        run_file(f"{BUILT}/test/cluster.test.js", TROUPE_URL=self.url, FIRST_PID=str(first.pid))
        second.kill9()
        until(self, lambda: "warning" in self.call("feed", url=last.url).err)
        run_file(f"{BUILT}/test/no-quorum.test.js", TROUPE_URL=last.url, NODE_HTTP="http://%s:%d" % last.http)

    def test_a_worker_outlasts_its_node_and_ends_at_sigterm(self) -> None:
        node = self.enterContext(Node(args=["--examples", "no"]))
        worker = self.enterContext(subprocess.Popen(["node", f"{BUILT}/examples/account.js", "--node", node.url],
                                                    stderr=subprocess.PIPE, text=True))
        self.addCleanup(worker.kill)
        assert worker.stderr
        self.assertIn("serving account", worker.stderr.readline())
        self.send("account/a", "Open", url=node.url)
        node.restart()
        self.assertEqual(self.send("account/a", "Deposit", {"amount": 5}, url=node.url)["reply"], {"balance": 5})
        worker.send_signal(signal.SIGTERM)
        self.assertEqual(worker.wait(60), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
