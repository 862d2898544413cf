#!/usr/bin/env python3
"""The keys of a node, how it joins a safe cluster, and who is kept out of one.

    python3 tests/integration/safe_nodes.py
"""
import os
import shlex
import shutil
import socket
import ssl
import struct
import subprocess
import time
import unittest
from typing import Any

from node import troupe, trouped
from safe import new_token
from safe_cluster import AUTO, Company, Member, SafeCluster, wire

HELLO, REFUSAL = 1, 3


def words(kind: int, body: bytes) -> bytes:
    """Of sharding/transport/handshake.h."""
    body = wire.number(1, 1) + wire.number(2, 1) + body
    return b"TRPN" + struct.pack("<BBH", kind, 0, len(body)) + body


def hello(cluster: str, node: int, key: str) -> bytes:
    return words(HELLO, wire.number(4, 1) + wire.chunk(5, cluster.encode()) + wire.number(6, node) + wire.chunk(
        7, key.encode()) + wire.number(8, 1) + wire.number(9, 99) + wire.chunk(11, b"tcp://127.0.0.1:9"))


def greet(node: Member, said: bytes, pem: str | None) -> bytes:
    """What its port of nodes answers; pem: key and certificate, None for no TLS."""
    with socket.create_connection((node.host, node.peer), 10) as stream:
        if pem is None:
            stream.sendall(said)
            return stream.recv(4096)
        context = ssl.create_default_context(cafile=node.ca)
        context.load_cert_chain(pem)
        with context.wrap_socket(stream, server_hostname=node.host) as secured:
            secured.sendall(said)
            return secured.recv(4096)


def read(path: str) -> str:
    with open(path) as file:
        return file.read()


class Alone(SafeCluster):
    def test_it_makes_an_authority_and_keeps_it(self) -> None:
        node = self.member("n1", *AUTO, "--tls-name", "Troupe.Example.,192.0.2.7").start()
        said = node.ask("authority")
        digest = subprocess.check_output(["openssl", "x509", "-in", node.file("ca.pem"), "-noout", "-fingerprint",
                                          "-sha256"], text=True).split("=")[1]
        self.assertEqual(said["fingerprint"], "sha256:" + digest.strip().replace(":", "").lower())
        self.assertEqual(said["pem"], read(node.file("ca.pem")))
        self.assertIn(said["fingerprint"], node.screen)
        self.assertIn("troupe token add admin --preset admin", node.screen)
        self.assertEqual({name: os.stat(node.file(name)).st_mode & 0o077 != 0 for name in os.listdir(node.file(""))},
                         {"ca.pem": True, "authority.pem": False, "node.pem": False, "identity.pem": False})
        for purpose in ("sslserver", "sslclient"):
            subprocess.run(["openssl", "verify", "-x509_strict", "-purpose", purpose, "-CAfile", node.file("ca.pem"),
                            "-attime", str(int(time.time()) - 7200), node.file("node.pem")], check=True,
                           capture_output=True)
        shown = node.shows()
        self.assertEqual(said["expiresMs"], ssl.cert_time_to_seconds(shown["notAfter"]) * 1000)
        self.assertEqual(node.status()["tls"], {"fingerprint": said["fingerprint"], "expiresMs": said["expiresMs"],
                                                "expiring": "the certificate of this node", "renewalError": "",
                                                "lenient": False})
        self.assertIn(("DNS", "127.0.0.1"), shown["subjectAltName"])
        for host in ("localhost", "troupe.example", "192.0.2.7"):
            self.assertEqual(node.shows(host=host), shown)
        self.assertEqual(node.restart().shows(), shown)

        node.safety = [*AUTO, "--tls-name", "other.example"]
        self.assertNotEqual(node.restart().shows(host="other.example"), shown)
        self.assertRaises(ssl.SSLCertVerificationError, node.shows, host="troupe.example")
        self.assertEqual(node.ask("authority")["fingerprint"], said["fingerprint"])

    def test_an_open_node_becomes_safe_at_once_and_invites(self) -> None:
        node = self.member("n1").start()
        node.safety = list(AUTO)
        self.assertIn("sha256:", node.restart().screen)
        self.spread([node, self.invited("n2", node).start()])

    def test_a_certificate_that_has_ended_is_renewed_or_refused(self) -> None:
        node = self.member("n1", *AUTO).start()
        node.terminate()
        key = subprocess.check_output(["openssl", "pkey", "-in", node.file("node.pem")], text=True)
        request = subprocess.check_output(["openssl", "req", "-new", "-key", node.file("node.pem"), "-subj", "/CN=n1",
                                           "-addext", "subjectAltName=DNS:127.0.0.1,DNS:localhost,DNS:::1"], text=True)
        ended = subprocess.check_output(["openssl", "x509", "-req", "-copy_extensions", "copy", "-days", "0", "-CA",
                                         node.file("authority.pem")], input=request, text=True,
                                        stderr=subprocess.DEVNULL)
        for path in (node.file("node.pem"), self.folder + "/ended.pem"):
            with open(path, "w") as file:
                file.write(key + ended)
        self.assertTrue(node.start().shows())
        self.assertNotIn("attention", node.status())

        node.safety = ["--tls-cert", self.folder + "/ended.pem", "--tls-ca", node.file("ca.pem")]
        node.terminate()
        self.ends(node, 1, "expired on")

    def test_it_warns_before_a_certificate_ends_that_it_cannot_renew(self) -> None:
        node = self.member("n1", *AUTO).start()
        fresh = shutil.copy(node.file("node.pem"), self.folder + "/fresh.pem")
        node.safety += ["--tls-lifetime", "3600"]
        self.assertNotIn("attention", node.restart().status())
        node.safety = ["--tls-cert", shutil.copy(node.file("node.pem"), self.folder + "/own.pem")]
        self.assertIn("the certificate of this node expires at", node.restart().status()["attention"][0])
        self.logs(node, "the certificate of this node expires at")
        os.rename(fresh, self.folder + "/own.pem")
        self.until(lambda: "attention" not in node.status())

    def test_it_says_which_two_commands_make_it_safe(self) -> None:
        data = self.folder + "/it's mine"
        done = subprocess.run([trouped(), "--RPC=tcp://0.0.0.0:7470", "--data", data, "--tokens", "optional"],
                              capture_output=True, text=True)
        self.assertEqual(done.returncode, 2)
        self.assertIn("--insecure-listen-anywhere", done.stderr)
        first, second = (shlex.split(line) for line in done.stderr.splitlines() if line.startswith("  "))
        self.assertEqual(first, ["trouped", *AUTO, "--rpc", "tls+tcp://0.0.0.0:7470", "--data", data, "--tokens",
                                 "required"])
        self.assertEqual(second, ["troupe", "token", "add", "admin", "--preset", "admin", "--data", data])
        subprocess.run([trouped(), *first[1:], "--print-config"], check=True, capture_output=True)

    def test_secrets_are_neither_in_the_process_list_nor_in_a_core_file(self) -> None:
        token, password = new_token(), "open-sesame"
        invitation = token + "." + "ab" * 32
        starts: list[tuple[list[str], dict[str, str]]] = [
            (["--invite=" + invitation], {}), ([], {"TROUPE_INVITE": invitation}),
            (["--view", f"postgresql://me:{password}@127.0.0.1:9/db"], {}),
            ([f"--view=postgresql://127.0.0.1:9/db?password={password}"], {})]
        for k, (args, env) in enumerate(starts):
            node = self.member(f"n{k}", args=["--join", "tcp://127.0.0.1:9", *args], env=env)
            node.start(wait=False)
            self.logs(node, "joining the cluster")
            seen = read(f"/proc/{node.pid}/cmdline") + node.log()
            self.assertIn("127.0.0.1:9", seen)
            if os.geteuid() == 0:
                seen += read(f"/proc/{node.pid}/environ")
            else:
                self.assertRaises(PermissionError, read, f"/proc/{node.pid}/environ")
            self.assertNotIn(token[7:23], seen)
            self.assertNotIn(password, seen)
            self.assertRegex(read(f"/proc/{node.pid}/limits"), r"core file size +0 +0 ")


class Joining(SafeCluster):
    def numbers(self, node: Member) -> list[int]:
        return [member["node"] for member in self.until(lambda: node.ask("status"))["nodes"]]

    def test_an_invitation_is_good_once_and_for_its_time(self) -> None:
        first = self.member("n1", *AUTO).start()
        invitation, expired = first.invitation(), first.invitation(lasts_ms=1)
        token, fingerprint = invitation.split(".")
        self.ends(self.invited("elsewhere", first, invitation=token + "." + "0" * 64), 1, "does not match")
        self.ends(self.invited("guessed", first, invitation=new_token() + "." + fingerprint), 1,
                  "rejected the invitation")
        self.ends(self.invited("late", first, invitation=expired), 1, "expired")
        self.ends(self.invited("shop", first, invitation=first.token("shop", "write") + "." + fingerprint), 1,
                  "rejected the invitation")
        self.ends(self.member("uninvited", *AUTO, "--join", first.url), 1, "needs an invitation")
        self.assertEqual(self.numbers(first), [1])

        second = self.invited("n2", first, invitation=invitation).start()
        self.assertEqual(read(second.file("authority.pem")), read(first.file("authority.pem")))
        self.assertNotEqual(read(second.file("identity.pem")), read(first.file("identity.pem")))
        self.ends(self.invited("again", first, invitation=invitation), 1, "rejected the invitation")
        self.assertFalse(os.path.exists(self.nodes[-1].file("authority.pem")))
        with first.local() as client:
            joined = [e for e in client.events("cluster", "cluster").events if e.manifest == "NodeJoined"]
        self.assertEqual([event.by[:7] for event in joined], ["invite-"])
        first.revoke(joined[0].by)
        second.restart()
        self.spread([first, second])
        self.assertFalse(any(token[7:] in node.log() + node.screen for node in self.nodes))

    def test_a_newcomer_that_lost_the_answer_is_the_same_member(self) -> None:
        """And not whoever knows its invitation and what it joins with."""
        first = self.member("n1", *AUTO).start()
        second = self.invited("n2", first)
        second.safety[1] = "tls+tcp://127.0.0.1:9"
        second.start(wait=False)
        self.logs(second, "joining the cluster")
        second.kill9()
        second.safety[1] = first.url
        other = self.member("other", *second.safety)
        shutil.copytree(second.data, other.data, ignore=shutil.ignore_patterns("*.sock", "identity.pem"))
        os.mkdir(second.file("authority.pem.new"))  # It cannot keep what it is told.
        self.ends(second, 1, "authority.pem.new")
        self.assertEqual(self.numbers(first), [1, 2])
        self.ends(other, 1, "rejected the invitation")

        os.rmdir(second.file("authority.pem.new"))
        second.start()
        self.assertEqual([member["node"] for member in self.spread([first, second])["nodes"]], [1, 2])

    def test_a_newcomer_that_is_killed_before_its_first_table_finds_the_others(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as deaf:
            first = self.member("n1", *AUTO, "--advertise-cluster", "tcp://127.0.0.1:%d" % deaf.getsockname()[1])
            second = self.invited("n2", first.start()).start(wait=False)
            deaf.settimeout(30)
            deaf.accept()[0].close()
            second.kill9()
        first.safety = list(AUTO)
        first.restart()
        self.spread([first, second.start()])

    def test_one_invitation_for_several(self) -> None:
        first = self.member("n1", *AUTO).start()
        env = {"TROUPE_INVITE": " %s\r\n" % first.invitation(nodes=2).upper()}
        others = [self.member(name, "--join", first.url, env=env).start(wait=False) for name in ("n2", "n3")]
        self.spread([first, *others])
        self.ends(self.member("n4", "--join", first.url, env=env), 1, "rejected the invitation")

    def test_a_recovered_cluster_keeps_its_authority_and_invites(self) -> None:
        first, second = self.cluster(2)
        token, fingerprint = first.token("shop", "write"), first.ask("authority")["fingerprint"]
        first.kill9()
        second.kill9()
        subprocess.run([troupe(), "cluster", "recover", second.data], check=True, capture_output=True)
        self.assertEqual(second.start().ask("authority")["fingerprint"], fingerprint)
        third = self.invited("n3", second).start()
        self.spread([second, third])
        with third.client(token) as client:
            self.until(lambda: client.command("account", "a", "Open", {}, command_id="once").code == wire.OK)

    def test_a_certificate_of_the_company_is_not_enough(self) -> None:
        company = Company(self.folder)
        first = self.member("n1", *company.options("n1")).start()
        self.ends(self.member("n2", *company.options("n2"), "--join", first.url), 1, "troupe cluster invite")
        invitation = first.invitation()
        self.ends(self.invited("n3", first, invitation=invitation), 1, "bring their own certificates")
        strangers = Company(self.folder, "strangers")
        for k, (options, said) in enumerate(((strangers.options("a"), "does not match"),
                                             (company.options("b")[:4], "does not match"),
                                             (strangers.options("c")[:5] + [company.ca], "would reject this"))):
            self.ends(self.invited(f"other{k}", first, *options, invitation=invitation), 1, said)
        self.spread([first, self.invited("n4", first, *company.options("n4"), invitation=invitation).start()])

    def test_a_view_node_gets_a_certificate_that_opens_no_port_of_nodes(self) -> None:
        first = self.member("n1", *AUTO, "--tls-lifetime", "3").start()
        role = [*AUTO, "--roles", "view", "--feed", first.url]
        self.ends(self.member("reader", *role, env=first.environment(first.token("reader", "read"))), 1, "gate")
        token = first.token("views", "view-node")
        view = self.member("view", *role, env=first.environment(token)).start()
        serial = view.shows(first.ca)["serialNumber"]
        self.assertEqual(view.status()["tls"]["fingerprint"], first.ask("authority")["fingerprint"])
        self.assertEqual(view.ask("authority")["pem"], first.ask("authority")["pem"])
        self.assertFalse(os.path.exists(view.file("authority.pem")))

        key = Company(self.folder).key
        public = subprocess.check_output(["openssl", "pkey", "-pubout", "-in", key], text=True)
        with first.client(token) as client:
            for names in ([], ["*.example"], ["a b"], [1], [f"h{i}" for i in range(65)]):
                self.assertRaises(wire.CallFailed, client.cluster, "certify", {"key": public, "names": names})
            chain = client.cluster("certify", {"key": public, "names": ["127.0.0.1"]})["chain"]
        with open(key, "a") as file:
            file.write(chain)
        self.assertRaises(OSError, greet, first, hello("0" * 32, 2, "key"), key)
        self.until(lambda: view.shows(first.ca)["serialNumber"] != serial)


class KeptOut(SafeCluster):
    def state(self, node: Member) -> Any:
        with node.local() as client:
            return self.until(lambda: client.query("cluster", "cluster", "State").payload)

    def test_a_removed_node_with_all_that_was_on_its_disk(self) -> None:
        one, two, gone = self.cluster(3)
        state = self.state(one)
        member = {m["name"]: m for m in state["members"]}
        gone.terminate()
        thief = self.member("thief", *gone.safety)
        shutil.copytree(gone.data, thief.data, ignore=shutil.ignore_patterns("*.sock"))
        gone.start()
        with one.local() as client:
            drain = {"node": member["n3"]["node"]}
            self.until(lambda: client.command("cluster", "cluster", "Drain", drain).code == wire.OK)
        self.assertEqual(gone.wait(), 0)
        self.assertFalse(os.path.exists(gone.file("authority.pem")))

        # As itself, and anew by its invitation: with its identity, and with another.
        self.until(lambda: all(self.state(node)["members"][drain["node"] - 1]["state"] == "NODE_LEFT"
                               for node in (one, two)))
        shutil.copy(thief.file("node.pem"), self.folder + "/stolen.pem")
        self.ends(thief, 0, "has left")
        shutil.copy(self.folder + "/stolen.pem", thief.file("node.pem"))
        for key, said in ((member["n3"]["key"], "has left the cluster"), ("f" * 32, "rejected the invitation")):
            again = self.member("again-" + key, *gone.safety)
            shutil.copytree(thief.file(""), again.file(""))
            with open(again.data + "/joining", "w") as file:
                file.write(key)
            self.ends(again, 1, said)

        # As another member, whose key it knows: without an identity, and with its own.
        two.terminate()
        as_two = hello(state["cluster"], member["n2"]["node"], member["n2"]["key"])
        self.assertIn(b"the peer has not proven an identity", greet(one, as_two, thief.file("node.pem")))
        self.assertIn(b"speaks only TLS", greet(one, as_two, None))
        impostor = self.member("impostor", *AUTO)
        shutil.copytree(two.data, impostor.data, ignore=shutil.ignore_patterns("*.sock"))
        shutil.copy(thief.file("identity.pem"), impostor.file("identity.pem"))
        impostor.start(wait=False)
        self.logs(impostor, "has another identity (TLS key) than the member with that id")
        self.assertNotIn("is connected", impostor.log())
        impostor.kill9()

        # At the address of that member, it tells the first one that it has left.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(thief.file("node.pem"))
        with socket.create_server((two.host, two.peer)) as server:
            server.settimeout(30)
            with context.wrap_socket(server.accept()[0], server_side=True) as stream:
                stream.recv(4096)
                stream.sendall(words(REFUSAL, wire.chunk(12, b"node 1 has left the cluster")))
                self.logs(one, "where an unverified node responds")
        self.spread([one, two.start()])
        self.assertTrue(os.path.exists(one.file("authority.pem")))

    def test_nobody_strands_a_new_node_or_learns_what_it_joins_with(self) -> None:
        first = self.member("n1", *AUTO).start()
        self.assertIn(b"speaks only TLS", greet(first, hello("0" * 32, 2, "key"), None))
        self.assertIn(b"this is cluster", greet(first, hello("0" * 32, 2, "key"), first.file("node.pem")))
        self.assertTrue(first.status()["serving"])

        second = self.invited("n2", first)
        second.safety[1] = "tls+tcp://127.0.0.1:9"
        second.start(wait=False)
        self.logs(second, "joining the cluster")
        with second.local() as client:
            said = client.send_batch([wire._call(wire.CLUSTER, name="presence", json=False)])[0]
        self.assertEqual(said.code, wire.OK)
        self.assertNotIn(read(second.data + "/joining").encode(), said.payload)


if __name__ == "__main__":
    unittest.main()
