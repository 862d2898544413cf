#!/usr/bin/env python3
"""What people type and save is read as they mean it or refused, and is never printed raw."""
import json
import os
import re
import subprocess
import tempfile
import unicodedata
import unittest

from cli import DONE, USAGE, OneNode, run_troupe
from node import troupe, trouped
from safe import SafeNode
from words import helps

NO_DURATIONS = "1,5s", "18446744074s"  # tests/unit/runtime/test_duration.c has more
TOKEN = "troupe_" + "ab" * 24


def run(*words: str, stdin: bytes = b"", **variables: str) -> tuple[int, str, str]:
    """Bytes that are not UTF-8 fail here, and line ends stay as they are."""
    done = subprocess.run(words, input=stdin, env=dict(os.environ, **variables), capture_output=True, timeout=60)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def settings(*words: str, file: bytes = b"") -> "dict[str, str] | str":
    """The settings of a node, or why it refuses them."""
    code, out, err = run(trouped(), "--config", "/dev/stdin", "--print-config", *words, stdin=file)
    return dict(re.findall(r"^([a-z-]+) = (.*)", out, re.M)) if code == DONE else err


def durations(help: str) -> list[str]:
    return re.findall(r"^  --([a-z-]+) DURATION ", help, re.M)


class Durations(OneNode):
    def test_no_option_has_a_fixed_unit(self) -> None:
        for help in helps().values():
            self.assertEqual(re.findall(r"^  --[a-z-]+ (?:SECONDS|MS|MINUTES|HOURS|DAYS) ", help, re.M), [])
            for name in re.findall(r"^  --([a-z-]+-(?:ms|s|seconds|days)) ", help, re.M):
                self.assertIn(name, durations(help))
        self.assertRegex(helps()["trouped"], r"--passivate DURATION .*\(default: 120s\)")

    def test_every_duration_of_the_node_takes_a_unit_and_a_bare_number_keeps_its_own(self) -> None:
        defaults, names = settings(), durations(helps()["trouped"])
        assert isinstance(defaults, dict)
        self.assertLessEqual({"passivate", "election-ms", "heartbeat-ms", "dead-after", "tls-lifetime"}, set(names))
        wanted = {name: str(int(defaults[name]) + 2) for name in names}
        ms = {name: int(value) * (1 if name.endswith("-ms") else 1000) for name, value in wanted.items()}
        for typed in wanted, {name: f"{ms[name] // 1000} Seconds {ms[name] % 1000}ms" for name in names}:
            self.assertEqual(settings(*(f"--{name}={typed[name]}" for name in names)), defaults | wanted)
            self.assertEqual(settings(file="\n".join(map(" = ".join, typed.items())).encode()), defaults | wanted)
        for name in names:
            for text in *NO_DURATIONS, "5M", f"{ms[name]}.5ms":
                self.assertIn(f'found "{text}"', settings("--" + name, text), name)
        self.assertEqual(settings("--tls-lifetime", "90d", "--passivate", "2m", "--election-ms", "1s"), defaults)

    def test_every_duration_of_a_command_takes_a_unit(self) -> None:
        """A later mistake ends the commands that would run on, so the message tells which was refused."""
        commands = {name: command.split()[1:] for command, help in helps().items() for name in durations(help)
                    if command.startswith("troupe ")}
        self.assertLessEqual({"timeout", "heads", "patience", "dead-after", "due", "seconds", "warm-up", "progress"},
                             set(commands))
        for name, words in commands.items():
            late = {"bench": ["--keys", "none"], "timers": [], "timer": []}.get(words[0], ["--none"])
            self.assertNotIn(f"--{name}:", run_troupe(*words, "--" + name, "1m30s", *late, url=self.node.url).err)
            for typed in NO_DURATIONS + (() if words == ["bench"] else ("5M",)):
                result = run_troupe(*words, "--" + name, typed, *late, url=self.node.url)
                self.assertEqual(result.code, USAGE)
                self.assertRegex(result.err, f'--{name}: expected .*found "{typed}"')


class Settings(unittest.TestCase):
    CLEAN = "data = /srv/café\nworkers = 3\ntls = auto\ntokens = optional\npassivate = 5m\n"

    def test_a_file_is_read_however_it_was_saved_and_typed(self) -> None:
        clean = settings(file=self.CLEAN.encode())
        assert isinstance(clean, dict), clean
        self.assertEqual((clean["data"], clean["workers"], clean["passivate"]), ("/srv/café", "3", "300"))
        texts = [self.CLEAN.replace("\n", end) for end in ("\r\n", "\r", " # why\n", "\t; why # not\n", "\n; a = 1\n")]
        texts += [re.sub(r"= (.*)", rf"= {left}\1{right} ; why", self.CLEAN)
                  for left, right in ('""', "''", "“”", "„“", "‘’", "«»")]
        texts += [self.CLEAN.replace(" ", "\u00a0"), self.CLEAN.rstrip(), self.CLEAN + "workers = 3",
                  re.sub(r"(?m)^\S+", lambda name: name[0].upper(), self.CLEAN)]
        files = [text.encode() for text in texts] + [b"# caf\xe9\n" + self.CLEAN.encode()]
        files += [("\ufeff" + self.CLEAN).encode(encoding) for encoding in ("utf-8", "utf-16-le", "utf-16-be")]
        for file in files:
            self.assertEqual(settings(file=file), clean, file)

    def test_what_may_be_misread_is_refused_with_its_line(self) -> None:
        for line, why in ((b"data = /srv/caf\xe9", "not UTF-8"), (b"data = \x93/srv/a\x94", "not UTF-8"),
                          (b"data = /srv/a; the big disk", '"; "'), (b"data = /srv/a# the big disk", '"# "'),
                          (b"data = /srv/a // the big disk", '" //"'), (b"data = /srv/a;", '";"'),
                          ("data = “/srv/a".encode(), "closing “ is missing"),
                          (b"effects-allow = a.example ; b.example", "a comment or another item"),
                          (b"data = /srv/${NAME}", "variable"), (b"view = sqlite://views", "takes no host"),
                          (b"Workers = 4", 'line 1 already sets this key to "3"'),
                          ("data = a".encode("utf-16"), "zero byte")):
            self.assertRegex(str(settings(file=b"workers = 3\r\n" + line)), "stdin:2: .*" + re.escape(why))
        self.assertIn("half a character", settings(file="data = a\n#".encode("utf-16") + b"\nworkers=3\n"))

    def test_a_directory_that_exists_keeps_its_name(self) -> None:
        with tempfile.TemporaryDirectory(suffix="$a ; b") as data:
            read = settings(file=f"data = {data}".encode())
            assert isinstance(read, dict), read
            self.assertEqual(read["data"], f'"{data}"')

    def test_an_invitation_is_read_as_it_is_pasted(self) -> None:
        join, invitation = ("--join", "tls+tcp://127.0.0.1:1"), TOKEN + "." + "cd" * 32
        clean = settings(*join, "--invite", invitation)
        assert isinstance(clean, dict), clean
        for typed in f"“{invitation}”", f"{invitation.upper()} ; of Ann", f"\u00a0{invitation} # of Ann\r":
            self.assertEqual(settings(*join, file=f"invite = {typed}".encode()), clean)
        refusal = str(settings(*join, file=f"invite = {invitation[:-9]}\n{invitation[-9:]}".encode()))
        self.assertIn("stdin:2: expected key = value", refusal)


class Credentials(unittest.TestCase):
    def test_files_of_a_token_and_an_authority_are_read_however_they_were_saved(self) -> None:
        node = self.enterContext(SafeNode(args=["--shards", "1"]))
        folder = self.enterContext(tempfile.TemporaryDirectory())
        token = node.token("ann", "read")
        variables = node.environment(token) | {"TROUPE_TOKEN": ""}
        pem = run(troupe(), "cluster", "authority", "--data", node.data)[1]

        def whoami(token_file: bytes, ca_file: bytes) -> str:
            for name, content in ("token", token_file), ("ca", ca_file):
                with open(os.path.join(folder, name), "wb") as file:
                    file.write(content)
            _, out, err = run(troupe(), "whoami", "--json", "--token-file", folder + "/token", "--ca", folder + "/ca",
                              **variables)
            return str(json.loads(out)["name"]) if out else err
        for end, encoding in ("\r\n", "utf-16"), ("\r", "utf-8"), ("\u00a0\n", "utf-8-sig"):
            ca = ("# Zürich\n" + pem).replace("\n", end).rstrip()
            self.assertEqual(whoami((token.upper() + end).encode(encoding), ca.encode(encoding)), "ann")
        self.assertEqual(whoami(f'"{token}"'.encode(), ("; Zürich\n" + pem).encode("latin-1")), "ann")
        for text in f"# of Ann\n{token}", f"{token} ; of Ann", f"{token}\n{TOKEN}", f"TROUPE_TOKEN={token}":
            refusal = whoami(text.encode(), pem.encode())
            self.assertRegex(refusal, "/token.* must hold the token alone")
            self.assertNotIn(token, refusal)


class Terminal(OneNode):
    SHOWN = "\x7f\x9b31m\u202e\u2066"  # An id may have these.
    HOSTILE = "\x1b[2J\r\x07\ntroupe: forged" + SHOWN

    def output(self, *words: str) -> str:
        _, out, err = run(troupe(), *words, TROUPE_URL=self.node.url)
        raw = [c for c in out + err if c != "\n" and unicodedata.category(c) in ("Cc", "Cf")]
        self.assertEqual(raw, [], (words, out, err))
        self.assertNotIn("\ntroupe: forged", out + err, words)
        return out + err

    def test_json_has_no_raw_controls_and_the_same_value(self) -> None:
        self.send("account/a", "Open")
        self.send("account/a", "Deposit", {"amount": 1, "ref": self.HOSTILE})
        for words in ["events", "account/a"], ["feed"]:
            events = [json.loads(line) for line in self.output(*words).splitlines() if "MoneyDeposited" in line]
            self.assertEqual([event["data"]["ref"] for event in events], [self.HOSTILE])

    def test_messages_have_no_raw_controls_and_stay_on_their_line(self) -> None:
        for text in self.SHOWN, self.HOSTILE + "\udc9b\udcff":
            for words in (["send", "account/a", text], ["send", text, "Open"], ["send", text + "/a", "Open"],
                          ["send", "account/b", "Open", json.dumps({text: 1})], ["send", "account/" + text, "Open"],
                          ["feed"], ["describe", text], [text], ["status", "--timeout", text], ["verify", text],
                          ["backup", "list", text], ["bench", "--plan", text], ["load", "ssim", "x", "--" + text]):
                self.output(*words)
        self.assertIn("\\u001b[2J", settings(file=b"\x1b[2J = 1"))


if __name__ == "__main__":
    unittest.main()
