"""Runs one test program with a time limit, keeps its output in a log, and kills whatever it leaves behind."""

import contextlib
import itertools
import os
import re
import signal
import subprocess
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LOGS = os.path.join(ROOT, "build", "test-logs")
PF_KTHREAD = 0x00200000  # among the flags in /proc/PID/stat
TAIL_LINES = 40
REPORT_LINES = 30  # holds both stacks of a race
REPORT = re.compile(r"(WARNING|ERROR): \w+Sanitizer|: runtime error: ")

_numbers = itertools.count()
_running: dict[int, str] = {}  # process id -> marker
_starting = threading.Lock()


class Run:
    """One finished program: its exit code (None: timed out), where its output is, and how long it took."""

    def __init__(self, code, log, seconds=0.0):
        self.code = code
        self.log = log
        self.seconds = seconds

    def text(self):
        with open(self.log, errors="replace") as f:
            return f.read()

    def tail(self):
        """The end of it, and before that the first thing a sanitizer reported."""
        lines = self.text().splitlines()
        end = max(len(lines) - TAIL_LINES, 0)
        first = next((at for at, line in enumerate(lines[:end]) if REPORT.search(line)), end)
        shown = lines[first:min(first + REPORT_LINES, end)] + lines[end:]
        cut = ["    ... all of it in " + os.path.relpath(self.log, ROOT)] if end > 0 else []
        return "\n".join(cut + ["    " + line for line in shown])


def _inspect(pid: str) -> tuple[list[bytes], bytes]:
    """Returns the fields of /proc/PID/stat from the state on, and the environment.

    A process has no environment while it execs or exits, so this waits for the end of that, but at most a second.
    """
    for _ in range(1000):
        environment, is_forbidden = b"", False
        try:
            with open("/proc/%s/environ" % pid, "rb") as f:
                environment = f.read()
        except OSError as error:
            is_forbidden = isinstance(error, PermissionError)
        with open("/proc/%s/stat" % pid, "rb") as stat:
            fields = stat.read().rpartition(b")")[2].split()
        # env_start and env_end, which are also equal for a moment of an exec
        has_none = fields[47] == fields[48] != b"0" and fields[0] not in (b"R", b"D")
        if environment or has_none or is_forbidden or fields[0] == b"Z" or int(fields[6]) & PF_KTHREAD:
            break
        time.sleep(0.001)
    return fields, environment


def _processes():
    """Yields (pid, parent, session, environment) of every live process that this user may inspect."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            (state, parent, _, session, *_), environment = _inspect(pid)
            if state != b"Z":
                yield int(pid), int(parent), int(session), environment


def kill_family(leader, marker):
    """Kills a program and all that it has started, and returns when they have ended.

    A server may leave the program's session, lose its parent, or overwrite its environment, so a process
    belongs to the program if any of the three says so. The marker is a variable in that environment.
    """
    wanted = marker.encode() + b"="
    deadline = time.monotonic() + 30  # for a process that is stuck in the kernel
    family: set[int] = set()
    while time.monotonic() < deadline:
        everyone = list(_processes())
        # A process that is dying may have lost its parent and its environment, so it stays in the family.
        family = {pid for pid, _, session, environment in everyone
                  if pid in family or session == leader or wanted in environment}
        if not family:
            return
        while children := {pid for pid, parent, _, _ in everyone if parent in family} - family:
            family |= children
        for pid in family:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.01)


def exit_on_signals():
    """Makes Ctrl-C, SIGTERM and a closed terminal end every running program, and then this process.

    A thread does that. A signal handler could interrupt the main thread when it has started a program, and has not
    yet added it to `_running`.
    """
    def wait_for_signal():
        number = os.read(reader, 1)[0]
        with _starting:  # is never released, so no other thread starts a program
            for leader, marker in list(_running.items()):
                kill_family(leader, marker)
            os._exit(128 + number)

    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.set_wakeup_fd(writer)
    threading.Thread(target=wait_for_signal, daemon=True).start()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)


def _wait(child: subprocess.Popen, seconds: float | None) -> tuple[int | None, float]:
    """Returns the exit code, or None after a timeout, and the CPU seconds of the child and the children it reaped."""
    def wait_for_end() -> None:
        with contextlib.suppress(ChildProcessError):  # After a timeout, the caller reaps the child.
            os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)

    waiter = threading.Thread(target=wait_for_end, daemon=True)
    waiter.start()
    waiter.join(seconds)
    if waiter.is_alive():
        return None, 0
    _, status, used = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    return child.returncode, used.ru_utime + used.ru_stime


def supervise(command, out, seconds, env=None):
    """Runs a program in a new session, and returns its exit code, or None if it timed out."""
    return _supervise(command, out, seconds, env)[0]


def _supervise(command, out, seconds, env):
    marker = "TEST_RUN_%d_%d" % (os.getpid(), next(_numbers))
    with _starting:
        child = subprocess.Popen(command, cwd=ROOT, stdout=out, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
                                 start_new_session=True, env={**os.environ, **(env or {}), marker: "1"})
        _running[child.pid] = marker
    try:
        return _wait(child, seconds)
    finally:
        kill_family(child.pid, marker)
        child.wait()
        with _starting:
            del _running[child.pid]


def execute(command, log, seconds, env=None):
    """Runs a program with its output in LOGS, and notes its time and its CPU time in the file `seconds` there."""
    path = os.path.join(LOGS, re.sub(r"[^A-Za-z0-9._-]+", "-", log) + ".log")
    began = time.monotonic()
    with open(path, "wb") as out:
        code, cpu = _supervise(command, out, seconds, env)
        if code is None:
            out.write(b"\ntimed out after %d s\n" % seconds)
    run = Run(code, path, time.monotonic() - began)
    with open(os.path.join(LOGS, "seconds"), "a") as times:
        times.write("%6.1f %6.1f %s\n" % (run.seconds, cpu, log))
    return run


def how_it_ended(run):
    if run.code is None:
        return "timed out"
    if run.code < 0:
        return "killed by " + signal.Signals(-run.code).name
    return "exit code %d" % run.code
