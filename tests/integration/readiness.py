#!/usr/bin/env python3
"""What an operator is told before it is too late: who is behind, what expires, when the last backup was, and that a
node is not trusted.

    python3 tests/integration/readiness.py
"""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time
import unittest

import work_module
from cli import REFUSED, USAGE, run_troupe
from cluster import ClusterTest
from node import Node, troupe, until
from safe import SafeNode
from safe_cluster import AUTO, Company, SafeCluster
from scrape import scrape

DAY_MS = 86400000
BACKUP = "troupe_backup_last_timestamp_seconds"


def tearDownModule() -> None:
    work_module.tearDownModule()


class Cluster(ClusterTest):
    def test_no_node_may_stop_while_another_is_behind_and_the_last_backup_outlasts_the_leader(self) -> None:
        nodes = self.start(3, "--roles", "write")
        leader = nodes[self.status()["coordinator"] - 1]
        healthy, frozen = (node for node in nodes if node is not leader)
        self.assertIn("any one node may be stopped", self.call("cluster", "can-stop", "--wait", "1m").out)
        self.call("cluster", "can-stop", "n9", code=USAGE)

        until(self, lambda: scrape(healthy).all(BACKUP) == [0])
        began = time.time()
        self.call("backup", self.directory + "/backup", url=healthy.url)
        last = until(self, lambda: scrape(healthy).one(BACKUP))
        self.assertTrue(began - .001 <= last <= time.time())
        self.assertNotEqual(run_troupe("backup", "/dev/null/failed", url=self.url).code, 0)

        # The cluster has not noticed yet, and no record is missing.
        frozen.signal(signal.SIGSTOP)
        self.addCleanup(lambda: frozen.running() and frozen.signal(signal.SIGCONT))
        self.assertIn("may not be stopped", self.call(
            "cluster", "can-stop", healthy.name, url=leader.url, code=REFUSED).err)
        self.open_accounts("late", 2, url=leader.url)
        until(self, lambda: frozen.name + " is behind in" in self.call("cluster", "status", url=leader.url).out)
        until(self, lambda: sum(scrape(node).sum("troupe_replicas_behind") for node in (leader, healthy)))
        frozen.signal(signal.SIGCONT)
        self.call("cluster", "can-stop", leader.name, "--wait", "1m")
        until(self, lambda: not any(scrape(node).sum("troupe_replicas_behind") for node in nodes))

        leader.kill9()
        leader.start()
        for node in nodes:
            until(self, lambda: scrape(node).all(BACKUP) == [last])
        self.call("restore", self.directory + "/backup", "--data", self.directory + "/restored")
        with Node(data=self.directory + "/restored", args=["--roles", "write"]) as restored:
            self.assertEqual(until(self, lambda: scrape(restored).all(BACKUP)), [0])
            alone = run_troupe("cluster", "can-stop", "--wait", "1h", url=restored.url)
            self.assertEqual(alone.code, REFUSED)
            self.assertIn("needs three replicas", alone.err)


class Expiry(SafeCluster):
    def test_the_first_expiry_of_the_chain_counts_and_a_rejected_renewal_shows(self) -> None:
        company = Company(self.folder)
        signs = ("-addext", "keyUsage=critical,keyCertSign")
        short, key = company.make("middle", "-days", "2", "-CA", company.ca, "-CAkey", company.key, *signs)
        leaf, leaf_key = company.make("n1", "-days", "365", "-CA", short, "-CAkey", key, "-addext",
                                      "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1")

        def reissued(name: str, key: str, days: int, *issuer: str) -> str:
            return subprocess.check_output(["openssl", "req", "-x509", "-subj", "/CN=" + name, "-key", key, "-days",
                                            str(days), *issuer, *signs], text=True, stderr=subprocess.DEVNULL)

        def expect(name: str, days: int, warns: bool) -> None:
            status = self.until(lambda: (status := node.status())["tls"].get("expiring") == name and status)
            self.assertEqual(round((status["tls"]["expiresMs"] - time.time() * 1000) / DAY_MS), days)
            self.assertEqual([name in text for text in status.get("attention", [])], [True] if warns else [])

        chain, ca = pathlib.Path(self.folder, "chain.pem"), pathlib.Path(shutil.copy(company.ca, self.folder + "/ca"))
        texts = [pathlib.Path(path).read_text() for path in (leaf, short, company.ca)]
        chain.write_text("".join(texts))
        node = self.member("n1", "--tls-cert", str(chain), "--tls-key", leaf_key, "--tls-ca", str(ca)).start()
        expect("the CA 'middle'", 2, True)
        chain.write_text("".join(texts) + reissued("middle", key, 900, "-CA", company.ca, "-CAkey", company.key))
        expect("the certificate of this node", 365, False)
        ca.write_text(reissued("company", company.key, 5))
        expect("the CA 'company'", 5, True)

        chain.write_text("not a certificate")
        status = self.until(lambda: (status := node.status())["tls"]["renewalError"] and status)
        self.assertIn("was not renewed", status["attention"][1])

    def test_a_token_is_warned_of_until_it_is_revoked(self) -> None:
        with SafeNode(tls=False, args=["--shards", "1", "--roles", "write"]) as node:
            scraper = node.token("scraper", "status", lasts_ms=90 * DAY_MS)
            node.token("invitation", nodes=1, lasts_ms=60000)

            def signals() -> tuple[int, float]:
                seen = scrape(node, scraper)
                return (round((seen.one("troupe_token_expiry_timestamp_seconds") - time.time()) / 3600),
                        seen.one("troupe_trouble", kind="token_expiring"))
            self.assertEqual(signals(), (90 * 24, 0))
            node.token("shop", "write", lasts_ms=3600000)
            self.assertEqual(signals(), (1, 1))
            node.kill9()
            node.start()
            until(self, lambda: "The token shop expires at" in run_troupe("status", "--data", node.data).out)
            node.revoke("shop")
            self.assertEqual(signals(), (90 * 24, 0))


class Trust(SafeCluster):
    def test_running_commands_say_that_a_node_is_not_trusted_and_read_their_file_again(self) -> None:
        node, other = (self.member(name, *AUTO).start() for name in ("n1", "other"))
        other.kill9()
        ca = shutil.copy(node.file("ca.pem"), self.folder + "/ca.pem")
        env = dict(node.environment(node.token("all", "admin")), TROUPE_CA=ca)

        def start(*words: str) -> pathlib.Path:
            log = pathlib.Path(self.folder, words[0] + ".log")
            with open(log, "w") as out:
                process = self.enterContext(subprocess.Popen([troupe(), *words], env=env, stdout=out, stderr=out,
                                                             cwd=self.folder))
            self.addCleanup(process.kill)
            return log

        state = pathlib.Path(self.folder, "state")
        work = start("work", "--module", os.path.abspath(work_module.module(work_module.ROUGH)))
        queue = start("queue", "--state", str(state), "--listen", "ipc://%s/queue" % self.folder)
        watch = start("cluster", "status", "--watch", "--json", "--timeout", "500ms")
        self.until(lambda: "works for node" in work.read_text() and state.exists() and watch.read_text())
        before = state.read_text()
        node.kill9()
        shutil.copy(other.file("authority.pem"), node.file("authority.pem"))
        node.start()
        self.until(lambda: all("is not trusted:" in log.read_text() for log in (work, queue, watch)))

        shutil.copy(other.file("ca.pem"), ca)
        self.assertEqual(run_troupe("send", "account/a", "Open", "--data", node.data).code, 0)
        self.until(lambda: node.status()["sessions"] and state.read_text() != before and
                   json.dumps(node.ask("authority")["fingerprint"]) in watch.read_text())


if __name__ == "__main__":
    unittest.main()
