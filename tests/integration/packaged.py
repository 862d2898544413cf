#!/usr/bin/env python3
"""The files of packaging/ are in step with the programs and with each other. `make test-packages` runs them."""
import os
import re
import runpy
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import ROOT, trouped  # noqa: E402
from words import helps, options  # noqa: E402

SETTINGS = "packaging/trouped.conf"
INVITATION = "troupe_" + "0" * 48 + "." + "0" * 64


def text(path: str) -> str:
    with open(os.path.join(ROOT, path)) as file:
        return file.read()


def found(pattern: str, path: str) -> list[str]:
    return re.findall(pattern, text(path), re.M)


def settings(content: str, *words: str) -> dict[str, str]:
    """What a node makes of a file and of options."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(content)
        file.flush()
        done = subprocess.run([trouped(), *words, "--config", file.name, "--print-config"], capture_output=True,
                              text=True)
    assert done.returncode == 0, done.stderr
    return dict(re.findall(r"^([a-z-]+) = (.*)", done.stdout, re.M))


class Settings(unittest.TestCase):
    def test_every_option_stands_there_once(self) -> None:
        known = set(re.findall(r"^  --([a-z-]+)", helps()["trouped"], re.M))
        self.assertEqual(sorted(found(r"^#?([a-z-]+) = ", SETTINGS)),
                         sorted(known - {"config", "ephemeral", "print-config", "help", "version", "workers"}))

    def test_only_the_folder_and_the_examples_are_set(self) -> None:
        self.assertEqual(settings(text(SETTINGS)), {**settings("data = /var/lib/troupe/data"), "examples": "no"})

    def test_what_is_not_called_an_example_is_the_default(self) -> None:
        plain = [part for part in text(SETTINGS).split("\n\n") if not re.search(r"^# .*(example|off by)", part, re.M)]
        lines = re.findall(r"^#([a-z-]+ = .*)", "\n".join(plain), re.M)
        self.assertIn("passivate = 120s", lines)
        self.assertEqual(settings("\n".join([text(SETTINGS), *lines])), settings(text(SETTINGS), "--tokens=optional"))

    def test_every_value_is_one_that_a_node_takes(self) -> None:
        """Some of them exclude each other, and the file of `issuers` would have to exist."""
        lines = found(r"^#?([a-z-]+ = .*)", SETTINGS)
        for without in ("tls-cert", "tls-key", "tls-ca", "bootstrap"), ("tls", "tls-name", "bootstrap"):
            kept = [line for line in lines if line.split()[0] not in (*without, "issuers")]
            self.assertEqual(settings("\n".join(kept).replace("INVITATION", INVITATION))["name"], "n1")


class Reference(unittest.TestCase):
    def test_the_generated_pages_are_up_to_date(self) -> None:
        generate = runpy.run_path(os.path.join(ROOT, "packaging/reference.py"))["generate"]
        for path, content in generate(helps()).items():
            self.assertTrue(text(path) == content, f"{path} is out of date: run `make docs`")

    def test_they_have_every_command_and_option(self) -> None:
        pages = {"troupe": text("docs/commands.md"), "trouped": text("docs/settings.md")}
        for name, help_text in helps().items():
            page = pages[name.split()[0]]
            self.assertTrue(f"`{name}" in page or "`%s`" % name.removeprefix("troupe ") in page, name)
            self.assertEqual(options(help_text.replace(" -- ", " "), page), [], name)

    def test_groff_has_no_warning_for_the_man_pages(self) -> None:
        for name in os.listdir(os.path.join(ROOT, "docs/man")):
            if name[-1].isdigit():
                done = subprocess.run(["groff", "-man", "-Tutf8", "-ww", "-z", name], capture_output=True, text=True,
                                      cwd=os.path.join(ROOT, "docs/man"))
                self.assertEqual((done.returncode, done.stderr), (0, ""))


class Files(unittest.TestCase):
    def test_their_options_exist(self) -> None:
        others = {"--from", "--gid", "--uid", "--home-dir", "--shell", "--no-install-recommends", "--interval",
                  "--start-period", "--build-arg"}
        for name in ("container/Containerfile", "container/troupe-member", "container/compose.yaml",
                     "helm/templates/nodes.yaml", "helm/templates/backup.yaml", "helm/templates/workers.yaml",
                     "trouped.service.in", "trouped.conf"):
            self.assertEqual(set(options(text("packaging/" + name).replace(" -- ", " "), *helps().values())) - others,
                             set(), name)

    def test_the_packages_unit_differs_in_its_user_and_its_settings(self) -> None:
        """Its rules replace lines of the unit, which have to be there."""
        command, = found(r"^override_dh_auto_build:\n((?:\t.*\\\n)+)", "packaging/debian/rules")
        unit = subprocess.run(["sh", "-c", command.replace("$$", "$") + "trouped.service.in"], check=True,
                              cwd=os.path.join(ROOT, "packaging"), capture_output=True, text=True).stdout
        ours, theirs = ({line for line in one.replace("@PREFIX@", "/usr").splitlines() if not line.startswith("#")}
                        for one in (unit, text("packaging/trouped.service.in")))
        self.assertEqual(ours - theirs, {"User=troupe", "Group=troupe", "ExecStart=/usr/bin/trouped --config "
                                         "/etc/troupe/trouped.conf $TROUPED_OPTIONS"})
        self.assertEqual({line.split("=")[0] for line in theirs - ours}, {"DynamicUser", "ExecStart"})

    def test_the_chart_has_the_images_user_and_the_documented_probes(self) -> None:
        manifest = "packaging/helm/templates/_helpers.tpl"
        self.assertEqual([":".join(found(r"runAsUser \| default (\d+)", manifest) * 2)],
                         found(r"^USER (.*)", "packaging/container/Containerfile"))
        self.assertEqual(re.findall(r"(\w+)Probe:\s+httpGet: \{path: /health/(\w+)", text(manifest)),
                         [("startup", "started"), ("liveness", "live"), ("readiness", "ready")])

    def test_the_build_of_the_image_gets_every_folder_that_make_reads(self) -> None:
        modules, = found(r"^MODULES := (.*)", "Makefile")
        needed = {*modules.split(), *found(r" (\w+)/module\.mk", "Makefile")}
        needed |= set(" ".join(found(r"sources_in,([^)]*)", "cmd/module.mk")).split())
        needed |= set(found(r"^DOC_PAGES +:= (.*) \$", "packaging/install.mk")[0].split())
        self.assertLessEqual(needed, set(found(r"^!(.*)", "packaging/container/Containerfile.dockerignore")))

    def test_the_man_page_of_the_library_names_every_header(self) -> None:
        self.assertEqual(sorted(found(r"<troupe/(\w+\.h)>", "docs/man/libtroupe.3")),
                         sorted(os.listdir(os.path.join(ROOT, "proto/include/troupe"))))

    def test_stores_of_every_earlier_format_are_kept(self) -> None:
        formats = dict(re.findall(r"^\| ([\d.]+) \| (\d+) \|$", text("docs/upgrade.md"), re.M))
        rows = {commit: formats[version]
                for version, commit in re.findall(r"^\| ([\d.]+) \| (\w+) \| yes", text("docs/storage.md"), re.M)}
        self.assertEqual(set(rows), {name for name in os.listdir(os.path.join(ROOT, "tests/compat"))
                                     if os.path.isdir(os.path.join(ROOT, "tests/compat", name, "stores"))})
        now, = found(r"^#define PS_STORE_FORMAT +(\d+)", "persistence/store.h")
        self.assertLessEqual(set(range(1, int(now))), set(map(int, rows.values())))


if __name__ == "__main__":
    unittest.main()
