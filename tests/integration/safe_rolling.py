#!/usr/bin/env python3
"""Under load: an open cluster becomes a safe one node by node, and certificates are renewed.

    python3 tests/integration/safe_rolling.py      TROUPED_BEFORE: the program of the open cluster, if another
"""
import os
import shutil
import unittest

from safe_cluster import AUTO, LENIENT, Company, Member, SafeCluster, wire


class FromOpenToSafe(SafeCluster):
    def open_cluster(self) -> list[Member]:
        for k in (1, 2, 3):
            node = self.member(f"n{k}", args=["--join", self.nodes[0].url] if self.nodes else [])
            node.program = os.environ.get("TROUPED_BEFORE") or node.program
            node.start()
        self.spread(self.nodes)
        return self.nodes

    def restart(self, safety: dict[Member, list[str]]) -> None:
        for node, options in safety.items():
            self.assertEqual(node.terminate(), 0)
            node.safety, node.program = options, Member(self.folder, "", []).program
        for node in safety:
            node.start(wait=False)
        for node in safety:
            node.wait_ready()
        self.spread(self.nodes)

    def roll(self, options: dict[Member, list[str]], first: list[list[Member]], ca: str) -> None:
        """first: who is restarted in the first round, and with whom."""
        nodes = self.nodes
        plain = self.load(nodes, "plain")
        for together in first:
            self.restart({node: options[node] + [LENIENT] for node in together})
            self.goes_on(plain)
        self.until(lambda: all(node.ask("authority") for node in nodes) and all(
            "identity" in member and member["rpc"].startswith("tcp:") for member in self.spread(nodes)["nodes"]))
        self.assertEqual(len({node.ask("authority")["fingerprint"] for node in nodes}), 1)

        safe = self.load(nodes, "safe", nodes[1].token("shop", "write"), ca)
        plain.stop()
        for node in nodes:
            self.restart({node: options[node]})
            self.goes_on(safe)
        self.assert_kept(plain, nodes[0])
        self.assert_kept(safe, nodes[2])
        self.until(lambda: {m["rpc"] for m in self.spread(nodes)["nodes"]} == {node.url for node in nodes})
        for node in nodes:
            with wire.TroupeClient(node.host, node.port, ca=ca) as nobody:
                self.assertEqual(nobody.query("account", "safe-0", "Balance").code, 13)

    def test_with_one_authority_though_two_begin_together(self) -> None:
        one, two, three = self.open_cluster()
        self.roll({node: list(AUTO) for node in self.nodes}, [[three, two], [one]], one.file("ca.pem"))
        self.assertEqual(sum(node.log().count("created the CA") for node in self.nodes), 1)

    def test_with_certificates_of_a_company(self) -> None:
        company = Company(self.folder)
        nodes = self.open_cluster()
        self.roll({node: company.options(node.name) for node in nodes}, [[node] for node in nodes], company.ca)


class Renewal(SafeCluster):
    def test_nodes_renew_their_own_and_take_another_authority(self) -> None:
        nodes = self.cluster(3, "--tls-lifetime", "4")
        other = self.member("other", *AUTO).start()
        other.terminate()
        both = os.path.join(self.folder, "both.pem")
        with open(both, "w") as out, open(nodes[0].file("ca.pem")) as old, open(other.file("ca.pem")) as new:
            out.write(old.read() + new.read())
        load = self.load(nodes, "a", nodes[0].token("shop", "write"), both, anew=True)
        first = {node: node.shows()["serialNumber"] for node in nodes}
        self.until(lambda: all(node.shows()["serialNumber"] != first[node] for node in nodes))
        self.goes_on(load)

        for node in nodes:
            shutil.copy(other.file("authority.pem"), node.file("authority.pem"))
        fingerprint = other.screen.split("authority")[1].split()[0]
        self.until(lambda: {member["authority"] for member in self.spread(nodes)["nodes"]} == {fingerprint})
        nodes[1].restart()
        self.spread(nodes)
        self.goes_on(load)
        self.assert_kept(load, nodes[1])
        for node in nodes:
            self.assertTrue(node.shows(other.file("ca.pem")))

    def test_files_are_taken_however_they_are_replaced(self) -> None:
        company = Company(self.folder)

        def mount(name: str) -> None:
            """As Kubernetes does: the files are behind a link, which is swapped."""
            os.mkdir(f"{self.folder}/{name}")
            for path, target in zip(company.sign(name), ("tls.crt", "tls.key")):
                os.rename(path, f"{self.folder}/{name}/{target}")
            os.symlink(name, f"{self.folder}/next")
            os.rename(f"{self.folder}/next", f"{self.folder}/mounted")

        def name_of(node: Member) -> str:
            return str(node.shows(company.ca)["subject"][0][0][1])

        mount("mounted1")
        one = self.member("n1", *company.options("n1")).start()
        two = self.invited("n2", one, *company.options("n2")).start()
        three = self.invited("n3", one, "--tls-cert", f"{self.folder}/mounted/tls.crt", "--tls-key",
                             f"{self.folder}/mounted/tls.key", "--tls-ca", company.ca).start()
        self.spread(self.nodes)
        self.assertFalse(os.path.exists(two.file("authority.pem")))
        load = self.load(self.nodes, "a", one.token("shop", "write"), company.ca, anew=True)

        pem, key = company.sign("second")
        shutil.copy(pem, f"{self.folder}/n1.pem")
        for path, own in zip(Company(self.folder, "strangers").sign("foreign"), ("n2.pem", "n2.key")):
            os.rename(path, f"{self.folder}/{own}")
        mount("mounted2")
        self.logs(one, "the current certificate stays in use")
        self.logs(two, "other nodes would reject the new certificate")
        self.assertEqual([name_of(one), name_of(two)], ["n1", "n2"])
        shutil.copy(key, f"{self.folder}/n1.key")
        self.until(lambda: [name_of(one), name_of(three)] == ["second", "mounted2"])
        self.assertEqual(two.log().count("the current certificate stays in use"), 1)

        for path, own in zip(company.sign("third"), ("n2.pem", "n2.key")):
            os.rename(path, f"{self.folder}/{own}")
        self.until(lambda: name_of(two) == "third")
        two.restart()
        self.spread(self.nodes)
        self.goes_on(load)
        self.assert_kept(load, two)


if __name__ == "__main__":
    unittest.main()
