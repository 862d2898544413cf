"""The image and the compose file, played in namespaces: no engine, no limits."""
import functools
import json
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from collections.abc import Sequence

import yaml

from image import FILE, Image, build
from tree import KEPT, PATIENCE, Box, children, run, until

COMPOSE = os.path.join(os.path.dirname(FILE), "compose.yaml")
# It needs a majority, and no application.
WRITE = "troupe token add %s --role admin --timeout 60"


class Played(unittest.TestCase):
    """A bridge in a namespace of its own. Each start of a container has a new address there."""

    def make_image(self) -> Image:
        return build()

    def setUp(self) -> None:
        self.image = self.make_image()
        self.folder = tempfile.mkdtemp(dir=KEPT, prefix="run-")
        self.addCleanup(shutil.rmtree, self.folder)
        self.starts = 0
        self.addresses: dict[str, str] = {}
        self.names_come_at_once = True
        self.publish()
        self.hub = self.namespace("hub")
        self.ip(self.hub, "link add bridge0 type bridge", "address add 192.0.2.1/24 dev bridge0", "link set bridge0 up")

    def namespace(self, name: str) -> str:
        name = "troupe-packages-%d-%s" % (os.getpid(), name)
        run("ip", "netns", "add", name)
        self.addCleanup(run, "ip", "netns", "delete", name)
        self.ip(name, "link set lo up")
        return name

    def ip(self, namespace: str, *commands: str) -> None:
        for command in commands:
            run("ip", "-n", namespace, *command.split())

    def volume(self, name: str, target: str) -> str:
        """As Docker makes one: with the owner and the mode of that folder in the image."""
        path = os.path.join(self.folder, name)
        if not os.path.exists(path):
            run("cp", "-a", self.image.tree.layers[0] + target, path)
        return "%s:%s:rw" % (path, target)

    def start(self, host: str, command: Sequence[str], binds: Sequence[str], connected: bool = True) -> Box:
        self.starts += 1
        network = self.namespace(str(self.starts))
        if connected:
            self.addresses[host] = "192.0.2.%d" % (self.starts + 1)
            self.ip(self.hub, "link add v%d type veth peer eth0 netns %s" % (self.starts, network),
                    "link set v%d master bridge0 up" % self.starts)
            self.ip(network, "address add %s/24 dev eth0" % self.addresses[host], "link set eth0 up")
        if self.names_come_at_once:
            self.publish()
        return self.box(command, network, [*binds, self.folder + "/hosts:/etc/hosts:ro"], host.split(".")[0])

    def publish(self) -> None:
        """What stands for the DNS."""
        with open(self.folder + "/hosts", "w") as hosts:
            hosts.write("127.0.0.1 localhost\n" + "".join("%s %s\n" % (a, n) for n, a in self.addresses.items()))

    def box(self, command: Sequence[str], network: str, binds: Sequence[str], host: str) -> Box:
        box = Box(self.image.tree, tempfile.mkdtemp(dir=self.folder), command, network,
                  [*binds, "/dev/null:/etc/resolv.conf:ro"], self.image.user, self.image.workdir, True, self.image.env,
                  host=host)
        self.addCleanup(box.close)
        return box

    def is_healthy(self, box: Box) -> bool:
        return box.attempt(*self.image.words["HEALTHCHECK"]).returncode == 0

    def get(self, host: str, port: int, path: str, *words: str, name: str = "127.0.0.1", scheme: str = "https") -> str:
        """The status; 000: there is none. The request is for `name`, as through a published port or a service."""
        return subprocess.run(["ip", "netns", "exec", self.hub, "curl", "--silent", "--noproxy", "*", "--max-time", "5",
                               "--output", "/dev/null", "--write-out", "%{http_code}", "--connect-to",
                               "::%s:%d" % (self.addresses[host], port), *words, f"{scheme}://{name}{path}"],
                              capture_output=True, text=True).stdout

    def has_three(self, box: Box) -> None:
        """And every shard is on each of them."""
        def look() -> bool:
            status = json.loads(box.attempt("troupe", "cluster", "status", "--json").stdout or "{}")
            return (sorted(node["state"] for node in status.get("nodes", [])) == ["up"] * 3
                    and all([one["voter"] for one in group["replicas"]] == [True] * 3 for group in status["groups"]))
        until("a cluster of three", look)


class Containers(Played):
    def node(self, *words: str) -> Box:
        command = [*self.image.words["ENTRYPOINT"], *(words or self.image.words["CMD"])]
        return self.start("node", command, [self.volume("data", "/data")])

    def test_the_image_is_safe_confined_and_keeps_its_data(self) -> None:
        box = self.node()
        until("healthy", lambda: self.is_healthy(box))
        self.assertEqual(box.sh("awk '/^Uid|^CapEff/ { print $2 }' /proc/1/status").split(), ["7470", "0" * 16])
        self.assertIn("Read-only", box.attempt("touch", "/tmp/file").stderr)
        self.assertFalse(box.succeeds("command -v gcc"))
        self.assertNotIn("account", box.sh("troupe types"))
        token = box.sh(WRITE % "first")
        self.assertEqual(self.get("node", 7480, "/v1/status", "--cacert", self.folder + "/data/tls/ca.pem"), "401")
        self.assertEqual(box.stop(signal.SIGTERM), 0)
        box = self.node()
        until("healthy", lambda: self.is_healthy(box))
        self.assertEqual(self.get("node", 7480, "/v1/status", "--cacert", self.folder + "/data/tls/ca.pem",
                                  "--header", "Authorization: Bearer " + token), "200")
        self.assertEqual(box.stop(signal.SIGINT), 0)

    def test_process_1_leaves_no_zombie_and_ends_as_the_node_does(self) -> None:
        box = self.node()
        until("healthy", lambda: self.is_healthy(box))
        node, = children(box.pid)
        orphan = box.sh("sleep 600 > /dev/null 2>&1 & echo $!")
        self.assertEqual(len(children(box.pid)), 2)
        box.sh("kill " + orphan)
        until("the orphan is gone", lambda: children(box.pid) == [node])
        os.kill(node, signal.SIGABRT)
        self.assertEqual(box.process.wait(PATIENCE), 128 + signal.SIGABRT)
        self.assertEqual(self.node("--shards=many").process.wait(PATIENCE), 2)

    def test_the_examples_need_nothing_but_the_volume(self) -> None:
        box = self.node("--examples=yes", "--roles=write,view")
        until("healthy", lambda: self.is_healthy(box))
        done = json.loads(box.sh("troupe send account/alice Open"))
        self.assertIn('"accounts":1', box.sh("troupe view bank_totals totals --position %(shard)d:%(offset)d" % done))

    def compose_up(self) -> dict[str, Box]:
        with open(COMPOSE) as file:
            services = yaml.safe_load(file)["services"]
        boxes = {}
        for name, service in reversed(services.items()):  # depends_on promises little more
            self.assertTrue(service["read_only"])
            start = functools.partial(self.start, name, service["entrypoint"] + service["command"],
                                      [self.volume(*volume.split(":")) for volume in service["volumes"]],
                                      service.get("network_mode") != "none")
            boxes[name] = start()
            if service["restart"] == "on-failure":
                once, again = boxes.pop(name), start
        while once.process.wait(PATIENCE) != 0:
            self.assertLess(self.starts, 100, once.said())
            once = again()
        for name, box in boxes.items():
            until(name + " is healthy", lambda: self.is_healthy(box))
        return boxes

    def test_compose_makes_a_safe_cluster_and_brings_it_back(self) -> None:
        boxes = self.compose_up()
        self.has_three(boxes["n3"])
        token, authority = boxes["n2"].sh(WRITE % "admin"), boxes["n1"].sh("troupe cluster authority")
        self.assertEqual([box.stop(signal.SIGTERM) for box in boxes.values()], [0, 0, 0])

        boxes = self.compose_up()
        self.has_three(boxes["n1"])
        boxes["n1"].stop(signal.SIGKILL)
        # A caller beside the engine reaches ports, and knows no names.
        caller = self.box(["sleep", "infinity"], self.hub, [], "caller")
        urls = ",".join("tls+tcp://%s:7470" % self.addresses[name] for name in ("n1", "n2", "n3"))
        done = caller.attempt("env", "TROUPE_URL=" + urls, "TROUPE_TOKEN=" + token, "TROUPE_CA=" + authority,
                              *(WRITE % "second").split())
        self.assertEqual(done.returncode, 0, done.stderr)
        boxes["n2"].sh("troupe backup /data/backup --timeout 60 && troupe backup verify /data/backup")
        self.assertEqual(self.get("n2", 7480, "/v1/status", "--cacert", self.folder + "/n1/tls/ca.pem"), "401")


class Schemas(unittest.TestCase):
    """By Docker's own tool, if that is on the PATH. It needs no engine."""

    def test_compose(self) -> None:
        for tool in (["docker-compose"], ["docker", "compose"]):
            if shutil.which(tool[0]) and subprocess.run([*tool, "version"], capture_output=True).returncode == 0:
                services = run(*tool, "--file", COMPOSE, "config", "--services").split()
                return self.assertEqual(sorted(services), ["invite", "n1", "n2", "n3"])
        self.skipTest("there is no docker compose")
