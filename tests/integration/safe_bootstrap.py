#!/usr/bin/env python3
"""trouped --bootstrap: nodes with the same secrets form one cluster with TLS and tokens, and never a second."""
import shutil
import socket
import subprocess
import unittest
from pathlib import Path

from safe import new_token, wire
from safe_cluster import SafeCluster


class Bootstrap(SafeCluster):
    def setUp(self):
        super().setUp()
        self.secrets = Path(self.folder, "secrets")
        self.secrets.mkdir()
        self.new_ca()
        for name in "invitation", "admin", "metrics":
            (self.secrets / name).write_text(new_token() + "\r\n")
        ports = []
        for _ in range(3):
            held = self.enterContext(socket.socket())
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            held.bind(("127.0.0.1", 0))
            ports.append(held.getsockname()[1])
        join = ",".join(f"tls+tcp://127.0.0.1:{port}" for port in ports)
        self.all = [self.member(f"n{n}", "--bootstrap", str(self.secrets), "--join", join, port=port)
                    for n, port in enumerate(ports)]

    def new_ca(self):
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 7300 "
                       "-subj /CN=troupe -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.crt".split(),
                       cwd=self.secrets, check=True, capture_output=True)

    def start(self, *nodes):
        for node in nodes:
            node.start(wait=False)
        for node in nodes:
            node.wait_ready()

    def opens(self, node, name, id):
        with wire.RetryingClient(node.url, token=(self.secrets / name).read_text().strip(),
                                 ca=str(self.secrets / "ca.crt")) as client:
            return client.command("account", id, "Open").code

    def test_the_first_node_with_an_empty_disk_waits_for_the_others(self):
        first, *others = self.all
        self.start(*others, first)
        self.spread(self.all)
        self.assertEqual([self.opens(others[0], name, "a") for name in ("admin", "metrics")], [wire.OK, wire.FORBIDDEN])
        for node in self.all:
            node.kill9()
        shutil.rmtree(first.data)
        first.start(wait=False)
        self.logs(first, f"{others[0].url}: ")
        self.start(*others)
        first.wait_ready()
        self.until(lambda: self.opens(first, "admin", "a") == wire.REFUSED)

    def test_a_new_token_is_added_a_revoked_one_is_not_and_another_ca_is_refused(self):
        node = self.all[0]
        self.start(*self.all)
        with node.local() as client:
            names = [token["name"] for token in client.query("troupe.access", "tokens", "List").payload["tokens"]]
        node.revoke(next(name for name in names if name.startswith("metrics-")))
        (self.secrets / "admin").write_text(new_token())
        node.restart()
        self.assertEqual(self.opens(node, "admin", "a"), wire.OK)
        self.assertEqual(self.opens(node, "metrics", "b"), wire.UNAUTHENTICATED)
        node.terminate()
        self.new_ca()
        self.ends(node, 1, "is not the CA of this node")


if __name__ == "__main__":
    unittest.main()
