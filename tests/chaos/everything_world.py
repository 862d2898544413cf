"""The cluster of everything.py, with its workers and consumers, and what must hold of them."""
import dataclasses
import json
import os
import subprocess
import sys
import time

sys.path.insert(1, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))
import everything_app as app  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from everything_app import Wallet  # noqa: E402
from node import let_the_clock_move, until  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Client  # noqa: E402
from troupe_client import OK, RetryingClient  # noqa: E402

BANK = "bank"
MONEY = 1_000_000  # in the wallets, and as much in the built-in accounts. No step adds or takes any.


@dataclasses.dataclass
class Moment:
    """What a restore to this time must have, and must not have."""
    time_ms: int
    opened: frozenset
    swept: frozenset


class World(ClusterTest):
    patience = 60
    has_held_runs = False  # A restore holds the runs of erased entities for the operator.

    def begin(self, node_count):
        self.receiver = self.enterContext(Receiver())
        self.start(node_count, "--effects-allow", self.receiver.destination, "--journal", "1M")
        self.read_file = os.path.join(self.directory, "read.jsonl")
        open(self.read_file, "w").close()
        self.programs = {}
        self.addCleanup(self.stop_programs)
        self.ids, self.opened, self.closed = [], set(), set()
        self.planted = {}  # each value, with its wallet
        self.swept = set()  # the values of deleted wallets that no node has any more
        self.erased = {}  # each erased value, with the number of events that each consumer had got by then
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
        self.wait("the worker has joined", lambda: self.state_of("payments") == "running")

    def begin_history(self):
        """The consumers start with the first event. There is no backup of this cluster yet."""
        self.firsts = {name: len(events) for name, events in self.deliveries().items()}
        self.owed, self.moments, self.backed_up = set(), [], None
        self.excused = set()  # the events that the operator was told the subscription may miss
        self.backups = os.path.join(self.directory, "backups-%d/" % time.time_ns())
        self.call("outlet", "add", "hook", "--to", self.receiver.url(), "--type", "wallet")
        self.start_program("reader")
        self.wait("the subscription runs", lambda: self.state_of("reader") == "running")
        self.note_moment()

    def note_moment(self):
        let_the_clock_move()
        self.moments.append(Moment(time.time_ns() // 10**6, frozenset(self.opened), frozenset(self.swept)))
        let_the_clock_move()

    # ---- programs and calls

    def start_program(self, name):
        if name not in self.programs:
            with open(os.path.join(self.directory, name + ".log"), "a") as log:
                self.programs[name] = subprocess.Popen(
                    [sys.executable, app.__file__, *([self.read_file] if name == "reader" else [])],
                    env={**os.environ, "TROUPE_URL": self.url}, stderr=log)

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
        self.assertFalse(result.code != DONE and "is complete" in result.out,
                         f"troupe {words[0]} says complete, and exits with {result.code}")
        if "subscription reader has no worker" in result.err:
            self.excused |= self.owed - {(event.id, event.seq) for event in self.client.feed(Wallet, follow=False)}
        return result

    def command(self, id, name, **fields):
        return self.wire.command("account", id, name, fields)

    def listed(self, name):
        listed = self.wire.query("$consumers", name, "List", {})
        return next(iter(listed.payload.get("consumers", [])), {}) if listed.code == OK else {}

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
            return set(sums.values()) == {MONEY}

        try:
            self.wait("all money had arrived", is_settled)
        except ValueError as created:
            self.fail(created)
        self.assertLessEqual(self.opened - self.closed, set(self.live(Wallet)), "a wallet has vanished")

    # ---- consumers

    def deliveries(self):
        with open(self.read_file) as file:
            read = [json.loads(line) for line in file if line.endswith("\n")]
        posted = [{**event, "place": (event["shard"], event["offset"], event["seq"])}
                  for request in list(self.receiver.requests) for event in json.loads(request.body)]
        return {"the subscription": read, "the outlet": posted}

    def owe(self):
        """Each event that the feed has now must reach the consumers. Returns those events."""
        events = list(self.client.feed(Wallet, follow=False))
        self.owed |= {(event.id, event.seq) for event in events}
        return events

    def missing(self):
        owed = {"the subscription": self.owed - self.excused, "the outlet": self.owed}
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

    def finish(self):
        self.start_program("reader")
        self.call("outlet", "resume", "hook")
        self.settle()
        self.owe()
        try:
            self.wait("the consumers had all events", lambda: not self.missing())
        except AssertionError as error:
            self.fail(f"events were never delivered: {self.missing()}; {error}")
        self.check_deliveries()
