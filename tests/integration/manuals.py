#!/usr/bin/env python3
"""Does what README.md, ARCHITECTURE.md and docs/ say, exactly as printed, and compares what they show.

Each page has a reader with a shell, an empty home and a copy of the tree (manual.py says how they type).
The node that `make run` starts is there, unless the page starts one first. All have the usual ports, in a
network of their own where the system allows it. What takes minutes is not run: its words are looked at (words.py),
as those of commands within the text are.
"""
import glob
import os
import re
import shlex
import shutil
import socket
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.append(os.path.join(sys.path[0], "../interop"))

from manual import ROOT, Command, Page, Reader, commands, dead_links, is_node, own_network, reachable  # noqa: E402
from node import troupe, trouped, well_known_ports  # noqa: E402
from tutorial import type_pages  # noqa: E402
from words import wrong_words  # noqa: E402

PAGES = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"]
PAGES += sorted(glob.glob("docs/**/*.md", root_dir=ROOT, recursive=True))
# What takes minutes, or changes the machine.
NOT_RUN = re.compile(r"make (t|fmt|test|bench|chaos|spin|sim|explore|mutants|fuzz|(release-)?check|lint|interop\S*)\b|"
                     r"python3 bench/|make (-j\d+ )?campaign-build|build/campaign/|(sudo|apt-get|docker|kubectl|nginx)\b")
# Their commands need packages, a running shop or three machines: tests/interop and other tests here type them.
TYPED_ELSEWHERE = {"docs/security.md", "docs/quickstart.md", "docs/tutorial.md", "docs/shop.md"}
MAKE_RUN = "trouped --data run/data --roles write,view"
# What systemd does with the unit that `make install` puts in place.
SYSTEMCTL = r"""
mkdir -p ~/var/lib/troupe ~/backup
systemctl() {
	if [ "$1" = start ]; then
		eval "$(sed -n "s,%S,$HOME/var/lib,; s,^ExecStart=@PREFIX@/bin/,exec ,p" packaging/trouped.service.in)" \
			2>> ~/journal >&2 &
		service=$!
		troupe types --timeout 20 > /dev/null
	else
		kill $service && wait $service
	fi
}"""
# Folders and machines that are not there, and what stands for them.
ELSEWHERE = {"/var/lib/troupe": "~/var/lib/troupe", "/backup/": "~/backup/"}


def setUpModule():
    Manuals.has_own_network = own_network()
    if not Manuals.has_own_network:
        ELSEWHERE["10.0.0."] = "127.0.10."


class Manuals(unittest.TestCase):
    maxDiff = None
    has_own_network = False

    def setUp(self):
        """Else the usual ports are this machine's, where no other test takes them meanwhile."""
        if not self.has_own_network:
            well_known_ports(self)
            for port in (7470, 7471, 7480):
                with socket.socket() as s:
                    self.assertNotEqual(s.connect_ex(("127.0.0.1", port)), 0, "something listens to port %d" % port)

    def reader(self):
        home = tempfile.mkdtemp(prefix="manuals-")
        self.addCleanup(shutil.rmtree, home, True)
        place = os.path.join(home, "troupe")
        shutil.copytree(os.path.join(ROOT, "docs"), os.path.join(place, "docs"))
        for name in set(os.listdir(ROOT)) - {".git", "docs", "run", "cluster", "troupe-data"}:
            os.symlink(os.path.join(ROOT, name), os.path.join(place, name))
        reader = Reader(self, home, place, [os.path.dirname(trouped()), os.path.dirname(troupe())])
        self.addCleanup(reader.close)
        reader.type(SYSTEMCTL)
        return reader

    def read(self, path):
        reader, has_node = self.reader(), False
        for language, content, name in Page(path).blocks:
            if name:
                # The reader's editor: a file lands in the directory the shell is in.
                with open(os.path.join(reader.type("pwd")[1][0], name), "w") as file:
                    file.write(content)
            for there, here in ELSEWHERE.items():
                content = content.replace(there, here)
            for command in commands(content) if language in ("sh", "console") else []:
                if NOT_RUN.match(command.text):
                    self.assertEqual(wrong_words(command.text), [], command.text)
                    continue
                has_node = has_node or command.text.startswith("trouped ") or is_node(command.text)
                if not has_node and re.search(r"\b(troupe|curl|systemctl) ", command.text):
                    reader.do(Command(None, "systemctl start trouped" if "systemctl" in command.text else MAKE_RUN))
                    has_node = True
                reader.do(command)
        reader.finish()

    def test_links_lead_somewhere(self):
        self.assertEqual(dead_links(PAGES), [])

    def test_links_lead_from_the_readme_to_every_page(self):
        self.assertEqual(set(glob.glob("docs/*.md", root_dir=ROOT)) - reachable("README.md"), set())

    def test_the_map_is_short_and_has_every_directory(self):
        text = Page("ARCHITECTURE.md").text
        self.assertLessEqual(len(text.encode()), 16000)
        with open(os.path.join(ROOT, "tests/lint/layers.awk")) as file:
            layers = re.findall(r'^\t(?:layer|part)\("([^"]*/)"', file.read(), re.M)
        rows = re.findall(r"^\| `(\S+/)`", text, re.M)
        self.assertEqual([name for name in layers if name not in (*rows, "sharding/", "packaging/")], [])
        self.assertEqual([name for name in rows if not os.path.isdir(os.path.join(ROOT, name))], [])

    def test_words_within_the_text_are_right(self):
        def said(page):
            """Between backquotes, and to orchestrators."""
            return page.code() + ["trouped " + content for language, content, _ in page.blocks if language == "yaml"]

        self.assertEqual([(path, code, wrong) for path in PAGES for code in said(Page(path))
                          for wrong in [wrong_words(code)] if wrong], [])

    def test_the_readme_begins_as_the_quickstart_does(self):
        lines, = [content.splitlines() for language, content, _ in Page("README.md").blocks if language == "text"]
        typed = [command.text for language, content, _ in Page("docs/quickstart.md", language="Python").blocks
                 if language in ("sh", "console") for command in commands(content)]
        self.assertEqual(lines, typed[:len(lines)])

    def test_the_quickstart_and_the_tutorial_in_python(self):
        """With the package of this tree. tests/interop installs the packages, also for TypeScript."""
        reader = self.reader()
        path = ":".join([os.path.dirname(trouped()), os.path.dirname(troupe()), os.path.dirname(sys.executable)])
        reader.type(f"export PATH={shlex.quote(path)}:$PATH PYTHONPATH={shlex.quote(ROOT)}/sdk/python "
                    "PYTEST_PLUGINS=troupe_pytest PYTHONDONTWRITEBYTECODE=1; pytest() { python3 -m pytest; }")
        left_out = "^python3 -m venv .*|^pip .*"
        if reader.type("python3 -c 'import pytest'")[0] != 0:  # `make test` does not install it.
            left_out += "|(python3 -m )?pytest.*"
        type_pages(reader, "Python", lambda line: re.sub(left_out, "true", line))

    def test_the_tutorial_shows_the_files_of_its_folder(self):
        shown = {name: content for _, content, name in Page("docs/c-tutorial.md").blocks if name}
        self.assertEqual(set(shown), set(os.listdir(os.path.join(ROOT, "docs", "tutorial"))))
        for name, content in shown.items():
            with open(os.path.join(ROOT, "docs", "tutorial", name)) as file:
                self.assertEqual(file.read(), content, name)

    def test_the_aggregate_has_under_60_lines(self):
        with open(os.path.join(ROOT, "docs", "tutorial", "todo.c")) as file:
            self.assertLess(len(file.readlines()), 60)


for page in PAGES:
    if page not in TYPED_ELSEWHERE and any(language in ("sh", "console") for language, _, _ in Page(page).blocks):
        setattr(Manuals, "test_" + re.sub(r"\W", "_", page[:-3]), lambda self, path=page: self.read(path))


if __name__ == "__main__":
    unittest.main(verbosity=2)
