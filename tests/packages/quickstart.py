"""The first steps of the manual with the downloads, in bare trees with only Python, Node.js or a JDK and Maven."""
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from tree import KEPT, ONLINE, PATH, PATIENCE, ROOT, TRUST, UNOPTIMIZED, Box, Tree, micromamba, proxies, run, until

sys.path.append(os.path.join(ROOT, "packaging/site"))
import tabs  # noqa: E402

APT = "apt-get update && apt-get install -y --no-install-recommends "
# The manual assumes that the clone is ~/troupe.
DOWNLOADS = ROOT + "/build/dist:/root/troupe/build/dist:ro"
# The JVM says "will be blocked" of native access, and Maven "will be removed" or "no longer support".
DEPRECATION = re.compile(r"^.*(deprecat|will be (blocked|removed)|no longer support).*", re.I | re.M)
# Without these, a worker keeps quiet about deprecated features that a library uses.
ALL_WARNINGS = "PYTHONWARNINGS=default::DeprecationWarning NODE_OPTIONS=--pending-deprecation "


def conda_prefix(package: str) -> str:
    """Returns a directory with a package of conda-forge, which is kept for later runs."""
    prefix = Path(KEPT, package.replace("=", "-"))
    if not (prefix / "complete").exists():
        shutil.rmtree(prefix, ignore_errors=True)
        run(micromamba(), "create", "-y", "-p", str(prefix), "--override-channels", "-c", "conda-forge", package)
        (prefix / "complete").touch()
    return str(prefix)


def quickstart_lines(language: str) -> list[str]:
    """The commands of docs/quickstart.md for one language, up to the first `troupe send`."""
    with open(os.path.join(ROOT, "docs/quickstart.md")) as file:
        before, send, _ = re.split(r"(?m)^\$ (troupe send .*)", tabs.for_language(file.read(), language), maxsplit=1)
    return [*"".join(re.findall(r"(?ms)^```sh\n(.*?)^```", before)).splitlines(), send]


class Terminal(unittest.TestCase):
    language: str  # as its tabs name it
    runtime: str  # a package of conda-forge
    preparation_lines_max = 3

    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(dir=KEPT, prefix="run-")
        self.addCleanup(shutil.rmtree, self.folder)
        os.makedirs(self.folder + "/upper/root/app")
        self.tree = Tree.bare()
        self.prefixes = [conda_prefix(self.runtime)]  # The tree has each at the same path, and its bin/ on the PATH.

    def shell(self, script: str, network: str | None = None) -> Box:
        """Each shell has the files and variables that the one before it left."""
        script = "[ ! -f ~/env ] || . ~/env\n%s\nexport -p > ~/env" % script
        binds = [*ONLINE, DOWNLOADS, *(f"{prefix}:{prefix}:ro" for prefix in self.prefixes)]
        path = "".join(prefix + "/bin:" for prefix in self.prefixes) + PATH
        box = Box(self.tree, self.folder, ["bash", "-ec", script], network, binds, workdir="/root/app",
                  env={**proxies(), **TRUST, "HOME": "/root", "PATH": path})
        self.addCleanup(box.close)
        return box

    def assert_nothing_deprecated(self, line: str, output: str) -> None:
        self.assertEqual([found[0] for found in DEPRECATION.finditer(output)], [], line)

    def type(self, line: str, exit_code: int = 0, network: str | None = None) -> str:
        box = self.shell("{ %s\n} || exit" % line, network)
        self.assertEqual(box.process.wait(5 * PATIENCE), exit_code, "%s\n%s" % (line, box.said()[-4000:]))
        self.assert_nothing_deprecated(line, box.said())
        return box.said()

    def install(self) -> None:
        """Types the quickstart's lines before `troupe init`."""
        for line in quickstart_lines(self.language):
            if "troupe init" in line:
                break
            self.type(line)

    def private_network(self) -> str:
        """The default ports are free in it."""
        name = "troupe-quickstart-%d" % os.getpid()
        run("ip", "netns", "add", name)
        self.addCleanup(run, "ip", "netns", "delete", name)
        run("ip", "-n", name, "link", "set", "lo", "up")
        return name

    def test_the_quickstart(self) -> None:
        self.type("! command -v cc gcc make")
        *preparation, dev, send = quickstart_lines(self.language)
        self.assertLessEqual(len(preparation), self.preparation_lines_max)
        start = time.monotonic()
        for line in preparation:
            self.type(line)
        box = self.shell(ALL_WARNINGS + dev + "\nwait $!", self.private_network())
        until("the console's address", lambda: "http://" in box.said() or box.process.poll() is not None)

        def beside(line: str) -> subprocess.CompletedProcess[str]:
            return box.attempt("bash", "-c", ". /root/env && " + line)

        try:
            until("the worker has connected", lambda: "counter" in beside("troupe types").stdout)
        except AssertionError as error:
            error.add_note(box.said())
            raise
        done = beside(send)
        self.assertIn('"ok":true', done.stdout, done.stderr + box.said())
        self.assert_nothing_deprecated(dev, done.stderr + box.said())
        print("%.0f s ... " % (time.monotonic() - start), end="", flush=True)


class WithLauncher(Terminal):
    troupe: str  # the installed launcher
    install_from_git: str
    import_sdk: str

    def test_the_launcher_becomes_the_program(self) -> None:
        self.install()
        self.assertIn("many", self.type(self.troupe + "d --shards=many", exit_code=2))
        box = self.shell("exec %sd --data /root/data" % self.troupe, self.private_network())
        until("the node responds", lambda: box.succeeds("cd /root/app && %s types" % self.troupe))
        self.assertTrue(box.sh("readlink /proc/1/exe").endswith("native/bin/trouped"))
        self.assertFalse(box.succeeds("grep -q LD_ /proc/1/environ"))
        self.assertEqual(box.stop(signal.SIGTERM), 0)

    def test_from_git_without_a_compiler_the_sdk_is_installed_alone(self) -> None:
        self.tree = self.tree.after(APT + "git")
        run("git", "clone", "--no-checkout", ROOT, self.folder + "/upper/root/troupe")
        self.type(self.install_from_git % "/root/troupe")
        self.type(self.import_sdk)
        self.assertRegex(self.type(self.troupe + " status", exit_code=127), "(?s)SDK.*make is missing.*GCC 16")


class Python(WithLauncher):
    language, runtime, troupe = "Python", "python=3.15", ".venv/bin/troupe"
    install_from_git = 'python3 -m venv .venv && .venv/bin/pip install "git+file://%s#subdirectory=sdk/python"'
    import_sdk = ".venv/bin/python -c 'import troupe'"

    def test_the_readme_shows_a_cluster_an_nng_call_and_a_load_test(self) -> None:
        section = Path(ROOT, "README.md").read_text().partition("\n## A cluster, an nng call and a load test\n")[2]
        packages, script, stop = re.findall(r"(?s)`apt install (.*?)`.*?```bash\n(.*?)```\n\n`(.*?)`", section)[0]
        self.tree = self.tree.after(APT + packages)
        self.install()
        start = time.monotonic()
        output = self.type("bash -e -o pipefail -c " + shlex.quote(f"{script}{stop}; wait $!"),
                           network=self.private_network())
        self.assertRegex(output, r"(?ms)^ready .*^  seq: 1$.*^  seq: 2$.*^Deposit +[1-9]")
        print("%.0f s ... " % (time.monotonic() - start), end="", flush=True)

    def test_from_git_with_a_compiler_the_node_is_built(self) -> None:
        """On this machine. npm runs the same script, so it does not compile the node again."""
        script = "%s && %sd --version && %s --version" % (self.install_from_git % ROOT, self.troupe, self.troupe)
        run("env", "CFLAGS=" + UNOPTIMIZED, "bash", "-c", script, cwd=self.folder)


class Node(WithLauncher):
    language, runtime, troupe = "TypeScript", "nodejs=26", "node_modules/.bin/troupe"
    install_from_git = "npm init -y && npm install git+file://%s"
    import_sdk = "node --input-type=module -e 'import \"troupe\"'"


class Java(Terminal):
    language, runtime = "Java", "openjdk=25"
    preparation_lines_max = 4

    def setUp(self) -> None:
        """The tree gets this machine's Maven, since conda-forge lacks 3.10, and the CAs that this machine's trusts."""
        super().setUp()
        about = run("mvn", "--batch-mode", "--version")
        (maven,), (jdk,) = (re.findall(label + r": (/.*)", about) for label in ("Maven home", "runtime"))
        self.prefixes.append(maven)
        shutil.copy(jdk + "/lib/security/cacerts", self.folder + "/upper/root")
        self.type("export MAVEN_OPTS=-Djavax.net.ssl.trustStore=/root/cacerts")

    def type(self, line: str, exit_code: int = 0, network: str | None = None) -> str:
        if line != "mvn test":
            return super().type(line, exit_code, network)
        # Without the archive's node, the tests have to use the artifact's.
        output = super().type(f"node=$(command -v trouped) && mv $node ~/hidden && {line} && mv ~/hidden $node")
        self.assertIn("Tests run: 2, Failures: 0", output)
        # `troupe dev` will run in a network of its own, where it cannot download the plugin that it calls.
        goal, = re.findall(r"\S+:build-classpath", Path(ROOT, "cmd/troupe/dev/jvm.sh").read_text())
        super().type("mvn --batch-mode " + goal)
        return output
