"""The packages of build/deb in a bare tree that systemd runs in, with a network of its own."""
import functools
import glob
import json
import os
import re
import shutil
import tempfile
import unittest

from tree import KEPT, ROOT, UNOPTIMIZED, Box, Tree, run, until

RELEASE = "317b280e"
SETTINGS = "/etc/troupe/trouped.conf"
NEW = os.path.join(ROOT, "build", "deb")
BEFORE = os.path.join(KEPT, RELEASE)
MAKE = ["env", "-u", "MAKEFLAGS", "make"]
MAKE_BEFORE = [*MAKE, "WERROR=", "CFLAGS=" + UNOPTIMIZED]


@functools.cache
def release() -> None:
    """It had no packages: its programs, packed as today's are."""
    if not os.path.exists(BEFORE + "/source/Makefile"):
        os.makedirs(BEFORE + "/source", exist_ok=True)
        run("sh", "-c", 'git archive %s | tar -x -C "$0"' % RELEASE, BEFORE + "/source")
    run(*MAKE_BEFORE, f"-j{os.process_cpu_count()}", "deb", "DEB_TREE=" + BEFORE + "/source",
        "DEB_DIR=" + BEFORE + "/deb", "DEB_VERSION=0.4.0+" + RELEASE)


@functools.cache
def machine() -> Tree:
    """With systemd, a compiler, and what the packages say that they need."""
    needs = ", ".join(run("dpkg-deb", "--field", path, "Depends").strip() for path in sorted(glob.glob(NEW + "/*.deb")))
    others = ", ".join(one for one in needs.split(", ") if not one.startswith("troupe"))
    return Tree.bare().after("apt-get update && apt-get satisfy -y --no-install-recommends "
                             f"'systemd, dbus, gcc, make, iproute2, openssl, {others}'")


def own_group() -> str:
    """A new control group below that of this process, for systemd to keep its own in."""
    top = run("findmnt", "--types", "cgroup2", "--first-only", "--noheadings", "--output", "TARGET").strip()
    with open("/proc/self/cgroup") as groups:
        own, = [line[3:].strip() for line in groups if line.startswith("0::")]
    return tempfile.mkdtemp(prefix="troupe-packages-", dir=top + own)


class Lintian(unittest.TestCase):
    def test_finds_nothing(self) -> None:
        self.assertEqual(run("lintian", "--allow-root", "--fail-on", "error,warning", *glob.glob(NEW + "/*.deb")), "")


class Debian(unittest.TestCase):
    def setUp(self) -> None:
        release()
        tree, group, folder = machine(), own_group(), tempfile.mkdtemp(dir=KEPT, prefix="run-")
        os.chmod(group, 0o755)
        self.addCleanup(shutil.rmtree, folder)
        self.addCleanup(run, "find", group, "-depth", "-type", "d", "-delete")
        boot = "mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /lib/systemd/systemd --unit=multi-user.target"
        self.box = Box(tree, folder, ["sh", "-c", boot], group=group,
                       env={"container": "other", "DEBIAN_FRONTEND": "noninteractive"},
                       binds=[NEW + ":/srv/new:ro", BEFORE + ":/srv/before:ro"])
        self.addCleanup(self.box.close)
        self.sh = self.box.sh
        until("systemd runs", lambda: self.box.succeeds("systemctl is-active multi-user.target"))

    def install(self, files: str = "/srv/new/*.deb") -> str:
        return self.sh("apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold %s 2>&1" % files)

    def unit(self, name: str) -> str:
        return self.sh("systemctl show --value --property %s trouped" % name)

    def serves(self) -> None:
        self.sh("troupe types --timeout 60 || { journalctl -u trouped -n 30; false; }")

    def start(self) -> None:
        self.sh("systemctl enable --now trouped")
        self.serves()

    def set(self, *lines: str) -> None:
        """In place of a line with that name, as one does with an editor."""
        for line in lines:
            self.sh("sed -i -E 's|^#?%s = .*|%s|' %s" % (line.split()[0], line, SETTINGS))

    def write(self) -> None:
        self.sh("""troupe send account/alice Open; troupe send account/alice Deposit '{"amount": 700}'""")

    def finds_the_data(self) -> None:
        self.serves()
        self.assertEqual(json.loads(self.sh("troupe query account/alice Balance"))["reply"], {"balance": 700})

    def runs(self, program: str) -> None:
        self.sh("cmp /proc/%s/exe %s" % (self.unit("MainPID"), program))

    def test_a_new_installation_waits_for_its_settings_and_has_no_examples(self) -> None:
        self.assertIn("systemctl enable --now trouped", self.install())
        self.assertEqual(self.unit("ActiveState"), "inactive")
        self.assertFalse(self.box.succeeds("test -e /var/lib/troupe"))
        self.assertEqual(self.sh("stat -c '%U %G %a' " + SETTINGS), "root troupe 640")
        self.assertIn(SETTINGS, self.sh("dpkg-query -W -f '${Conffiles}' troupe"))
        self.sh("cd /usr/share; ls man/man1/troupe.1.gz man/man1/trouped.1.gz man/man3/libtroupe.3.gz "
                "bash-completion/completions/troupe zsh/vendor-completions/_troupe fish/*/troupe.fish "
                "doc/troupe/install.md troupe/grafana/troupe.json troupe/prometheus/alerts.yml")
        self.start()
        self.assertEqual(self.sh("stat -c %%U /proc/%s /var/lib/troupe/data" % self.unit("MainPID")), "troupe\ntroupe")
        self.assertNotIn("account", self.sh("troupe types"))
        self.assertEqual(self.sh("systemd-analyze verify trouped.service 2>&1 --man=no"), "")
        exposure = re.findall(r"exposure level for \S+ ([\d.]+)", self.sh("systemd-analyze security trouped"))
        print("exposure", *exposure, end=" ", flush=True)
        self.assertLess(float(exposure[0]), 2.0)

    def test_the_data_outlives_upgrade_removal_and_purge(self) -> None:
        self.install("/srv/before/deb/*.deb")
        self.set("examples = yes")
        self.start()
        self.write()
        before = self.unit("MainPID")
        self.install()
        self.assertNotEqual(self.unit("MainPID"), before)
        self.runs("/usr/bin/trouped")
        self.finds_the_data()

        self.sh("apt-get remove -y troupe")
        self.assertEqual(self.unit("MainPID"), "0")
        self.assertFalse(self.box.succeeds("test -e /usr/bin/trouped"))
        self.install()
        self.start()
        self.finds_the_data()

        self.sh("systemctl stop trouped")
        self.install("--reinstall /srv/new/*.deb")
        self.assertEqual(self.unit("ActiveState"), "inactive")

        self.assertIn("are kept", self.sh("apt-get purge -y troupe"))
        self.assertEqual(self.sh("find /etc /usr -name '*troupe*'; dpkg-statoverride --list '*troupe*' || true"), "")
        self.install()
        self.set("examples = yes")
        self.start()
        self.finds_the_data()

    def test_the_data_of_make_install_is_found(self) -> None:
        """By today's `make install`, and then by the package."""
        run(*MAKE_BEFORE, "install", f"DESTDIR={BEFORE}/before", cwd=BEFORE + "/source")
        run(*MAKE, "install", f"DESTDIR={BEFORE}/now")
        self.sh("cp -r /srv/before/before/usr/local /usr; systemctl daemon-reload; "
                "echo 'TROUPED_OPTIONS=\"--name old\"' > /etc/default/trouped")
        self.start()
        self.write()
        self.sh("test -d /var/lib/private/troupe/data")
        self.sh("cp -rf /srv/before/now/usr/local /usr; systemctl daemon-reload; systemctl restart trouped")
        self.runs("/srv/before/now/usr/local/bin/trouped")
        self.finds_the_data()
        self.sh("systemd-analyze security --threshold=19 trouped")

        self.assertIn("hides this package", self.install())
        self.sh("systemctl disable --now trouped; cd /srv/before/now; find usr/local ! -type d -printf '/%p\\n' | "
                "xargs rm; systemctl daemon-reload")
        self.set("examples = yes")
        self.start()
        self.runs("/usr/bin/trouped")
        self.finds_the_data()
        self.assertEqual(self.sh("find /var/lib/troupe -printf '%u\\n' | sort -u"), "troupe")
        self.assertIn("old", self.sh("troupe cluster status").split())

    def test_a_backup_is_taken_and_put_back_by_root(self) -> None:
        self.install()
        self.set("examples = yes")
        self.start()
        self.write()
        self.sh("""troupe backup /var/backups/troupe; troupe send account/alice Deposit '{"amount": 1}'
            systemctl stop trouped; mv /var/lib/troupe/data /var/lib/troupe/data.old
            troupe restore /var/backups/troupe --data /var/lib/troupe/data
            chown -R troupe: /var/lib/troupe; systemctl start trouped""")
        self.finds_the_data()

    def test_a_module_is_built_tested_and_loaded(self) -> None:
        self.install()
        self.sh("""cp -r /usr/share/doc/troupe/tutorial /root; cd /root/tutorial; protoc-c --c_out=. todo.proto
            cc -o test test_todo.c todo.c todo.pb-c.c $(pkg-config --cflags --libs troupe-given); ./test
            cc -shared -fPIC -o /usr/local/lib/todo.so todo.c todo.pb-c.c $(pkg-config --cflags troupe)
            printf '#include <troupe/client.h>\\nint main(void) { return !troupe_code_name(0); }' > client.c
            cc client.c $(pkg-config --cflags --libs troupe); ./a.out
            cc client.c $(pkg-config --cflags --libs --static troupe | sed s/-ltroupe/-l:libtroupe.a/); ./a.out""")
        self.set("module = /usr/local/lib/todo.so")
        self.start()
        self.assertTrue(json.loads(self.sh("""troupe send todo/home Add '{"text": "milk"}'"""))["ok"])

    def test_keys_and_tokens_of_a_safe_node_outlive_the_upgrade(self) -> None:
        """The node finds the address for its certificate by itself."""
        self.install("/srv/before/deb/*.deb")
        self.sh("ip address add 192.0.2.1/32 dev lo")
        self.set("tls = auto", "rpc = tls+tcp://0.0.0.0:7470", "advertise-rpc = tls+tcp://localhost:7470",
                 "advertise-cluster = tcp://localhost:7471")
        self.sh("systemctl start trouped")
        until("its socket", lambda: self.box.succeeds("troupe types --data /var/lib/troupe/data"))
        self.sh("troupe token add admin --role admin --data /var/lib/troupe/data > /root/token")
        self.sh("cp /var/lib/troupe/data/tls/ca.pem /root")
        self.install()
        self.runs("/usr/bin/trouped")
        self.assertIn("admin", self.sh("troupe whoami --url tls+tcp://192.0.2.1:7470 --token-file /root/token "
                                       "--ca /root/ca.pem --timeout 60"))

    def test_it_comes_back_after_ten_quick_failures(self) -> None:
        """Ten starts that fail, since its port is taken, and ten times killed. A wrong setting is final."""
        self.install()
        self.set("examples = yes")
        self.sh("systemd-run --unit squatter trouped --data /root/other")
        self.serves()
        self.sh("systemctl start trouped")
        until("ten failures", lambda: int(self.unit("NRestarts")) >= 10)
        self.sh("systemctl stop squatter")
        self.serves()
        self.write()
        killed = {"0"}
        for _ in range(10):
            pid = until("a new process", lambda: {self.unit("MainPID")} - killed).pop()
            self.sh("kill -9 " + pid)
            killed.add(pid)
        self.finds_the_data()

        self.set("examples = perhaps")
        self.sh("systemctl restart trouped")
        until("it gives up", lambda: self.unit("ActiveState") == "failed")
        until("it says why", lambda: self.box.succeeds("journalctl -u trouped | grep '%s:.*perhaps'" % SETTINGS))
