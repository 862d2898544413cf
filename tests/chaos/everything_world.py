"""The cluster of everything.py, with its workers and consumers, and what must hold of them."""
import contextlib
import dataclasses
import glob
import json
import os
import re
import sqlite3
import subprocess
import sys
import time
from unittest import mock

sys.path.insert(1, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))
import everything_app as app  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from effects import save  # noqa: E402
from everything_app import Name, Wallet  # noqa: E402
from node import ROOT, let_the_clock_move, until  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Client  # noqa: E402
from troupe_client import OK, RetryingClient  # noqa: E402
from webhook_sender import SECRET  # noqa: E402

BANK = "bank"
MONEY = 1_000_000  # in the wallets, and as much in the built-in accounts. No step adds or takes any.
STAND_IN = re.compile(r"erased-\d+-\d+")
MISSED = "events were removed before they were read"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-XX:+UseSerialGC", "-Xmx256m"]


@dataclasses.dataclass
class Moment:
    """What a restore to this time must have, and must not have."""
    time_ms: int
    opened: frozenset
    swept: frozenset


class World(ClusterTest):
    patience = 60
    has_held_runs = False  # A restore holds the runs of erased entities for the operator,
    has_held_timers = False  # and their timers.
    release = "marked"
    has_java = False  # The programs are then EverythingApp.java.
    rate = 1  # of a wallet's worth
    takes_mail = True

    def set_clock(self, days):
        """All nodes and commands read this file each time they look at the wall clock."""
        self.days_ahead, path = days, os.path.join(self.directory, "clock")
        with open(path + ".new", "w") as file:
            file.write(f"+{days}d")
        os.replace(path + ".new", path)
        return {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0], "FAKETIME_TIMESTAMP_FILE": path,
                "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0",
                "NO_FAKE_STAT": "1"}

    def now_ms(self):
        return time.time_ns() // 10**6 + self.days_ahead * 86_400_000

    def begin(self, node_count):
        self.enterContext(mock.patch.dict(os.environ, self.set_clock(0)))
        self.receiver = self.enterContext(Receiver(lambda request: 200 if request.path != "/mail" or self.takes_mail
                                                   else 400))
        inlets = [] if app.IS_OLD else ["--inlet-secrets", save(self.directory + "/secrets", f"pay = {SECRET}\n")]
        self.start(node_count, "--effects-allow", self.receiver.destination, "--journal", "1M", *inlets,
                   "--snapshot-every", "3", "--memory", "16K")  # Most entities are then loaded from the state cache.
        self.read_file = os.path.join(self.directory, "read.jsonl")
        open(self.read_file, "w").close()
        self.programs = {}
        self.addCleanup(self.stop_programs)
        self.ids, self.opened, self.closed = [], set(), set()
        self.planted = {}  # each value, with its wallet
        self.swept = set()  # the values of deleted wallets that no node has any more
        self.erased = {}  # each erased value, with the number of events that each consumer had got by then
        self.mailed = set()  # the values that are in an effect too, which outlives a deletion
        self.restored_mail = set()  # the erased ones among them. A restore holds such an effect, and cannot change it.
        self.renamed = set()  # the values that were in the lock of a transaction too
        self.restored_names = set()  # the erased ones among them, whose ended locks a restore has until a sweep
        self.half_erased = set()  # the names that an erasure may have removed from only one of two places
        self.copied = set()  # the values that are in a copy of their wallet too
        self.contradictions = []  # They are reported last, so that they hide no loss of data.
        self.addCleanup(self.assertEqual, self.contradictions, [])  # for tests that do not finish
        self.rules = []
        self.connect()
        self.client.send(BANK, Wallet.book(MONEY))
        self.command(BANK, "Open")
        self.command(BANK, "Deposit", amount=MONEY)
        self.begin_history()

    def connect(self):
        self.client = self.enterContext(Client(self.url, timeout=self.patience))
        self.wire = self.enterContext(RetryingClient(self.url, deadline_s=self.patience))
        self.start_program("worker")
        self.wait("the worker has joined", lambda: self.state_of("payments") == "running" or
                  (self.has_held_runs and self.state_of("payments") == "stopped"))

    def begin_history(self):
        """The consumers start with the first event. There is no backup of this cluster yet."""
        self.firsts = {name: len(events) for name, events in self.deliveries().items()}
        self.owed, self.moments, self.backed_up, self.imported = set(), [], None, []
        self.excused = set()  # the events that the subscription has said it missed
        self.backups = os.path.join(self.directory, "backups-%d/" % time.time_ns())
        self.call("outlet", "add", "hook", "--to", self.receiver.url(), "--type", "wallet")
        self.start_program("reader")
        self.wait("the subscription runs", lambda: self.state_of("reader") == "running")
        self.wait("the projection has joined", lambda: self.state_of("view") not in (None, "no worker"))
        self.wait("the projection was rebuilt", self.rebuilds_view)
        self.note_moment()

    def rebuilds_view(self):
        """It is refused while a rebuild from before the disaster comes to its end."""
        answer = self.attempt("projection", "rebuild", "view", "--wait")
        self.assertNotIn("a worker of another cluster", answer.err)
        return answer.code == DONE

    def note_moment(self):
        let_the_clock_move()
        self.moments.append(Moment(self.now_ms(), frozenset(self.opened), frozenset(self.swept)))
        let_the_clock_move()

    # ---- programs and calls

    def start_program(self, name):
        if name not in self.programs:
            program = [sys.executable, app.__file__]
            if self.has_java:  # SQLite's driver unpacks a library, which a kill leaves behind.
                program = [*JAVA, "-Djava.io.tmpdir=" + self.directory, "-cp",
                           f"{ROOT}/build/java/{self.release}:{ROOT}/build/java/lib/*", "EverythingApp"]
            with open(os.path.join(self.directory, name + ".log"), "a") as log:
                self.programs[name] = subprocess.Popen(
                    [*program, *([self.read_file] if name == "reader" else [])],
                    env={**os.environ, "LD_PRELOAD": "", "TROUPE_URL": self.url, "TROUPE_RELEASE": self.release,
                         "WALLET_RATE": str(self.rate)},
                    stderr=log)

    def stop_programs(self, *names):
        for name in names or list(self.programs):
            if program := self.programs.pop(name, None):
                program.kill()
                program.wait()

    def wait(self, what, look):
        try:
            return until(self, look, self.patience)
        except AssertionError:
            listed = self.wire.query("$consumers", "all", "List", {}).payload
            raise AssertionError(f"in vain waited until {what}; {listed}") from None

    def attempt(self, *words, timeout="30"):
        """Runs a command that may fall short, but must then not say the opposite."""
        result = run_troupe(*words, "--timeout", timeout, url=self.url, timeout=4 * self.patience)
        if result.code != DONE and "is complete" in result.out:
            self.contradictions.append(f"troupe {words[0]} says complete, and exits with {result.code}")
        return result

    def command(self, id, name, **fields):
        return self.wire.command("account", id, name, fields)

    def listed(self, name):
        """The entry with a worker. A restore may bring back one for older tables."""
        listed = self.wire.query("$consumers", name, "List", {})
        entries = listed.payload.get("consumers", []) if listed.code == OK else []
        return max(entries, key=lambda entry: bool(entry["owners"]), default={})

    def state_of(self, name):
        return self.listed(name).get("state")

    def live(self, type):
        return [entity.id for entity in self.client.entities(type)]

    def balance(self, account):
        return self.wire.query("account", account, "Balance").payload.get("balance", 0)

    # ---- money

    def sums(self):
        wallets = [self.client.state(Wallet, id) for id in self.live(Wallet)]
        return {"wallets": sum(wallet.balance for wallet in wallets),
                "accounts": sum(map(self.balance, self.live("account"))),
                "payments": MONEY + sum(wallet.payments for wallet in wallets)}

    def settle(self):
        """Only money that is under way arrives meanwhile, so each sum can only grow."""
        def is_settled():
            sums = self.sums()
            if max(sums["wallets"], sums["accounts"]) > MONEY:
                raise ValueError(f"money was created: {sums}")
            if self.has_held_runs:
                for run in self.attempt("process", "runs", "payments", "--state", "halted").lines:
                    self.attempt("process", "continue", "payments", run["position"])
            if self.has_held_timers:
                for timer in self.attempt("timers", "--failing", "--json").lines:
                    self.attempt("timers", timer["entity"], "--release", timer["name"])
            return set(sums.values()) == {MONEY}

        try:
            self.wait("all money had arrived", is_settled)
        except ValueError as created:
            self.fail(created)
        self.assertLessEqual(self.opened - self.closed, set(self.live(Wallet)), "a wallet has vanished")

    def check_differences(self):
        """The state checks may find only the change of the rate. Nothing else may retire a snapshot."""
        for node in self.nodes:
            for line in re.findall(r".* after event \d+ (?:differs|cannot be replayed).*", node.log()):
                self.assertTrue(self.rate > 1 and re.search("field worth .* differs from a replay", line),
                                f"a state check has blamed a correct program: {line}")

    def worths_are_right(self):
        return all([self.client.query(id, Wallet.has_rate(self.rate)) for id in self.live(Wallet)])

    # ---- unique values

    def check_names(self, is_swept=False):
        """A wallet owns its name. Once the sweeps are complete, no other name has an owner."""
        owners = {id: self.client.query(id, Name.owner_()) for id in self.live(Name)}
        names = {id: self.client.state(Wallet, id).name for id in self.live(Wallet)}
        owned = {Name.id(name): id for id, name in names.items() if name and not STAND_IN.fullmatch(name)}
        owned = {id: owner for id, owner in owned.items() if owners.get(id) or id not in self.half_erased}
        excused = {id for id in self.half_erased if owners.get(id) in names}
        checked = {id for id, owner in owners.items() if owner and is_swept} - excused | owned.keys()
        self.assertEqual({id: owner for id, owner in owners.items() if id in checked}, owned,
                         "the names and their owners differ")

    # ---- consumers

    def viewed(self):
        with contextlib.closing(sqlite3.connect(self.read_file + ".db", timeout=self.patience)) as db:
            return db.execute("SELECT id, seq, data FROM seen").fetchall()

    def help_stopped_consumers(self):
        """A consumer may lack events only if it stops and says so."""
        if MISSED in self.listed("reader").get("error", ""):
            self.excused |= self.owed - {(event.id, event.seq) for event in self.client.feed(Wallet, follow=False)}
            self.attempt("projection", "skip", "reader")
        if MISSED in self.listed("view").get("error", ""):
            self.attempt("projection", "rebuild", "view", "--wait")

    def view_is_whole(self):
        """It has no deleted wallet, and of the others each event from the first that it has."""
        lasts = {id: self.client.state(Wallet, id).context.seq for id in self.live(Wallet)}
        seqs = {}
        for id, seq, _ in self.viewed():
            seqs.setdefault(id, []).append(seq)
        return seqs.keys() == lasts.keys() and all(
            sorted(got) == list(range(min(got), lasts[id] + 1)) for id, got in seqs.items())

    def deliveries(self):
        with open(self.read_file) as file:
            read = [json.loads(line) for line in file if line.endswith("\n")]
        requests = list(self.receiver.requests)
        posted = [{**event, "place": (event["shard"], event["offset"], event["seq"])}
                  for request in requests if request.path != "/mail" for event in json.loads(request.body)]
        mailed = [{"place": request.key, "id": request.body, "seq": 0}
                  for request in requests if request.path == "/mail"]
        return {"the subscription": read, "the outlet": posted, "the receiver of effects": mailed}

    def owe(self):
        """Each event that the feed has now must reach the consumers. Returns those events."""
        events = list(self.client.feed(Wallet, follow=False))
        self.owed |= {(event.id, event.seq) for event in events}
        return events

    def missing(self):
        owed = {"the subscription": self.owed - self.excused, "the outlet": self.owed, "the receiver of effects": set()}
        return {name: lacks for name, events in self.deliveries().items()
                if (lacks := owed[name] - {(event["id"], event["seq"]) for event in events[self.firsts[name]:]})}

    def check_deliveries(self):
        for name, events in self.deliveries().items():
            named = {}
            for event in events[self.firsts[name]:]:
                self.assertEqual(named.setdefault(event["place"], (event["id"], event["seq"])),
                                 (event["id"], event["seq"]), f"{name} got one id for two events")
            for value, counts in self.erased.items():
                self.assertNotIn(value, str(events[counts[name]:]), f"{name} got a value after its erasure")

    def check_files(self, values, what, *directories):
        self.assertEqual(unpacked.found(values, *(directories or [node.data for node in self.nodes])), {}, what)

    def check_kinds(self, node):
        counted = run_troupe("verify", node.data, *([] if app.IS_OLD else ["--kinds"]))
        self.assertEqual(counted.code, DONE, counted.err)

    def check_replicas(self):
        try:
            until(self, lambda: self.attempt("cluster", "check").code == DONE, self.patience)
        except AssertionError:
            self.call("cluster", "check")  # It says where they differ.

    def finish(self):
        self.start_program("reader")
        self.call("outlet", "resume", "hook")
        self.settle()
        self.owe()
        try:
            self.wait("the consumers had all events", lambda: self.help_stopped_consumers() or not self.missing())
        except AssertionError as error:
            self.fail(f"events were never delivered: {self.missing()}; {error}")
        self.wait("the projection had all events", lambda: self.help_stopped_consumers() or self.view_is_whole())
        self.wait("all states were those of today's evolve", self.worths_are_right)
        self.check_differences()
        self.check_deliveries()
        self.check_names()
        self.check_replicas()
        self.assertEqual(self.contradictions, [])
