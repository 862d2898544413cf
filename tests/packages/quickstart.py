"""The first steps of the manual with the downloads, in bare trees with only Python, Node.js or a JDK."""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from tree import KEPT, PATIENCE, ROOT, Box, Tree, proxies, run, until

sys.path.append(os.path.join(ROOT, "packaging/site"))
import tabs  # noqa: E402

APT = "apt-get update && apt-get install -y --no-install-recommends "
CA_FILE = "/etc/ssl/certs/ca-certificates.crt"
ONLINE = ["%s:%s:ro" % (path, path) for path in ("/etc/hosts", "/etc/resolv.conf", CA_FILE)]
# The quickstart assumes that the clone is ~/troupe.
CLONE = ["%s/%s:/root/troupe/%s:ro" % (ROOT, path, path) for path in ("build/dist", ".git")]
ENV = {"HOME": "/root", "PIP_CERT": CA_FILE, "NODE_EXTRA_CA_CERTS": CA_FILE}


def quickstart_lines(language: str) -> list[str]:
    """The commands of docs/quickstart.md for one language, up to the first `troupe send`."""
    with open(os.path.join(ROOT, "docs/quickstart.md")) as file:
        before, send, _ = re.split(r"(?m)^\$ (troupe send .*)", tabs.for_language(file.read(), language), maxsplit=1)
    return [*"".join(re.findall(r"(?ms)^```sh\n(.*?)^```", before)).splitlines(), send]


class Terminal(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(dir=KEPT, prefix="run-")
        self.addCleanup(shutil.rmtree, self.folder)
        os.makedirs(self.folder + "/upper/root/app")

    def shell(self, tree: Tree, script: str, network: str | None = None) -> Box:
        """Each shell has the files and variables that the one before it left."""
        script = "[ ! -f ~/env ] || . ~/env\n%s\nexport -p > ~/env" % script
        box = Box(tree, self.folder, ["bash", "-ec", script], network, ONLINE + CLONE, workdir="/root/app",
                  env={**proxies(), **ENV})
        self.addCleanup(box.close)
        return box

    def type(self, tree: Tree, line: str, exit_code: int = 0) -> str:
        box = self.shell(tree, "{ %s\n} || exit" % line)
        self.assertEqual(box.process.wait(5 * PATIENCE), exit_code, "%s\n%s" % (line, box.said()[-4000:]))
        return box.said()

    def private_network(self) -> str:
        """The default ports are free in it."""
        name = "troupe-quickstart-%d" % os.getpid()
        run("ip", "netns", "add", name)
        self.addCleanup(run, "ip", "netns", "delete", name)
        run("ip", "-n", name, "link", "set", "lo", "up")
        return name


class Cases(Terminal):
    language: str  # as its tabs name it
    packages: str  # of Debian
    troupe: str  # the installed launcher
    install_from_git: str
    import_sdk: str

    def follow_quickstart(self, suite: str) -> None:
        tree = Tree.bare(suite).after(APT + self.packages)
        self.type(tree, "! command -v cc gcc make")
        *preparation, dev, send = lines = quickstart_lines(self.language)
        self.assertLessEqual(len(lines), 5)
        start = time.monotonic()
        for line in preparation:
            self.type(tree, line)
        box = self.shell(tree, dev + "\nwait $!", self.private_network())
        until("the console's address", lambda: "http://" in box.said() or box.process.poll() is not None)

        def beside(line: str) -> "subprocess.CompletedProcess[str]":
            return box.attempt("bash", "-c", ". /root/env && " + line)

        until("the worker has connected", lambda: "counter" in beside(self.troupe + " types").stdout)
        done = beside(send)
        self.assertIn('"ok":true', done.stdout, done.stderr + box.said())
        print("%.0f s ... " % (time.monotonic() - start), end="", flush=True)

    def test_the_quickstart_on_debian_12(self) -> None:
        self.follow_quickstart("bookworm")

    def test_the_quickstart_on_debian_13(self) -> None:
        self.follow_quickstart("trixie")

    def test_the_launcher_becomes_the_program(self) -> None:
        tree = Tree.bare().after(APT + self.packages)
        for line in quickstart_lines(self.language):
            if "troupe init" in line:
                break
            self.type(tree, line)
        self.assertIn("many", self.type(tree, self.troupe + "d --shards=many", exit_code=2))
        box = self.shell(tree, "exec %sd --data /root/data" % self.troupe, self.private_network())
        until("the node responds", lambda: box.succeeds("cd /root/app && %s types" % self.troupe))
        self.assertTrue(box.sh("readlink /proc/1/exe").endswith("native/bin/trouped"))
        self.assertFalse(box.succeeds("grep -q LD_ /proc/1/environ"))
        self.assertEqual(box.stop(signal.SIGTERM), 0)

    def test_from_git_without_a_compiler_the_sdk_is_installed_alone(self) -> None:
        tree = Tree.bare().after(APT + self.packages).after(APT + "git")
        self.type(tree, self.install_from_git % "/root/troupe")
        self.type(tree, self.import_sdk)
        self.assertRegex(self.type(tree, self.troupe + " status", exit_code=127),
                         "(?s)has only the SDK.*make is missing.*librocksdb-dev")

    def test_from_git_with_a_compiler_the_node_is_built(self) -> None:
        """On this machine, and without optimization, which would take minutes."""
        script = "%s && %sd --version && %s --version" % (self.install_from_git % ROOT, self.troupe, self.troupe)
        subprocess.run(["bash", "-c", script], cwd=self.folder, env={**os.environ, "CFLAGS": "-O0 -g0"}, check=True,
                       stdout=subprocess.DEVNULL)


class Python(Cases):
    language, packages, troupe = "Python", "python3-venv", ".venv/bin/troupe"
    install_from_git = 'python3 -m venv .venv && .venv/bin/pip install "git+file://%s#subdirectory=sdk/python"'
    import_sdk = ".venv/bin/python -c 'import troupe'"


class Node(Cases):
    language, packages, troupe = "TypeScript", "nodejs npm", "node_modules/.bin/troupe"
    install_from_git = "npm init -y && npm install git+file://%s"
    import_sdk = "node --input-type=module -e 'import \"troupe\"'"


class Java(Terminal):
    def test_the_manual_on_debian_12(self) -> None:
        tree = Tree.bare().after(APT + "default-jdk-headless maven")
        shutil.copy("/etc/ssl/certs/java/cacerts", self.folder + "/upper/root")
        self.type(tree, "! command -v cc && export MAVEN_OPTS=-Djavax.net.ssl.trustStore=/root/cacerts")
        *preparation, test, _, _ = quickstart_lines("Java")
        start = time.monotonic()
        for line in preparation:
            self.type(tree, line)
        # Without the archive's node, the test has to use the artifact's.
        self.assertIn("Tests run: 2, Failures: 0", self.type(tree, "rm ~/troupe-*/bin/trouped && " + test))
        print("%.0f s ... " % (time.monotonic() - start), end="", flush=True)
