#!/usr/bin/env python3
"""make install into a directory of its own: what is there, and that C programs build and run with it.

The installed trouped is started, and the program below talks to it through the shared and through the
static library. Standard library only.
"""
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import unittest.mock
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from manual import dead_links  # noqa: E402
from node import ROOT, Node  # noqa: E402
from safe import SafeNode  # noqa: E402

PREFIX = "/opt/troupe"
MODULE = r"""
#include <string.h>
#include <troupe/application.h>

static void greet(const struct troupe_http_request *request, struct troupe_http *http)
{
	troupe_http_respond_text(http, 200, "text/plain", request->path[0], strlen(request->path[0]));
}
static const struct troupe_route routes[] = {
	{.method = "GET", .path = "/greet/{name}", .about = "Says a name.", .handle = greet}, {0}};
const struct troupe_application troupe_application = {
	.abi = TROUPE_APPLICATION_ABI, .name = "greeter", .routes = routes};
"""
PROGRAM = r"""
#include <stdio.h>
#include <string.h>
#include <troupe/aggregate.h>
#include <troupe/client.h>
#include <troupe/metadata.h>
#include <troupe/troupe.pb-c.h>

static int command(struct troupe_client *client, const char *name, const char *json)
{
	struct troupe_call call = {.kind = TROUPE_COMMAND, .type = "account", .id = "installed",
		.name = name, .payload = json, .payload_size = strlen(json), .json = true,
		.expected = -1};
	struct troupe_answer answer;
	int code = troupe_client_call(client, &call, &answer);
	printf("%s %s seq=%llu %s\n", name, troupe_code_name(code), (unsigned long long)answer.seq,
		answer.error);
	troupe_answer_free(&answer);
	return code;
}

static void show(const char *step, int code, struct troupe_answer *answer)
{
	printf("%s %s %s%.*s\n", step, troupe_code_name(code), answer->error, (int)answer->payload_size,
		answer->payload_size > 0 ? (const char *)answer->payload : "");
	troupe_answer_free(answer);
}

static void schedules(struct troupe_client *client)
{
	const char *const metadata[] = {"user", "ann", NULL};
	struct troupe_schedule fee = {.name = "fee", .rule = "every 9000h", .entity = "account/installed",
		.command = "Deposit", .json = "{\"amount\": 1}", .skip_missed = true, .metadata = metadata};
	struct troupe_answer answer;
	char user[TROUPE_METADATA_SIZE];
	printf("user %s\n", troupe_metadata("{\"user\":\"ann\"}", "user", user));
	show("add", troupe_client_schedule_add(client, &fee, &answer), &answer);
	show("pause", troupe_client_schedule_change(client, TROUPE_SCHEDULE_PAUSE, "fee", &answer), &answer);
	show("list", troupe_client_schedule_list(client, NULL, &answer), &answer);
	show("resume", troupe_client_schedule_change(client, TROUPE_SCHEDULE_RESUME, "fee", &answer), &answer);
	show("remove", troupe_client_schedule_change(client, TROUPE_SCHEDULE_REMOVE, "fee", &answer), &answer);
	show("run", troupe_client_schedule_change(client, TROUPE_SCHEDULE_RUN, "fee", &answer), &answer);
	fee.rule = NULL;
	show("add", troupe_client_schedule_add(client, &fee, &answer), &answer);
}

int main(int count, char **words)
{
	struct troupe_client_options options = {.url = count > 1 ? words[1] : ""};
	char error[100];
	struct troupe_client *client = troupe_client_open(&options, error, sizeof error);
	if (client == NULL) {
		puts(error);
		return 1;
	}
	command(client, "Open", "{}");
	command(client, "Nonsense", "{}");
	schedules(client);
	struct troupe_call types = {.kind = TROUPE_TYPES, .expected = -1};
	struct troupe_answer answer;
	if (troupe_client_call(client, &types, &answer) == TROUPE_OK) {
		Troupe__TypeList *list =
			troupe__type_list__unpack(NULL, answer.payload_size, answer.payload);
		for (size_t i = 0; list != NULL && i < list->n_types; i++) {
			printf("type %s\n", list->types[i]->name);
		}
		troupe__type_list__free_unpacked(list, NULL);
	}
	troupe_answer_free(&answer);
	troupe_client_close(client);
	printf("abi %u\n", TROUPE_ABI);
	return 0;
}
"""


def run(*words, env=None):
    done = subprocess.run(words, cwd=ROOT, env={**os.environ, **(env or {})}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=900)
    if done.returncode != 0:
        raise AssertionError("%s: exit %d\n%s" % (" ".join(words), done.returncode, done.stdout))
    return done.stdout


def make(target, dest):
    # Not the jobs or the variant of a make that runs this test.
    clean = {"MAKEFLAGS": "", "MFLAGS": "", "MAKELEVEL": ""}
    return run("make", "--no-print-directory", target, "PREFIX=" + PREFIX, "DESTDIR=" + dest, env=clean)


def files_below(top):
    return sorted(os.path.relpath(os.path.join(where, name), top)
                  for where, _, names in os.walk(top) for name in names)


class Install(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dest = tempfile.mkdtemp(prefix="troupe-install-")
        cls.top = cls.dest + PREFIX
        make("install", cls.dest)
        cls.pkg = {"PKG_CONFIG_PATH": cls.top + "/lib/pkgconfig", "PKG_CONFIG_SYSROOT_DIR": cls.dest}
        cls.source = os.path.join(cls.dest, "program.c")
        with open(cls.source, "w") as out:
            out.write(PROGRAM)

    @classmethod
    def tearDownClass(cls):
        shutil.rmtree(cls.dest)

    def path(self, name):
        return os.path.join(self.top, name)

    def flags(self, *words):
        # Headers of Debian's packages are not below the installed tree: without the sysroot again.
        text = run("pkg-config", *words, "troupe", env=self.pkg).split()
        return [word.replace(self.dest + "/usr/", "/usr/") for word in text]

    def talk(self, program, env=None):
        with unittest.mock.patch.dict(os.environ, TROUPED=self.path("bin/trouped")), Node() as node:
            self.assertEqual(os.readlink("/proc/%d/exe" % node.pid), self.path("bin/trouped"))
            out = run(program, "tcp://%s:%d" % (node.host, node.port), env=env)
        self.assertIn("Open ok seq=1", out)
        self.assertIn("Nonsense not_found", out)
        self.assertRegex(out, r'user ann\nadd ok .*"missed":"skip".*\npause ok .*\nlist ok .*"state":"paused".*\n'
                              r'resume ok .*"state":"waiting".*\nremove ok .*\nrun not_found .*\nadd bad_request .*rule')
        self.assertIn("type account\n", out)
        self.assertIn("abi 1\n", out)

    def test_everything_is_there(self):
        for name in ("bin/trouped", "bin/troupe", "lib/libtroupe.a", "lib/libtroupe.so",
                     "lib/libtroupe.so.0", "lib/pkgconfig/troupe.pc", "include/troupe/client.h",
                     "include/troupe/aggregate.h", "include/troupe/projection.h", "include/troupe/queue.h",
                     "include/troupe/application.h", "include/troupe/model.h", "include/troupe/process.h",
                     "include/troupe/route.h", "include/troupe/troupe.pb-c.h",
                     "share/troupe/troupe.proto", "share/troupe/queue.proto", "share/man/man1/trouped.1",
                     "share/man/man3/libtroupe.3", "share/troupe/grafana/troupe.json",
                     "share/troupe/prometheus/alerts.yml", "share/troupe/trouped.conf",
                     "share/bash-completion/completions/troupe", "share/zsh/site-functions/_troupe",
                     "share/fish/vendor_completions.d/trouped.fish", "share/doc/troupe/commands.md",
                     "share/man/man1/troupe.1", "lib/systemd/system/trouped.service"):
            self.assertTrue(os.path.exists(self.path(name)), name)
        self.assertRegex(run(self.path("bin/troupe"), "--version"), r"\d+\.\d+\.\d+")

    def test_the_conformance_suite_runs_without_the_sources(self) -> None:
        out = run(sys.executable, "-E", self.path("share/troupe/conformance/run.py"), "--language", "c", "transactions")
        self.assertIn("1 passed, 0 failed", out)

    def test_the_proto_files_compile_where_they_are(self) -> None:
        with tempfile.TemporaryDirectory() as out:
            for path in glob.glob(self.path("share/troupe/*.proto")):
                run("protoc-c", "--c_out=" + out, "-I", os.path.dirname(path), path)
                with open(path) as file:
                    self.assertRegex(file.read(), r'(?s)option go_package.*option java_package = "io\.troupe\.proto')
            self.assertIn("work.pb-c.h", os.listdir(out))

    def test_pages_and_headers_lead_to_what_is_there(self):
        folder = self.path("share/doc/troupe")
        pages = glob.glob("**/*.md", root_dir=folder, recursive=True)
        self.assertEqual(dead_links(pages, folder), [])
        named = set()
        for path in glob.glob(self.path("include/troupe/*.h")) + glob.glob(self.path("share/troupe/**/*.*"),
                                                                           recursive=True):
            with open(path) as file:
                named.update(re.findall(r"\bdocs/([\w/]+\.md)\b", file.read()))
        self.assertIn("processes.md", named)
        self.assertLessEqual(named, set(pages))

    def test_the_service_goes_on_trying_and_lowers_priorities(self):
        with open(self.path("lib/systemd/system/trouped.service")) as file:
            unit, service = file.read().split("[Service]")
        self.assertIn("\nStartLimitIntervalSec=0\n", unit)
        allowed = set()
        for words in re.findall("^SystemCallFilter=(.*)$", service, re.M):
            if words.startswith("~"):
                allowed -= {"setpriority", "sched_setscheduler"} if "@resources" in words else set()
            else:
                allowed |= set(words.split())
        self.assertLessEqual({"setpriority", "sched_setscheduler"}, allowed)

    def test_nothing_names_another_place(self):
        for name in ("lib/pkgconfig/troupe.pc", "lib/systemd/system/trouped.service"):
            with open(self.path(name)) as file:
                text = file.read()
            self.assertIn(PREFIX, text)
            self.assertNotIn("@PREFIX@", text)
            self.assertNotIn(self.dest, text)

    def test_a_program_runs_with_the_shared_library(self):
        program = os.path.join(self.dest, "shared")
        run("cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-o", program, self.source,
            *self.flags("--cflags", "--libs"))
        self.talk(program, {"LD_LIBRARY_PATH": self.path("lib")})

    def test_a_program_runs_with_the_static_library(self):
        program = os.path.join(self.dest, "static")
        libraries = [word for word in self.flags("--libs", "--static") if word != "-ltroupe"]
        run("cc", "-std=c11", "-o", program, self.source, *self.flags("--cflags"),
            self.path("lib/libtroupe.a"), *libraries)
        self.assertNotIn("libtroupe", run("ldd", program))
        self.talk(program)
        with SafeNode() as node:
            environment = node.environment(node.token("installed", "write"))
            run(program, node.url, env=environment)
            run("cc", "-std=c11", "-o", program, self.source, *self.flags("--cflags"),
                self.path("lib/libtroupe.a"), "-lprotobuf-c", "-lnng")
            without = subprocess.run([program, node.url], env=environment, capture_output=True, text=True)
        self.assertIn("linked without TLS", without.stdout + without.stderr)

    def test_a_module_brings_an_application_with_routes(self):
        source, module = os.path.join(self.dest, "greeter.c"), os.path.join(self.dest, "greeter.so")
        with open(source, "w") as out:
            out.write(MODULE)
        run("cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", module, source,
            *self.flags("--cflags"))
        with unittest.mock.patch.dict(os.environ, TROUPED=self.path("bin/trouped")), \
                Node(args=["--module", module]) as node:
            with urllib.request.urlopen("http://%s:%d/greet/ann" % node.http) as answer:
                self.assertEqual(answer.read(), b"ann")

    def test_the_shop_is_tested_with_the_kit_and_without_a_node(self) -> None:
        shop = shutil.copytree(os.path.join(ROOT, "docs/shop/c"), os.path.join(self.dest, "shop"))
        scratch = tempfile.mkdtemp(dir=self.dest)
        run("make", "-C", shop, "test", env={**self.pkg, "TMPDIR": scratch, "MAKEFLAGS": ""})
        self.assertEqual(os.listdir(scratch), [])
        self.assertNotRegex(run("ldd", shop + "/test_shop"), "rocksdb|nng|cmocka")

    def test_the_kit_and_the_node_have_every_function_of_the_contracts(self) -> None:
        wanted: set[str] = set()
        for header in ("aggregate", "rules", "process", "projection", "model", "route"):
            with open(self.path("include/troupe/%s.h" % header)) as file:
                wanted.update(re.findall(r"^(?!static)\w.*?\b(troupe_\w+)\(", file.read(), re.M))
        self.assertIn("troupe_tx_put", wanted)
        for shown, name in (("-g", "lib/libtroupe-given.a"), ("-D", "bin/trouped")):
            self.assertEqual(wanted - set(run("nm", shown, "--defined-only", self.path(name)).split()), set())

    def test_the_headers_stand_alone(self):
        for header in ("client.h", "aggregate.h", "projection.h", "queue.h", "application.h", "rules.h", "given.h",
                       "metadata.h"):
            source = os.path.join(self.dest, "one.c")
            with open(source, "w") as out:
                out.write("#include <troupe/%s>\n" % header)
            for compiler in (["cc", "-std=c11", "-pedantic"], ["cc", "-x", "c++"]):
                if compiler[-1] == "c++" and shutil.which("c++") is None:
                    continue
                run(*compiler, "-Wall", "-Werror", "-fsyntax-only", source, *self.flags("--cflags"))

    def test_the_libraries_show_troupe_names_only(self):
        for words in (("nm", "-D", "--defined-only", self.path("lib/libtroupe.so.0")),
                      ("nm", "-g", "--defined-only", self.path("lib/libtroupe.a"))):
            names = [line.split()[-1] for line in run(*words).splitlines() if len(line.split()) == 3]
            for name in ("troupe_client_open", "troupe_queue_open"):
                self.assertIn(name, [found.split("@")[0] for found in names])
            others = [name for name in names if not name.lower().startswith("troupe_")]
            self.assertEqual(others, [])

    def test_uninstall_leaves_nothing(self):
        other = tempfile.mkdtemp(prefix="troupe-install-")
        try:
            make("install", other)
            self.assertGreater(len(files_below(other)), 10)
            make("uninstall", other)
            self.assertEqual(files_below(other), [])
        finally:
            shutil.rmtree(other)


if __name__ == "__main__":
    unittest.main()
