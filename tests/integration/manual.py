"""The manuals as their readers use them: the commands of a page are typed into one shell, what they show is
compared with what is printed, and links are followed.

Of the fenced blocks of a page, those of the languages `sh` and `console` are commands: with "$ " before each
there is output below it; without, every line is one. "n1$ " is typed on another machine, n1.
"""
import ctypes
import fcntl
import os
import re
import shlex
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(os.path.join(ROOT, "packaging/site"))
import tabs  # noqa: E402

PATIENCE = 120  # seconds for one command
MARK = "@@ done "
PROMPT = re.compile(r"(n\d)?\$ (.*)")
# What bash says of jobs, and curl because of the .curlrc below.
BESIDE = re.compile(r"(bash: line \d+: +\d+ |\[\d+\].? +)(Killed|Terminated|Done|Interrupt)|\[\d+\] \d+$|"
                    r"curl: \(22\)")


# ---- what a page says -------------------------------------------------------------------------

class Page:
    def __init__(self, path, root=ROOT, language=None):
        """With a language, such as "Python", the page has only that language's tabs."""
        with open(os.path.join(root, path)) as file:
            self.text = file.read()
        if language:
            self.text = tabs.for_language(self.text, language)
        # (language, content, file name that a reader saves it under). A block to append comes with the whole file.
        self.blocks, files = [], {}
        for block in re.finditer(r"^```(\w*)[^\n]*\n(.*?)^```$", self.text, re.M | re.S):
            before = self.text[:block.start()].rstrip().rpartition("\n")[2]
            name, content = re.search(r"(?:[Ss]ave this as|(Append) this to) `([\w./-]+)`:$", before), block.group(2)
            if name:
                content = files[name[2]] = files[name[2]] + "\n" + content if name[1] else content
            self.blocks.append((block.group(1), content, name and name[2]))
        self.prose = re.sub(r"^```.*?^```$", "", self.text, flags=re.M | re.S)

    def code(self):
        """What stands between backquotes."""
        return [text.replace("\\|", "|") for text in re.findall(r"(?<!`)`([^`\n]+)`", self.prose)]

    def links(self):
        return re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", self.prose))

    def headings(self):
        """Their names in links, as GitHub makes them."""
        found = []
        for title in re.findall(r"^#+ +(.*?) *$", self.prose, re.M):
            title = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", title)
            name = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
            found.append(name if name not in found else "%s-%d" % (name, found.count(name)))
        return found


def dead_links(paths, root=ROOT):
    """Links of these pages that lead to no file, or to no heading."""
    dead = []
    for path in paths:
        for link in Page(path, root).links():
            name, _, heading = link.partition("#")
            target = os.path.normpath(os.path.join(os.path.dirname(path), name)) if name else path
            if not re.match(r"\w+:", link) and not (os.path.exists(os.path.join(root, target)) and (
                    not heading or heading in Page(target, root).headings())):
                dead.append("%s: %s" % (path, link))
    return dead


def reachable(start: str, root: str = ROOT) -> set[str]:
    """The pages to which a chain of links leads from this one, as in a clone, which has no menu."""
    found, unread = {start}, [start]
    while unread:
        path = unread.pop()
        for link in Page(path, root).links():
            target = os.path.normpath(os.path.join(os.path.dirname(path), link.partition("#")[0]))
            if target.endswith(".md") and target not in found and os.path.exists(os.path.join(root, target)):
                found.add(target)
                unread.append(target)
    return found


class Command:
    """A line to type, on the host of that name, and what is printed below it."""

    def __init__(self, host, text):
        self.host, self.text, self.shows = host, text, []

    def is_whole(self):
        """False: a quote is open, or a line goes on."""
        said = subprocess.run(["bash", "-n"], input=self.text, text=True, capture_output=True).stderr
        return not self.text.endswith("\\") and "unexpected" not in said


def commands(block):
    found, whole, with_output = [], True, PROMPT.search(block) is not None
    for line in block.splitlines():
        prompt = PROMPT.match(line)
        if not whole:
            found[-1].text += "\n" + line
        elif prompt or not found or not with_output:
            found.append(Command(*(prompt.groups() if prompt else (None, line))))
        else:
            found[-1].shows.append(line)
            continue
        whole = found[-1].is_whole()
    return [one for one in found if re.sub("^#.*", "", one.text).strip()]


# ---- what a command shows ---------------------------------------------------------------------

def plain(line):
    """A line without what differs from run to run: in JSON times, places and made ids; else numbers within
    text."""
    if line.isdigit():
        return line
    if '{"' in line or '":' in line:
        line = re.sub(r'"(\w*(?:_id|Id|_ms|Ms|osition|shard|offset|time))":("[^"]*("|$)|-?\d+)', r'"\1":_', line)
        return re.sub(r"\b[0-9a-f]{8}-[0-9a-f-]{27}\b", "_", line)
    return re.sub(r"\s+", " ", re.sub(r"[\w.-]*\d[\w.-]*", "0", line)).rstrip()


def pattern(lines):
    """What fits the printed lines; "..." is whatever stands there."""
    found = ""
    for line in lines:
        parts = [re.escape(part) for part in plain(line).split("...")]
        found += r"(.*\n)*?" if line.strip() == "..." else ".*".join(parts) + r"\n"
    return re.compile("^" + found, re.M)


def as_lines(output):
    return "".join(plain(line) + "\n" for line in output if not BESIDE.match(line))


# ---- where it is typed ------------------------------------------------------------------------

def own_network():
    """This process, and all that it starts, get a network of their own, with the machines 10.0.0.1 to
    10.0.0.3 in it. False: the system does not allow it."""
    libc = ctypes.CDLL(None, use_errno=True)
    user, group = os.getuid(), os.getgid()
    if libc.unshare(0x40000000) != 0:  # CLONE_NEWNET
        if libc.unshare(0x10000000 | 0x40000000) != 0:  # CLONE_NEWUSER as well
            return False
        for name, text in (("setgroups", "deny"), ("uid_map", "%d %d 1" % (user, user)),
                           ("gid_map", "%d %d 1" % (group, group))):
            with open("/proc/self/" + name, "w") as file:
                file.write(text)
    with socket.socket() as s:
        fcntl.ioctl(s, 0x8914, struct.pack("16sH14x", b"lo", 0x1 | 0x40))  # SIOCSIFFLAGS: up, running
        for n in (1, 2, 3):
            address = struct.pack("HH4s8x", socket.AF_INET, 0, bytes([10, 0, 0, n]))
            fcntl.ioctl(s, 0x8916, struct.pack("16s16s", b"lo:%d" % n, address))  # SIOCSIFADDR
    return True


def signalled(group, number):
    """False: of this group no process is left."""
    try:
        os.killpg(group, number)
    except ProcessLookupError:
        return False
    return True


class Staying:
    """A command that goes on by itself, such as a node."""

    def __init__(self, command, log):
        self.command, self.log, self.pid = command, log, None
        self.is_node = is_node(command.text)
        rpc = re.search(r"--rpc \S*?([\d.]+:\d+)", command.text)
        self.port = rpc.group(1) if rpc else "127.0.0.1:7470"

    def output(self):
        with open(self.log, errors="replace") as file:
            return file.read().splitlines()

    def has_begun(self):
        """A node serves; a stream over HTTP follows what comes from now on."""
        if self.is_node:
            return any(re.match(r"ready|A cluster of", line) for line in self.output())
        return self.output() or not self.command.text.startswith("curl ")

    def has_shown(self):
        return self.has_begun() and pattern(self.command.shows).search(as_lines(self.output()))


def is_node(text):
    """As a reader starts one, who then goes on in another terminal."""
    return re.match(r"(make run|trouped|troupe cluster up)\b(?!.*(--help|--version|--print-config|& *$))", text)


def stays(text):
    return is_node(text) or re.search(r" --follow\b| --watch\b|^curl .*-N\b|^troupe queue", text)


def only_reads(text):
    """Views follow a moment later: what only reads may be typed again."""
    if text.startswith("curl "):
        return not re.search(r"--json|--data| -[XdFT]\b", text)
    return re.match(r"troupe (query|events|state|feed|view|status|types|(projection|process|cluster) (list|status)|"
                    r"cluster check|process runs)\b|sqlite3 .* 'SELECT ", text)


class Reader:
    """Somebody with one bash, who has read the page so far."""

    def __init__(self, test, home, place, programs):
        self.test, self.home, self.staying = test, home, []
        environment = {name: value for name, value in os.environ.items()
                       if not name.lower().startswith(("troupe", "make", "mflags")) and "proxy" not in name.lower()}
        environment.update(HOME=home, TROUPE_CONTEXT="none", PATH=":".join([*programs, environment["PATH"]]))
        with open(os.path.join(home, ".curlrc"), "w") as file:
            file.write("no-progress-meter\nfail-with-body\n")
        self.shell = subprocess.Popen(["bash", "--norc"], cwd=place, env=environment, text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      start_new_session=True)
        self.type("shopt -s expand_aliases")

    def type(self, text):
        """(exit code, lines)"""
        signal.signal(signal.SIGALRM, lambda *_: self.kill())
        signal.alarm(PATIENCE)
        self.shell.stdin.write("%s\ncode=$?; echo \"%s$code\"; (exit $code)\n" % (text, MARK))
        self.shell.stdin.flush()
        lines = []
        for line in self.shell.stdout:
            line = line.rstrip("\n")
            if MARK in line:
                signal.alarm(0)
                rest, code = line.split(MARK)
                return int(code), lines + ([rest] if rest else [])
            lines.append(line)
        raise AssertionError("the shell ended in: %s\n%s" % (text, "\n".join(lines)))

    def do(self, command):
        """Types a command of a page, and sees that it does what is printed."""
        if stays(command.text):
            self.begin(command)
            return
        self.wait(Staying.has_begun)
        end = time.monotonic() + PATIENCE / 8
        while True:
            code, lines = self.type(self.on_host(command))
            if not command.shows:
                good = code == 0 or "2> /dev/null" in command.text
            else:
                good = pattern(command.shows).fullmatch(as_lines(lines))
            if good:
                return
            if not only_reads(command.text) or time.monotonic() > end:
                self.complain(command, "ends with %d and shows" % code, lines)
            time.sleep(.05)

    def complain(self, command, how, lines):
        self.test.fail("\n".join(["$ " + command.text, how, *lines, "instead of", *command.shows]))

    def on_host(self, command):
        """Each machine has a folder of its own."""
        if command.host is None:
            return command.text
        folder = shlex.quote(os.path.join(self.home, command.host))
        return "(mkdir -p %s && cd %s\n%s\n)" % (folder, folder, command.text)

    def begin(self, command):
        new = Staying(command, tempfile.mkstemp(dir=self.home)[1])
        before = [one for one in self.staying if new.is_node and one.port == new.port]
        if before:
            self.wait(Staying.has_shown)
            self.end(before)
        _, lines = self.type("set -m; {\n%s\n} < /dev/null > %s 2>&1 &\nset +m; echo $!" % (
            self.on_host(command), shlex.quote(new.log)))
        new.pid = int(lines[-1])
        self.staying.append(new)

    def wait(self, until):
        """For all that stays."""
        end = time.monotonic() + PATIENCE
        for one in self.staying:
            over = False
            while not until(one):
                if over:
                    self.complain(one.command, "shows", one.output())
                over = not signalled(one.pid, 0) or time.monotonic() > end
                time.sleep(.02)

    def end(self, some):
        """As Ctrl-C does."""
        for one in some:
            self.type("kill -INT -- -%d; wait %d" % (one.pid, one.pid))
            self.staying.remove(one)

    def finish(self):
        self.wait(Staying.has_shown)
        self.end(list(self.staying))

    def kill(self):
        """A command under way ends with it: type() says which. make takes away what is half written."""
        groups = [one.pid for one in self.staying] + [self.shell.pid]
        end = time.monotonic() + 1
        there = [group for group in groups if signalled(group, signal.SIGTERM)]
        while there and time.monotonic() < end:
            time.sleep(.01)
            self.shell.poll()
            there = [group for group in there if signalled(group, 0)]
        for group in there:
            signalled(group, signal.SIGKILL)

    def close(self):
        self.kill()
        self.shell.wait()
        self.shell.stdin.close()
        self.shell.stdout.close()
