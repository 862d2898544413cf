"""What everything.py does to its cluster. A step's numbers choose among what exists, so any sequence can run."""
import contextlib
import json
import os
import re
import secrets
import shutil
from unittest import mock

from everything_world import BANK, DONE, Name, Wallet, World, run_troupe
from backup_follow import Follower
from backup_standby import Standby
from cluster import SHARDS
from s3_server import S3
from troupe import NotFound, Refused
from troupe_client import fields
from webhook_sender import deliver

STEPS = {}  # each name, with how often it is drawn, and how many numbers it takes


def step(weight):
    def register(function):
        STEPS[function.__name__] = weight, function.__code__.co_argcount - 1
        return function
    return register


class Steps(World):
    follower = standby = None  # the continuous backup of the current history, and its standby
    erasure = None  # the result of the last one
    webhooks = 0

    def choose(self, type, number):
        ids = [id for id in self.live(type) if id != BANK]
        return ids[number % len(ids)] if ids else self.open()

    def payee(self, payer, number):
        """It may be deleted, or lost by a restore."""
        ids = [BANK, *(id for id in self.ids if id != payer)]
        return ids[number % len(ids)]

    # ---- the application

    @step(3)
    def open(self):
        id = "p%03d" % len(self.ids)
        self.ids.append(id)
        self.client.together((BANK, Wallet.book(-100)), (id, Wallet.book(100)))
        self.opened.add(id)
        self.command(id, "Open")
        self.command(BANK, "Transfer", to=id, amount=100)
        return id

    @step(4)
    def pay(self, payer, payee):
        id = self.choose(Wallet, payer)
        with contextlib.suppress(Refused):
            self.client.send(id, Wallet.pay(self.payee(id, payee), 7))

    @step(2)
    def pay_later(self, payer, payee):
        id = self.choose(Wallet, payer)
        with contextlib.suppress(Refused):
            self.client.send(id, Wallet.pay_later(self.payee(id, payee), 5, secrets.token_hex(4)))

    @step(2)
    def pay_together(self, payer, payee):
        id = self.choose(Wallet, payer)
        with contextlib.suppress(Refused, NotFound):
            self.client.together((id, Wallet.book(-3)), (self.payee(id, payee), Wallet.book(3)))

    @step(3)
    def transfer(self, payer, payee):
        id = self.choose("account", payer)
        self.command(id, "Transfer", to=self.payee(id, payee), amount=11)

    @step(3)
    def webhook(self, number):
        """Sends a new message after all earlier ones, of which a restore may have lost the last."""
        rule = {"entity": "calculator/sum", "command": "{value.do}", "data": "{value.with}"}
        self.call("inlet", "add", "pay", "--from", "webhook:standard", "--map", json.dumps(rule))
        self.webhooks += 1
        for n in range(self.webhooks + 1):
            value = {"do": "Update" if n else "Create", "with": {"value": n, **({"operation": "ADD"} if n else {})}}
            node = self.nodes[(number + n) % len(self.nodes)]
            self.wait("the webhook was accepted",
                      lambda: deliver(node, "pay", f"m{n}", value, now=self.now_ms() / 1000) == "accepted")
        self.assertEqual(self.call("query", "calculator/sum", "Value").answer["seq"], self.webhooks + 1,
                         "a webhook was lost or doubled")

    @step(5)
    def note(self, number):
        id, value = self.choose(Wallet, number), secrets.token_hex(12)
        self.client.send(id, Wallet.note(value))
        self.planted[value] = id

    @step(2)
    def mail(self, number, refusal):
        """A third of the mail is parked."""
        id, value = self.choose(Wallet, number), secrets.token_hex(12)
        self.takes_mail = refusal % 3 != 0
        self.client.send(id, Wallet.mail(self.receiver.url("/mail"), value))
        self.planted[value] = id
        self.mailed.add(value)

    @step(1)
    def retry_mail(self):
        self.takes_mail = True
        self.attempt("effects", "retry", "--all")

    @step(3)
    def rename(self, number):
        id, value = self.choose(Wallet, number), secrets.token_hex(12)
        old = self.client.state(Wallet, id).name
        self.client.together((id, Wallet.rename(value)),
                             *(Name.rename(old, value, id) if old else [Name.claim(value, id)]))
        self.planted[value] = id
        self.renamed.add(value)

    @step(1)
    def import_all(self):
        """Imports one more wallet, and repeats the earlier imports."""
        id, value = "i%03d" % len(self.ids), secrets.token_hex(12)
        self.ids.append(id)
        self.imported.append({"type": "wallet", "id": id, "seq": 1, "event": "Noted", "data": {"address": value},
                              "timeMs": self.now_ms()})
        self.planted[value] = id
        run_troupe("import", "-", url=self.url, stdin="".join(json.dumps(one) + "\n" for one in self.imported))
        self.assertIn(id, self.live(Wallet))
        self.check_files(self.gone(), "an import has brought a value back")

    @step(2)
    def deploy(self):
        """Every second one is a rollback."""
        self.release = "unmarked" if self.release == "marked" else "marked"
        self.kill_worker()

    @step(1)
    def change_rate(self):
        """A deploy that changes what evolve computes, and no digest."""
        self.rate = 2
        self.kill_worker()

    @step(2)
    def days(self, number):
        """The daily sweep then runs beside the next steps."""
        self.owe()
        self.set_clock(self.days_ahead + (1, 2, 9, 36)[number % 4])
        # For up to a second, the last readings of its peers outvote a node's clock. Moments must be in cluster time.
        leapt_ms = self.now_ms()
        self.wait("all leaders have the new time", lambda: all(
            dict(fields(self.wire.query("$log", str(log), "End", json=False).payload)).get(4, 0) >= leapt_ms
            for log in ("meta", *range(SHARDS))))

    # ---- removal

    @step(2)
    def close(self, number):
        id = self.choose(Wallet, number)
        self.settle()
        balance = self.client.state(Wallet, id).balance
        self.client.together((id, Wallet.book(-balance)), (BANK, Wallet.book(balance)))
        self.client.send(id, Wallet.close())
        self.closed.add(id)

    @step(2)
    def delete(self, number):
        id = self.choose("account", number)
        self.settle()
        if balance := self.balance(id):
            self.command(id, "Transfer", to=BANK, amount=balance)
        self.settle()
        self.owe()
        self.wire.query("$consumers", "transfers", "Wait", {"position": self.end_of_feed(), "wait_ms": 5000})
        self.attempt("delete", "account/" + id, "--why", "closed", "--now")

    def end_of_feed(self):
        return self.client.page("account", limit=10_000).position

    @step(4)
    def sweep(self):
        self.owe()
        gone = self.closed - set(self.live(Wallet))
        if self.attempt("sweep", "--now").code == DONE:
            self.swept |= {value for value, id in self.planted.items() if id in gone} - self.mailed - self.copied
            self.check_names(is_swept=True)
            self.check_files(self.swept, "the sweep is complete, and a deleted value is in a file")
            self.check_files(self.restored_names, "the sweep is complete, and a restored lock is in a file")
            self.restored_names = set()

    def gone(self):
        return [*self.swept, *self.erased.keys() - self.restored_mail - self.restored_names]

    @step(4)
    def erase(self, number):
        id = self.choose(Wallet, number)
        self.owe()
        values = [value for value, owner in self.planted.items() if owner in (id, id + "-copy")]
        self.erasure = self.attempt("erase", "wallet/" + id, "--why", "asked", timeout="10")
        if self.erasure.code == DONE:
            self.check_erased(values)
        else:
            self.half_erased |= {Name.id(value) for value in values}

    @step(1)
    def redact(self, number):
        id, value = self.choose(Wallet, number), secrets.token_hex(12)
        seq = self.client.send(id, Wallet.note(value)).seq
        self.planted[value] = id
        self.owe()
        if self.attempt("redact", "wallet/" + id, str(seq), "--set", "address=removed", "--why", "a password",
                        timeout="10").code == DONE:
            self.check_erased([value])

    def check_erased(self, values):
        counts = {name: len(events) for name, events in self.deliveries().items()}
        for value in values:
            self.erased.setdefault(value, counts)
        self.assertEqual([value for value in self.erased if value in str(self.viewed())], [],
                         "the erasure is complete, and a value is in the projection")
        self.check_files(self.erased.keys() - self.restored_mail - self.restored_names,
                         "the erasure is complete, and a value is in a file")
        self.backup()

    @step(1)
    def keep(self):
        self.rules = self.call("keep", "wallet", "1s", "--carry", "Carry", "--json").lines

    @step(1)
    def keep_wrongly(self):
        """The carry command would delete the empty wallet."""
        id = self.open()
        self.client.together((id, Wallet.book(-100)), (BANK, Wallet.book(100)))
        self.owe()
        self.call("keep", "wallet", "1s", "--carry", "Close")
        self.wait("a sweep had sent the carry command",
                  lambda: re.search(f"wallet/{id}:|more such problems", self.attempt("sweep", "--now").err) or
                  id not in self.live(Wallet))
        self.rules = self.call("keep", "wallet", "forever", "--json").lines
        self.settle()

    # ---- consumers

    @step(2)
    def pause_outlet(self):
        self.call("outlet", "pause", "hook")

    @step(2)
    def resume_outlet(self):
        self.call("outlet", "resume", "hook")

    @step(1)
    def stop_reader(self):
        self.stop_programs("reader")

    @step(3)
    def start_reader(self):
        self.start_program("reader")

    @step(1)
    def rebuild_view(self):
        self.attempt("projection", "rebuild", "view")

    # ---- faults, and what follows them

    @step(1)
    def kill_worker(self):
        self.stop_programs("worker")
        self.start_program("worker")

    @step(1)
    def kill_node(self, number):
        node = self.nodes[number % len(self.nodes)]
        node.kill9()
        node.start()
        self.wait_even(len(self.nodes))

    @step(1)
    def damage_store(self, number):
        """The other nodes refill the node."""
        node = self.nodes[number % len(self.nodes)]
        if os.path.exists(os.path.join(node.data, "members.last")):
            node.kill9()
            os.unlink(os.path.join(node.data, "db", "CURRENT"))
            node.start()
            self.wait("the node was refilled", lambda: not os.path.exists(os.path.join(node.data, "refilling")))
            self.wait_even(len(self.nodes))

    @step(2)
    def backup(self):
        self.note_moment()
        if self.follower:
            self.follow()
        else:
            self.call("backup", self.backups, "--keep", "3000d")
        self.backed_up = list(self.moments), self.rules

    @step(1)
    def follow(self):
        """Begins a continuous backup to a bucket and a standby, or kills them and starts them again."""
        if self.follower:
            self.follower.last()  # Both must have outlived all steps since their start.
            self.standby.status()
            for process in self.follower, self.standby:
                process.kill()
                process.wait()
            self.wait("the bucket has served the killed backup", lambda: not self.s3.connections)
        else:
            self.s3 = self.enterContext(S3(in_memory=True))
            self.enterContext(mock.patch.dict(os.environ, self.s3.environment()))
            self.backups, self.moments = f"s3://{self.s3.bucket}/shop", []
        self.follower = self.enterContext(Follower(self.backups, "--keep", "3000d", "--interval", "100ms", "--timeout",
                                                   str(self.patience), env={**os.environ, "TROUPE_URL": self.url}))
        self.wait("the continuous backup has caught up", self.follower.last)
        self.standby = self.enterContext(Standby(self.backups, f"{self.nodes[0].data}-{self.s3.bucket}", "--interval",
                                                 "100ms"))

    @step(1)
    def copy(self):
        """A copy of an empty wallet makes no money. Its values still belong to the original's owner."""
        id, value = "c%03d" % len(self.ids), secrets.token_hex(12)
        self.ids += [id, id + "-copy"]
        self.client.send(id, Wallet.note(value))
        self.planted[value] = id
        self.copied.add(value)
        self.backup()
        self.call("restore", self.backups, "--only", "wallet/" + id, "--as", f"wallet/{id}-copy")

    def lose_cluster(self, survivor=None):
        self.check_deliveries()
        self.stop_programs()
        if self.follower:
            self.follower.stop()
            self.follower = None
            self.standby.kill()
            self.standby = None
        for node in self.nodes:
            node.kill9()
        self.check_kinds(self.nodes[0])
        for node in self.nodes:
            if node is not survivor:
                shutil.rmtree(node.data)

    def go_on_from(self, first):
        first.join = None
        first.start()
        for node in self.nodes:
            if node is not first:
                node.join = first.url
                node.start()
        self.wait_even(len(self.nodes))
        self.assertEqual(self.call("keep", "--json").lines, self.rules, "the retention rules have changed")
        self.connect()
        self.assertEqual([self.state_of("reader"), self.state_of("hook")], ["another history"] * 2)
        self.call("outlet", "remove", "hook")
        self.call("projection", "rebuild", "reader")
        self.begin_history()

    @step(1)
    def restore(self, age):
        """Goes back to the last backup or, if `age` is odd, to a moment before it. Mostly promotes a standby."""
        if self.backed_up is None or self.follower:
            self.backup()
        moments, self.rules = self.backed_up
        first, moment = self.nodes[0], moments[-1 - age % len(moments)]
        standby = self.standby if age % 4 < 3 else None
        if standby:
            self.wait("the standby has caught up", lambda: standby.status()["state"] == "following")
        self.lose_cluster()
        words = ["restore", self.backups, "--data", first.data, "--json"]
        if standby:
            standby.wait()
            os.rename(standby.data, first.data)
            words = ["standby", "promote", first.data, "--json"]
        done = run_troupe(*words, "--at", str(moment.time_ms)) if age % 2 else None
        if done is None or "a later sweep" in done.err:
            done, moment = run_troupe(*words), moments[-1]
        self.assertEqual(done.code, DONE, done.err)
        self.opened, self.swept = set(moment.opened), set(moment.swept)
        self.has_held_runs = self.has_held_runs or done.answer.get("heldRuns", 0) > 0
        self.has_held_timers = self.has_held_timers or done.answer.get("heldTimers", 0) > 0
        self.restored_mail |= self.erased.keys() & self.mailed
        self.restored_names = self.erased.keys() & self.renamed
        self.check_files(self.gone(), "a restore has brought a value back", first.data)
        self.go_on_from(first)
        if done.answer.get("heldTimers"):  # Held mail may have erased values.
            self.call("effects", "drop", "--all")

    @step(1)
    def put_back(self):
        """A single node loses one event, which its consumers may have got, to a copy of its directory."""
        node = self.nodes[0]
        if len(self.nodes) > 1:
            return self.recover(0)
        node.kill9()
        shutil.copytree(node.data, copy := node.data + "-copy", symlinks=True, ignore=shutil.ignore_patterns("*.sock"))
        node.start()
        self.client.send(BANK, Wallet.book(0))
        self.lose_cluster()
        shutil.move(copy, node.data)
        self.go_on_from(node)

    @step(1)
    def recover(self, number):
        """The survivor has all records, but the recovery cannot know that."""
        survivor = self.nodes[number % len(self.nodes)]
        self.settle()
        self.check_replicas()
        self.lose_cluster(survivor)
        done = run_troupe("cluster", "recover", survivor.data)
        self.assertEqual(done.code, DONE, done.err)
        self.go_on_from(survivor)
        self.client.wait_for("transfers", self.end_of_feed())
        self.settle()
