#!/usr/bin/env python3
"""Completion of troupe and trouped: what the program offers, and what Tab does in the real shells."""
import os
import pty
import re
import select
import socket
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import Node, troupe, until  # noqa: E402

ODD_ID = "odd$(touch${IFS}ran);`id`'\"\\:=*é"
FILES = 10


def setUpModule():
    global HOME, NODE, ENVIRONMENT
    HOME = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    NODE = unittest.enterModuleContext(Node(args=["--shards", "1", "--name", "first", "--roles", "write,view",
                                                  "--projection", "account_list"]))
    ENVIRONMENT = {"HOME": HOME, "PATH": os.path.dirname(os.path.abspath(troupe())) + ":" + os.environ["PATH"],
                   "TROUPE_URL": NODE.url, "NODE": NODE.url, "LC_ALL": "C.UTF-8", "TERM": "dumb"}
    for name in "alice", ODD_ID, "turned\u202e":
        run("send", "account/" + name, "Open")
    open(os.path.join(HOME, "events.csv"), "w").close()


def run(*words, **environment):
    return subprocess.run([troupe(), *words], env=ENVIRONMENT | environment, cwd=HOME, capture_output=True, text=True)


class Offers(unittest.TestCase):
    def offered(self, line, **environment):
        done = run("__complete", *line.split(" "), **environment)
        self.assertEqual(done.stderr, "")
        return sorted(row.split("\t")[0] for row in done.stdout.splitlines()) + ["FILES"] * (done.returncode == FILES)

    def expect(self, line, *words, **environment):
        """Asks again while nothing is offered, because completion gives up on a slow node."""
        self.assertEqual(until(self, lambda: self.offered(line, **environment)), list(words), line)

    def test_commands_options_and_fixed_values_come_from_the_tables(self):
        self.expect("troupe ev", "events")
        self.expect("troupe no", "node")
        self.expect("troupe cluster c", "can-stop", "check", "configure")
        self.expect("troupe tokens re", "remove", "revoke")
        self.expect("troupe timers li", "list")
        self.expect("trouped --log-level=de", "--log-level=debug")
        self.expect("troupe help cluster dr", "drain")
        self.expect("troupe backup v", "verify", "FILES")
        self.expect("troupe init ", "java", "java-gradle", "python", "typescript")
        self.expect("troupe events a/b --follow --ba", "--backwards")
        self.expect("troupe token add x --preset=read,w", "--preset=read,write")
        self.expect("troupe schedule add --missed ", "once", "skip")
        self.expect("troupe rehearse -- python ", "FILES")
        self.expect("/usr/bin/trouped --shards 1 --tls-c", "--tls-ca", "--tls-cert")
        self.assertNotIn("--", self.offered("trouped -"))
        self.expect("trouped --tokens ", "optional", "required")
        self.expect("trouped --data ", "FILES")
        for line in "troupe work --pat", "trouped --work", "troupe init python ", "troupe nonsense ", "troupe", "":
            self.assertEqual(self.offered(line), [], line)

    def test_names_come_from_the_cluster(self):
        self.expect("troupe send acc", "account/")
        self.expect("troupe send account/", "account/alice", "account/" + ODD_ID)
        self.expect("troupe send account/alice Dep", "Deposit")
        self.expect("troupe send account/alice Open + account/bob Dep", "Deposit")
        self.expect("troupe query account/alice --stale Bal", "Balance")
        self.expect("troupe feed --limit 3 --type acc", "account")
        self.expect("troupe keep account 90d --carry Dep", "Deposit")
        self.expect("troupe cluster drain ", "first")
        for command in "view", "projection pause", "consumer status":
            self.expect(f"troupe {command} acc", "account_list")
        self.expect("troupe process pause tr", "transfers")
        self.assertEqual(self.offered("troupe process pause acc"), [])

    def test_the_words_before_the_cursor_name_the_connection(self):
        nobody = f"ipc://{HOME}/nobody"
        self.assertEqual(run("context", "add", "shop", "--url", NODE.url).returncode, 0)
        self.addCleanup(run, "context", "remove", "shop")
        self.expect("troupe describe --context ", "shop", TROUPE_URL=nobody)
        self.expect("troupe describe --context shop acc", "account", TROUPE_URL=nobody)
        self.expect(f"troupe describe --url {NODE.url} acc", "account", TROUPE_URL=nobody)

    def test_a_node_with_tokens_gives_names_only_for_a_token(self):
        node = self.enterContext(Node(args=["--shards", "1", "--tokens", "required"]))
        token = run("token", "add", "tab", "--preset", "read", "--data", node.data).stdout.strip()
        self.expect("troupe describe acc", "account", TROUPE_URL=node.url, TROUPE_TOKEN=token)
        self.assertEqual(self.offered("troupe describe acc", TROUPE_URL=node.url), [])
        self.expect(f"troupe token revoke --data {node.data} ta", "tab")

    def test_a_node_that_does_not_respond_gives_nothing(self):
        with socket.create_server(("127.0.0.1", 0)) as deaf:
            url = "tcp://127.0.0.1:%d" % deaf.getsockname()[1]
            self.assertEqual(self.offered(f"troupe describe --url {url} --timeout 10m "), [])

    def test_an_unknown_shell_is_refused(self):
        done = run("completion", "csh")
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn('expected bash, zsh or fish, found "csh"', done.stderr)


class Shells(unittest.TestCase):
    def read_until(self, pattern):
        screen = b""
        while not (found := re.search(pattern, screen, re.S)):
            self.assertTrue(select.select([self.terminal], [], [], 60)[0], screen)
            screen += os.read(self.terminal, 4096)
        return found

    def last_word(self, typed):
        """Types the line and Tab, and returns the last word as the shell then passes it to a program."""
        os.write(self.terminal, f"{typed}\t\x01printf '<%s>' \x05 END\r".encode())
        return self.read_until(rb"<([^<>]*)><END>.*READY:")[1].decode()

    def check(self, command, setup):
        self.terminal, side = pty.openpty()
        self.addCleanup(os.close, self.terminal)
        shell = self.enterContext(subprocess.Popen(["setsid", "--ctty", *command], stdin=side, stdout=side, stderr=side,
                                                   cwd=HOME, env=ENVIRONMENT | {"TROUPE_URL": f"ipc://{HOME}/nobody"}))
        self.addCleanup(shell.kill)
        os.close(side)
        os.write(self.terminal, setup.encode() + b"\n")
        self.read_until(b"READY:")
        for typed, word in (("troupe cluster dra", "drain"),
                            ("trouped --tokens=req", "--tokens=required"),
                            ("troupe import ev", "events.csv"),
                            ("troupe whoami --token-file=ev", "--token-file=events.csv"),
                            ("troupe init ev", "ev")):
            self.assertEqual(self.last_word(typed), word, typed)
        for typed, word in ((f"troupe send --url {NODE.url} acc\ta", "account/alice"),
                            (f"troupe send --url='{NODE.url}' 'account/alice' Dep", "Deposit"),
                            ('troupe state --url "$NODE" account/o', "account/" + ODD_ID)):
            with self.subTest(typed):
                until(self, lambda: self.last_word(typed) == word)
        self.assertFalse(os.path.exists(os.path.join(HOME, "ran")))

    def test_bash(self):
        self.check(["bash", "--norc"], "source <(troupe completion bash); PS1=READY''':'")

    def test_zsh(self):
        self.check(["zsh", "--no-rcs"], "bindkey -e; autoload compinit; compinit -D -u; "
                   "source <(troupe completion zsh); PS1=READY''':'")

    def test_zsh_loads_the_script_from_its_path(self):
        with open(os.path.join(HOME, "_troupe"), "w") as file:
            file.write(run("completion", "zsh").stdout)
        self.check(["zsh", "--no-rcs"], "bindkey -e; fpath+=~; autoload compinit; compinit -D -u; PS1=READY''':'")

    def test_fish(self):
        self.check(["fish", "--no-config", "--private"], "set fish_autosuggestion_enabled 0; "
                   "troupe completion fish | source; function fish_prompt; printf %s READY :; end")


if __name__ == "__main__":
    unittest.main()
