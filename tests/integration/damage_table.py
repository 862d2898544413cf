#!/usr/bin/env python3
"""One node of three is damaged: nothing is lost, no wrong data is served, an alert shows, and the node heals.

    python3 tests/integration/damage_table.py          a form of each row that no other file tests, in alternating roles
    python3 tests/integration/damage_table.py --all    all forms and erasures, for a leader and, with TLS, a follower

The leader leads the meta group and the affected shard, and the follower neither. Each row holds the repair back
until it has seen the alert. The table has the seconds from the end of that hold until no alert is left.
"""
import contextlib
import hashlib
import multiprocessing
import os
import re
import shutil
import signal
import sqlite3
import ssl
import sys
import time
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
import copied_nodes  # noqa: E402
import damaged_views  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from refills import DAMAGES, live_journal, only, overwrite  # noqa: E402
from repairs import flip, use_up_repairs  # noqa: E402
from sick_nodes import rig  # noqa: E402
from troupe_client import OK, REPEATABLE, CallFailed, RetryingClient, TroupeClient, command, query, view  # noqa: E402

ALL = "--all" in sys.argv
SHARDS = 4
ACCOUNTS = ["a%d" % number for number in range(10)]
VIEW = damaged_views.VIEW
LOST = "has lost data"
WAITS = "the node starts once"
TABLE = []


def ref_of(id, seq):
    return hashlib.shake_128(b"%s/%d" % (id.encode(), seq)).hexdigest(100)


def tables(node, family=None, mark=None):
    """Returns the table files of a column family, or those that have a text."""
    found = []
    for path in sorted(Path(node.data, "db").glob("*.sst")):
        with contextlib.suppress(FileNotFoundError):  # compacted
            if b"name" + family in path.read_bytes() if family else mark.encode() in unpacked.unpacked(str(path)):
                found.append(path)
    return found


def flip_inside(path):
    flip(path, path.stat().st_size // 3)


def cut(path):
    os.truncate(path, path.stat().st_size // 3)


def flip_all(paths):
    assert paths
    for path in paths:
        flip(path, 10)


def forms(*of_a_row):
    return of_a_row if ALL else of_a_row[:1]


class Member(cluster.Member):
    has_tls = False
    journal = "256K"

    @property
    def url(self):
        return "tls+" * self.has_tls + super().url

    @property
    def trigger(self):
        return Path(self.data + ".trigger")

    def command(self):
        return super().command() + ["--shards", str(SHARDS), "--journal", self.journal, "--snapshot-every", "5",
                                    *["--tls", "auto"] * self.has_tls]

    def answers(self):
        return "\nready " in self.screen

    def set_fault(self, fault="open:hang", file="db/REBUILD"):
        """From the next start on, and while the trigger exists. Without `file`, it hits the trigger's own file."""
        self.env.update(rig.faulty(fault, MATCH=os.path.join(self.data, file or ""), TRIGGER=self.trigger,
                                   SAME="" if file else self.trigger))


class Case(cluster.ClusterTest):
    roles = ("leader", "follower")
    has_tls, has_views = False, True

    # ---- the cluster

    def member_at(self, name):
        args = ["--projection", VIEW] if self.has_views else ["--roles", "write"]
        node = Member(self.directory, name, args=args, start=False, timeout=PATIENCE)
        node.has_tls = self.has_tls
        node.set_fault()
        self.addCleanup(node.close)
        self.addCleanup(node.kill9)
        return node

    def setUp(self):
        super().setUp()
        self.access, self.paused, self.turn = {}, None, 0
        self.nodes = [self.member_at("n%d" % number) for number in (1, 2, 3)]
        first = self.nodes[0].start()
        if self.has_tls:
            def issue(*words):
                return re.search(r"troupe_[\w.]+", run_troupe(*words, "--data", first.data, "--timeout", "60").out)[0]

            invitation = issue("cluster", "invite", "--nodes", "3", "--loopback")
            self.access = {"token": issue("token", "add", "test", "--role", "admin"),
                           "ca": shutil.copy(Path(first.data, "tls", "ca.pem"), self.directory)}
            self.enterContext(mock.patch.dict(os.environ, TROUPE_TOKEN=self.access["token"],
                                              TROUPE_CA=self.access["ca"]))
            for node in self.nodes:
                node.args += ["--invite", invitation]
        for node in self.nodes[1:]:
            node.join = first.url
            node.start()
        for node in self.nodes:
            node.join = ",".join(other.url for other in self.nodes if other is not node)
        self.wait_even(3)
        self.client = self.enterContext(RetryingClient(self.url, deadline_s=PATIENCE, **self.access))
        self.seq = 1
        self.send_to_all([command("account", id, "Open", {}) for id in ACCOUNTS])
        self.first_deposits = self.deposit()
        for _ in range(15):
            self.deposit()
        for node in self.nodes:
            last = Path(node.data, "members.last")
            self.until(lambda: last.exists() and last.read_text().count('"key"') == 3)
        self.checkpoint(ACCOUNTS)
        self.restart_all()

    def checkpoint(self, accounts):
        """Moves the first deposits of the accounts into table files. Needs the small journal."""
        def fill(name="Deposit", fields={"amount": 1, "ref": "x" * 1000}):
            self.client.send_batch([command("account", "filler%d" % number, name, fields) for number in range(40)])

        fill("Open", {})
        for node in self.nodes:
            self.until(lambda: all(tables(node, mark=ref_of(id, 2)) for id in accounts) or fill())
        for oldest in [min(Path(node.data, "db").glob("*.journal")) for node in self.nodes]:
            self.until(lambda: not oldest.exists() or fill())  # A stop would abort a checkpoint that has not ended.

    def restart_all(self, *fault, journal="16M"):
        """Empties the caches. With the large journal, no checkpoint or merge moves what a row damages."""
        for node in self.nodes:
            node.terminate()
            node.journal = journal
            node.set_fault(*fault)
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()

    def until(self, look):
        seen = self.wait_for(bool, look)
        return seen or self.fail("%s\n%s\n%s" % (look, self.alerts(), self.logs()))

    def status(self):
        with contextlib.suppress(OSError, CallFailed), RetryingClient(self.url, deadline_s=5, **self.access) as client:
            return client.cluster()
        return None

    def ask(self, node, call, timeout=2):
        """Returns None if the node is unavailable."""
        try:
            with TroupeClient(node.host, node.port, timeout, **self.access) as client:
                return call(client)
        except CallFailed as failure:
            self.assertIn(failure.answer.code, REPEATABLE, failure)
        except OSError:
            pass
        return None

    def awake(self):
        return [node for node in self.nodes if node.running() and node is not self.paused]

    def alerts(self):
        statuses = [self.ask(node, TroupeClient.status) or {} for node in self.awake()]
        return [(one["kind"], one["text"]) for status in statuses for one in status.get("troubles", [])]

    # ---- the data

    def send_to_all(self, calls):
        answers = self.client.send_batch(calls)
        self.assertEqual({one.code for one in answers}, {OK}, "%s\n%s" % (answers, self.logs()))
        return answers

    def deposit(self):
        self.seq += 1
        calls = [command("account", id, "Deposit", {"amount": 1, "ref": ref_of(id, self.seq)},
                         command_id=b"%d" % self.seq) for id in ACCOUNTS]
        self.acks = dict(zip(ACCOUNTS, self.send_to_all(calls)))
        self.assertEqual({one.seq for one in self.acks.values()}, {self.seq})
        return calls

    def serve(self):
        """Commands succeed, and a retry of the oldest ones runs nothing twice."""
        self.assertEqual({one.seq for one in self.send_to_all(self.first_deposits)}, {2})
        self.deposit()

    def check_feed(self, client):
        """Returns true if the feed has all events."""
        seqs, page = dict.fromkeys(ACCOUNTS, 0), None
        while page is None or page.more:
            page = client.feed(page.position if page else "", limit=1000)
            for event in page.events:
                if event.id in seqs:
                    seqs[event.id] += 1
                    self.assertEqual(event.seq, seqs[event.id], event)
                    if event.seq > 1:
                        self.assertEqual(event.payload, {"amount": 1, "balance": event.seq - 1,
                                                         "ref": ref_of(event.id, event.seq)})
        self.assertLessEqual(max(seqs.values()), self.seq)
        return min(seqs.values()) == self.seq

    def check_reads(self, client):
        """Reads from the leader, from the node's own replica and from its view. Returns true if all succeed."""
        answers = client.send_batch([call for id, ack in self.acks.items() for call in (
            query("account", id, "Balance", {}, timeout_ms=300),
            query("account", id, "Balance", {}, timeout_ms=300, stale=True, after=ack.offset),
            view(VIEW, "account", {"id": id}, "%d:%d" % (ack.shard, ack.offset), 300))[:2 + self.has_views]])
        for answer in answers:
            if answer.code not in REPEATABLE:
                self.assertEqual(answer.code, OK, answer)
                rows = answer.payload.get("rows", [answer.payload])
                self.assertEqual([row["balance"] for row in rows], [self.seq - 1], answer)
        return all(answer.code == OK for answer in answers)

    def assert_no_wrong_data(self, is_whole=False):
        """A read may fail, and a feed may end early, unless the cluster is whole."""
        for node in self.awake():
            for check in self.check_reads, self.check_feed:
                self.until(lambda: self.ask(node, check, PATIENCE if is_whole else 1) or not is_whole)

    # ---- a row

    @contextlib.contextmanager
    def row(self, name, outcome="{:.1f} s"):
        """Yields the node to damage. The body ends when nothing holds the repair back any more."""
        role = self.roles[self.turn % len(self.roles)]
        self.turn += 1
        status = self.wait_even(3)
        numbers = {member["name"]: member["node"] for member in status["nodes"] if member["state"] == "up"}

        def has_role(node, shard):
            return (status["groups"][shard]["leader"] == numbers[node.name]) == (role == "leader")

        node = next(node for node in self.nodes if has_role(node, SHARDS))
        self.account = next(id for id, ack in self.acks.items() if has_role(node, ack.shard))
        self.alert, self.logged = "none", len(node.log())
        yield node
        began = time.monotonic()
        self.assert_no_wrong_data()

        def is_well():
            """A rebuilt view has an alert for 10 more minutes."""
            store = (self.ask(node, TroupeClient.status) or {}).get("store")
            return store and not (store["sick"] or store["damage"] or store["refilling"]) and all(
                "has been rebuilt" in text for _, text in self.alerts())

        self.until(is_well)
        node.wait_ready()
        self.wait_even(3)
        TABLE.append((name, role + ", TLS" * self.has_tls, self.alert, outcome.format(time.monotonic() - began)))
        self.assertEqual({"db.damaged", "refilling"} & set(os.listdir(node.data)), set())
        self.serve()
        self.assert_no_wrong_data(is_whole=True)
        self.assertIn(": 0 findings", run_troupe("cluster", "scrub", node.name, url=self.url).out, self.logs())
        self.assertIn("%d equal, 0 differ" % (SHARDS + 1), self.call("cluster", "check").err)
        self.until(lambda: not self.has_tls or "scrub" in run_troupe("audit", url=self.url).out)

    def assert_alert(self, node, kind, words="", provoke=bool):
        def find():
            provoke()
            return [one for one, text in self.alerts()
                    if re.fullmatch(kind, one) and node.name in text and re.search(words, text)]

        # Peers that have just started may give a silent node a minute.
        self.alert = (self.wait_for(bool, find) or self.until(find))[0]
        self.assert_no_wrong_data()

    def assert_logged(self, node, words):
        self.until(lambda: re.search(words, node.log()[self.logged:]))

    def scrub(self, node):
        """Begins the weekly pass now, for damage that no read meets."""
        self.until(lambda: self.ask(node, lambda client: client.cluster("scrub"))
                   or WAITS in node.log()[self.logged:])

    def log_table(self, node):
        return tables(node, mark=ref_of(self.account, 2))[0]

    def journal_record(self, node):
        """Returns a segment and a place in it, which a later group shows to be synced."""
        marks = []
        for _ in range(2):
            self.deposit()
            marks.append(ref_of(self.account, self.seq).encode())
            self.until(lambda: any(marks[-1] in path.read_bytes() for path in Path(node.data, "db").glob("*.journal")))
        return live_journal(node, marks[0])

    @contextlib.contextmanager
    def no_majority(self, node):
        """Holds a refill back."""
        self.paused = next(other for other in self.nodes if other is not node)
        self.paused.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.paused.pid, os.WSTOPPED)
        yield
        self.paused.signal(signal.SIGCONT)
        self.paused = None

    def start_refill(self, node, words=LOST):
        self.serve()
        last = Path(node.data, "members.last")  # A node gets only ten refills a day.
        last.write_text(re.sub(r" \d+", " 0", last.read_text(), count=1))
        with self.no_majority(node):
            node.start(wait=False)
            self.assert_alert(node, "data_damaged", words)

    @contextlib.contextmanager
    def no_repairs(self, node, is_needless=bool):
        """Holds the repair of a log back, which must need no refill. Yields what keeps it so past midnight."""
        use_up_repairs(node)
        yield lambda: use_up_repairs(node)
        Path(node.data, "db", "REPAIRS").unlink()
        self.until(lambda: re.search(r"repaired \S+\.sst", node.log()[self.logged:]) or is_needless())
        self.assertNotIn(LOST, node.log()[self.logged:])


class Rows:
    def test_table_files_and_a_running_node(self):
        for name, damage in (("bit in a log table", flip_inside), ("table file cut", cut),
                             ("table file deleted", os.unlink)):
            with self.row("running: " + name) as node, self.no_repairs(node) as hold:
                table = self.log_table(node)
                damage(table)
                self.assert_no_wrong_data()
                self.scrub(node)
                # If the damage fails the store, the node restarts, and waits for the repair.
                self.assert_alert(node, "data_damaged|node_down", "shard %d: .*%s|does not serve" % (
                    self.acks[self.account].shard, table), hold)
                self.serve()
        self.restart_all("read:EIO", None)
        with self.row("running: bad sector in a log table") as node, self.no_repairs(node) as hold:
            os.link(self.log_table(node), node.trigger)
            self.assert_alert(node, "data_damaged|node_down", "cannot read this part|does not serve",
                              lambda: (hold(), self.ask(node, self.check_feed)))
        node.trigger.unlink()
        for name, family in *forms(("snapshots", b"snapshots"), ("command ids", b"dedupe")), ("the index", b"index"):
            self.restart_all()
            with self.row("bit in " + name) as node:
                node.trigger.touch()  # The request for a rebuild hangs.
                flipped = set()

                def damage():
                    """A compaction may have read a file before its bit flips."""
                    for path in set(tables(node, family)) - flipped:
                        with contextlib.suppress(FileNotFoundError):
                            flip(path, 10)
                        flipped.add(path)
                        self.scrub(node)

                self.assert_alert(node, "data_damaged", r"\.sst", damage)
                self.serve()
                node.trigger.unlink()
            self.assertNotIn(LOST, node.log())
        for name, damage in (("bit in a log table", flip_inside), ("table file cut", cut)) if ALL else ():
            with self.row("stopped: " + name) as node:
                node.kill9()
                with self.no_repairs(node) as hold:
                    table = self.log_table(node)
                    damage(table)
                    node.start(wait=False)
                    self.scrub(node)  # If the start reads the damage, the node waits for the repair.
                    self.assert_alert(node, "data_damaged|node_down", table.name + "|does not serve", hold)
                    self.serve()
        for name, damage in forms(("table file deleted", lambda node: self.log_table(node).unlink()),
                                  ("bit in meta", lambda node: flip_all(tables(node, b"meta")))):
            with self.row("stopped: " + name) as node:
                node.terminate()
                damage(node)
                self.start_refill(node)
        with self.row("running: bit in the journal") as node:
            place = self.journal_record(node)
            with self.no_majority(node):
                Path(node.data, "members.last").write_text("junk")
                flip(*place)
                self.scrub(node)
                self.assert_alert(node, "data_damaged", LOST + r".*\.journal")

    def test_the_other_files_of_a_stopped_node_and_a_failing_sync(self):
        with self.row("stopped: spare, IDENTITY, OPTIONS", "harmless") as node:
            node.terminate()
            spare = only(node, "*.journal")
            flip(spare, spare.stat().st_size - 1)
            flip_all([only(node, "IDENTITY"), only(node, "OPTIONS-*")])
            node.start()
            self.assertNotIn(LOST, node.log())
        for name, damage in forms(("flipped", flip), ("zeroed", lambda path, at: overwrite(path, at, bytes(4096))),
                                  ("cut", os.truncate), ("deleted", lambda path, _: path.unlink())):
            with self.row("stopped: journal " + name) as node:
                place = self.journal_record(node)
                node.kill9()
                damage(*place)
                self.start_refill(node)
        for name, damage in forms(*DAMAGES.items()):
            with self.row("stopped: " + name) as node:
                node.kill9()
                damage(node)
                self.start_refill(node)
        self.restart_all("read:EIO", None)
        for name, find in forms(("the journal", lambda node: self.journal_record(node)[0]),
                                ("SYNCED", lambda node: only(node, "SYNCED"))):
            with self.row("stopped: bad sector in " + name) as node:
                path = find(node)
                node.kill9()
                os.link(path, node.trigger)
                self.start_refill(node, "cannot read this part")
            node.trigger.unlink()
        self.restart_all("sync:EIO", "db")
        with self.row("sync fails", "not by itself: the write's outcome is unknown, so it exits 70") as node:
            node.trigger.touch()
            self.serve()
            self.assertEqual(node.wait(PATIENCE), 70)
            self.assert_logged(node, "storage failed, stopping: .*sync .*: i/o error")
            self.assert_alert(node, "node_down")
            node.trigger.unlink()
            node.start()  # as its supervisor does


class AllRows(Rows):
    """The short form leaves these to sick_nodes.py, copied_nodes.py and damaged_views.py."""
    outgrows = copied_nodes.Copies.outgrows

    def test_a_sick_disk_is_left_alone_until_it_is_well(self):
        for name, fault, words in (("sync hangs", "sync:hang", "writes hang"), ("reads fail", "read:EIO", "reads fail"),
                                   ("reads hang", "read:hang", "reads hang")):
            self.restart_all(fault, "db")
            with self.row(name, "{:.1f} s after the disk") as node:
                node.trigger.touch()
                self.serve()
                self.assert_alert(node, "node_slow", words, lambda: "EIO" in fault and self.ask(node, self.check_feed))
                node.trigger.unlink()

    def test_wrong_directories_and_a_damaged_view(self):
        with self.row("old copy") as node:
            copied_nodes.Copies.put_back(self, node, copied_nodes.Copies.snapshot(self, node, "copy"))
            self.start_refill(node, "old copy")
        with self.row("another cluster's directory", "not by itself: only the operator knows the right one") as node:
            other = self.member_at("other").start()
            other.terminate()
            node.kill9()
            own, node.data = node.data, other.data
            node.start(wait=False)
            if self.has_tls:  # It cannot ask the others for their cluster, but no client trusts its certificate.
                node.wait_ready()
                self.assertRaises(ssl.SSLCertVerificationError, TroupeClient, node.host, node.port, **self.access)
                node.kill9()
            else:
                self.assertEqual(node.wait(PATIENCE), 1)
                self.assert_logged(node, "cluster %s, but .* cluster " % self.until(self.status)["cluster"])
            self.serve()
            self.assert_alert(node, "node_down")
            node.data = own
            node.start()
        with self.row("all three cloned, other addresses", "harmless: the clones exit"):
            clones = [self.member_at("clone-" + node.name) for node in self.nodes]
            for node, clone in zip(self.nodes, clones):
                copied_nodes.Copies.snapshot(self, node, clone.name)
            for clone in clones:
                clone.start(wait=False)
            for clone in clones:
                self.assertEqual((clone.wait(PATIENCE), "it is a clone" in clone.log()), (1, True), clone.log())
        with self.row("wiped, same address") as node:
            node.kill9()
            shutil.rmtree(node.data)
            self.serve()
            self.assert_alert(node, "node_down")
            node.start(wait=False)
        with self.row("bit in a view") as node:
            node.terminate()
            path = damaged_views.Case.live_file(self, node)
            with contextlib.closing(sqlite3.connect(path)) as db:
                db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            flip(path, damaged_views.page_of(path, "accounts") + damaged_views.PAGE - 20)
            node.start()
            self.assert_alert(node, "data_damaged", VIEW, lambda: self.ask(node, self.check_reads))


class Erasures:
    has_views = False  # An erasure is not complete until the operator has rebuilt them.

    def plant(self, prefix):
        """Returns an account in each shard, whose personal data is in the table files of all nodes."""
        self.restart_all(journal="256K")
        people = {}
        for number in range(100):
            if len(people) < SHARDS:
                id = prefix + str(number)
                people.setdefault(self.client.command("account", id, "Open", {}).shard, id)
        self.send_to_all([command("account", id, "Deposit", {"amount": 1, "ref": ref_of(id, 2)})
                          for id in people.values()])
        self.checkpoint(people.values())
        self.restart_all("open:hang", "members.last")
        return people

    def erase(self, person, seconds):
        return run_troupe("erase", "account/" + person, "--why", "test", "--timeout", str(seconds), url=self.url)

    def holders(self, person, nodes):
        return unpacked.found([ref_of(person, 2)], *(node.data for node in nodes))

    def assert_erased(self, person):
        self.until(lambda: self.erase(person, 20).code == DONE)
        self.assertEqual(self.holders(person, self.nodes), {})

    def test_erased_data_stays_in_no_damaged_file_and_does_not_return(self):
        people = self.plant("ann")
        with self.row("erasure between damage and repair") as node:
            person = people[self.acks[self.account].shard]
            table, = tables(node, mark=ref_of(person, 2))
            # The erasure's compaction replaces the file without a repair if the damaged block is cached.
            with self.no_repairs(node, lambda: not table.exists()) as hold:
                flip_inside(table)
                self.scrub(node)
                self.assert_alert(node, "data_damaged", table.name, hold)

                def is_erased_elsewhere():
                    hold()
                    self.assertFalse(self.erase(person, 3).code == DONE and table.exists())
                    return not self.holders(person, set(self.nodes) - {node})

                self.until(is_erased_elsewhere)
            self.assert_erased(person)
        self.assertEqual(self.holders(person, self.nodes), {})

        person = self.plant("bob")[0]
        with self.row("erasure while db.damaged exists") as node:
            node.kill9()
            DAMAGES["CURRENT deleted"](node)
            node.trigger.touch()  # The thread that deletes db.damaged hangs.
            node.start(wait=False)
            self.assert_alert(node, "data_damaged", "groups left: 0")

            def is_only_set_aside():
                said = self.erase(person, 3)
                self.assertNotEqual(said.code, DONE)
                return "db.damaged" in said.out + said.err and all(
                    "db.damaged" in path for path in self.holders(person, self.nodes)[ref_of(person, 2)])

            self.until(is_only_set_aside)
            node.trigger.unlink()
            self.assert_erased(person)


if ALL:
    class Leader(AllRows, Case):
        roles = ("leader",)

    class Follower(AllRows, Case):
        roles, has_tls = ("follower",), True

    class LeaderErasures(Erasures, Case):
        roles = Leader.roles

    class FollowerErasures(Erasures, Case):
        roles, has_tls = Follower.roles, True
else:
    class Alternating(Rows, Case):
        pass


def run(*classes):
    done = unittest.main(argv=[*(word for word in sys.argv if word != "--all"), *classes], exit=False)
    return done.result.wasSuccessful(), TABLE


if __name__ == "__main__":
    if ALL:  # Side by side, because they mostly wait.
        with multiprocessing.get_context("fork").Pool(4, maxtasksperchild=1) as pool:
            results = pool.map(run, ("Leader", "Follower", "LeaderErasures", "FollowerErasures"), 1)
    else:
        results = [run()]
    for line in ("row", "role", "alert", "healed after"), *sorted(row for _, rows in results for row in rows):
        print("%-36s %-14s %-13s %s" % line)
    sys.exit(not all(passed for passed, _ in results))
