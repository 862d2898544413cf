"""Bare Debian trees, made of layers that are kept in build/packages, and programs that run in them."""
import glob
import hashlib
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
KEPT = os.path.join(ROOT, "build", "packages")
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PATIENCE = 180
# Root in a tree has no business with the machine's clock, kernel or devices.
NOT_FOR_ROOT = "-sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog,-wake_alarm,-audit_control,-audit_read,-mac_admin"
# A build that only has to show that it works is not optimized, which saves most of its time.
UNOPTIMIZED = "-O0 -g0"
# A program in a tree reaches the registries with this machine's names and CAs. The CAs are not at Debian's path,
# because the package ca-certificates could not replace a mounted file.
CA_FILE = "/etc/machine-ca.crt"
ONLINE = ["/etc/hosts:/etc/hosts:ro", "/etc/resolv.conf:/etc/resolv.conf:ro",
          f"/etc/ssl/certs/ca-certificates.crt:{CA_FILE}:ro"]
TRUST = dict.fromkeys(("PIP_CERT", "NODE_EXTRA_CA_CERTS", "MAMBA_SSL_VERIFY"), CA_FILE)
used: set[str] = set()  # layers


def run(*words: str, cwd: str = ROOT, seconds: int = 3600) -> str:
    """What it prints; it has to end with 0."""
    done = subprocess.run(words, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds)
    assert done.returncode == 0, "%s: exit %d\n%s" % (words[-1], done.returncode, (done.stdout + done.stderr)[-4000:])
    return done.stdout


def until[T](what: str, look: Callable[[], T], seconds: int = PATIENCE) -> T:
    end = time.monotonic() + seconds
    while not (found := look()):
        assert time.monotonic() < end, "not within %d s: %s" % (seconds, what)
        time.sleep(.2)
    return found


def mirror(suite: str) -> str:
    """Returns where this machine's apt gets a suite of Debian."""
    found = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Codename: " + suite).split()
    assert found, f"apt knows no mirror of {suite}: is it in the sources, and has apt-get update run?"
    return found[0]


def micromamba() -> str:
    path = shutil.which("micromamba")
    assert path, "micromamba is not on the PATH; the bare trees get Python, Node.js and Java from conda-forge with it"
    return path


def proxies() -> dict[str, str]:
    found = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    of_apt = run("apt-config", "dump", "--format", "%v", "--no-empty", "Acquire::http::Proxy").strip()
    return {**found, "http_proxy": of_apt} if "://" in of_apt else found


def outside() -> dict[str, str]:
    """Returns the environment for entering a tree. Its PATH also finds the first programs inside the tree."""
    return {**os.environ, "PATH": PATH}


def forget_unused() -> None:
    for path in set(glob.glob(os.path.join(KEPT, "[0-9a-f]" * 12))) - used:
        shutil.rmtree(path)


@dataclass(frozen=True)
class Tree:
    layers: tuple[str, ...]  # the lowest last

    @staticmethod
    def bare() -> "Tree":
        """Debian 12 as its container image has it: with the security suite, which has clang-22, and with a dpkg that
        does not sync."""
        path = os.path.join(KEPT, "bookworm")
        if not os.path.exists(path):
            new = Path(path + ".new")
            shutil.rmtree(new, ignore_errors=True)
            os.makedirs(KEPT, exist_ok=True)
            run("env", *map("=".join, proxies().items()), "debootstrap", "--variant=minbase", "bookworm", str(new),
                mirror("bookworm"))
            with open(new / "etc/apt/sources.list", "a") as sources:
                sources.write(f"deb {mirror('bookworm-security')} bookworm-security main\n")
            (new / "etc/dpkg/dpkg.cfg.d/unsafe").write_text("force-unsafe-io\n")
            new.rename(path)
        return Tree((path,))

    def then(self, key: str, make: Callable[[str], None]) -> "Tree":
        """With a layer more, which `make` writes into upper/ of a folder, unless it is there from before."""
        name = hashlib.sha256((os.path.basename(self.layers[0]) + key).encode()).hexdigest()[:12]
        path, new = os.path.join(KEPT, name), os.path.join(KEPT, name + ".new")
        if not os.path.exists(path):
            shutil.rmtree(new, ignore_errors=True)
            os.makedirs(new + "/upper")
            make(new)
            os.rename(new + "/upper", path)
            shutil.rmtree(new)
        used.add(path)
        return Tree((path, *self.layers))

    def after(self, script: str, workdir: str = "/") -> "Tree":
        """With what a script of root does, in this machine's network."""
        def make(folder: str) -> None:
            names = ["/etc/%s:/etc/%s:ro" % (name, name) for name in ("hosts", "resolv.conf")]
            box = Box(self, folder, ["sh", "-c", script], network=None, binds=names, workdir=workdir,
                      env={**proxies(), "DEBIAN_FRONTEND": "noninteractive"})
            assert box.process.wait() == 0, "%s\n%s" % (script, box.said()[-4000:])
        return self.then(workdir + script, make)


class Box:
    """A command as process 1. network: the name of a namespace; "": a new one; None: this machine's."""

    def __init__(self, tree: Tree, folder: str, command: Sequence[str], network: str | None = "",
                 binds: Sequence[str] = (), user: str = "", workdir: str = "/", read_only: bool = False,
                 env: Mapping[str, str] | None = None, group: str = "", host: str = "bare") -> None:
        os.makedirs(folder, exist_ok=True)
        self.log = os.path.join(folder, "log")
        uid, _, gid = user.partition(":")
        rights = ["--reuid", uid, "--regid", gid, "--clear-groups", "--no-new-privs", "--bounding-set", "-all"]
        self.inside = ["setpriv", *(rights if user else ["--bounding-set", NOT_FOR_ROOT]), "env", "-i", "-C", workdir,
                       "PATH=" + PATH, *map("=".join, (env or {}).items())]
        line = [*(["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', group] if group else []),
                *(["ip", "netns", "exec", network] if network else []),
                "unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--kill-child",
                *(["--net"] if network == "" else []), "sh", "-c", 'hostname "$0" && exec sh "$@"', host,
                HERE + "/enter.sh", folder, ":".join(tree.layers), "ro" if read_only else "rw", *binds, "--",
                *self.inside, *command]
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=outside())

    def said(self) -> str:
        with open(self.log, errors="replace") as log:
            return log.read()

    @property
    def pid(self) -> int:
        """Of its process 1, once that is in the tree."""
        def look() -> int:
            assert self.process.poll() is None, "ended with %d\n%s" % (self.process.returncode, self.said()[-4000:])
            pids = children(self.process.pid)
            try:
                return pids[0] if pids and not os.path.exists("/proc/%d/root%s" % (pids[0], HERE)) else 0
            except OSError:
                return 0
        return until("process 1", look)

    def attempt(self, *words: str) -> "subprocess.CompletedProcess[str]":
        """Beside process 1, as its user."""
        enter = ["nsenter", "--target", str(self.pid), "--mount", "--pid", "--net", "--uts", "--ipc", "--root", "--wd"]
        return subprocess.run([*enter, *self.inside, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=5 * PATIENCE, env=outside())

    def sh(self, script: str) -> str:
        done = self.attempt("sh", "-ec", script)
        assert done.returncode == 0, "%s: exit %d\n%s" % (script, done.returncode, (done.stdout + done.stderr)[-4000:])
        return done.stdout.strip()

    def succeeds(self, script: str) -> bool:
        return self.attempt("sh", "-ec", script).returncode == 0

    def stop(self, number: int) -> int:
        os.kill(self.pid, number)
        return self.process.wait(PATIENCE)

    def close(self) -> None:
        """When process 1 has ended, so have all."""
        for pid in children(self.process.pid) if self.process.poll() is None else []:
            os.kill(pid, 9)
        self.process.wait(PATIENCE)


def children(pid: int) -> list[int]:
    found = subprocess.run(["pgrep", "--parent", str(pid)], capture_output=True, text=True)
    return [int(word) for word in found.stdout.split()]
