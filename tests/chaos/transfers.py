#!/usr/bin/env python3
"""Transfers between few accounts of a cluster whose nodes are killed: no cent is made or lost.

    transfers.py [--seconds 60] [--every 5] [--nodes 3] [--clients 32] [--accounts 10] [--seed N]

Clients send money to each other through any node, also to accounts that are opened only in the middle
of the run. Every few seconds a random node is killed with -9 and started again. At rest the balances
have to add up to what was paid in, every transfer that was accepted has arrived once or come back
once, and no account was ever below zero.
"""
import argparse
import collections
import os
import random
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import net
import nodes
import rig
from calc_cluster import TIMING, Anywhere

sys.path.insert(0, os.path.join(rig.ROOT, "tests", "client"))
import troupe_client as tc

DEPOSIT = 100_000
REST_SECONDS = 90  # for what is under way when the clients end


class Bank:
	"""accounts: open from the beginning; late: opened by a client, some time."""

	def __init__(self, addresses, seed, accounts, seconds, prefix=""):
		self.addresses, self.seed, self.seconds = addresses, seed, seconds
		self.accounts = [f"{prefix}a{i}" for i in range(accounts)]
		self.late = [f"{prefix}late{i}" for i in range(max(2, accounts // 2))]
		self.accepted, self.refused, self.repeats, self.failures = {}, 0, 0, []
		self.lock = threading.Lock()

	def client(self, number):
		return Anywhere(self.addresses, random.Random(self.seed * 1000 + number))

	def found(self):
		client = self.client(0)
		for account in self.accounts:
			for name, payload in (("Open", {}), ("Deposit", {"amount": DEPOSIT})):
				answer = client.command("account", account, name, payload, command_id=os.urandom(16))
				assert answer.code == tc.OK, answer
		client.close()

	def send(self, client, rnd):
		source, target = rnd.choice(self.accounts), rnd.choice(self.accounts + self.late)
		name = os.urandom(8).hex()
		amount = rnd.choice((1, rnd.randrange(1, 500), rnd.randrange(1, 2 * DEPOSIT)))
		answer = client.command("account", source, "Transfer", {
			"to": target, "amount": amount, "transfer_id": name}, command_id=os.urandom(16))
		if answer.code not in (tc.OK, tc.REFUSED):
			raise ValueError(f"transfer answered {answer}")
		with self.lock:
			self.refused += answer.code == tc.REFUSED
			if answer.code == tc.OK:
				self.accepted[name] = (source, target, amount)

	def work(self, number):
		rnd, client = random.Random(self.seed + number), self.client(number)
		begin = time.monotonic()
		opens = begin + self.seconds * (number + 1) / (len(self.late) + 1)
		try:
			while time.monotonic() < begin + self.seconds:
				if number < len(self.late) and time.monotonic() > opens:
					client.command("account", self.late[number], "Open", {}, command_id=os.urandom(16))
					opens = begin + 2 * self.seconds
				self.send(client, rnd)
				time.sleep(rnd.random() * .02)
		except Exception as error:  # a thread's exception must fail the run
			self.failures.append(repr(error))
		finally:
			self.repeats += client.again
			client.close()

	def start(self, clients):
		self.threads = [threading.Thread(target=self.work, args=(i,), daemon=True)
		                for i in range(clients)]
		for t in self.threads:
			t.start()

	def busy(self):
		return any(t.is_alive() for t in self.threads)

	def balance(self, client, account):
		answer = client.query("account", account, "Balance", {})
		return answer.payload["balance"] if answer.code == tc.OK else 0

	def wait_at_rest(self):
		"""Until all money is in accounts; what was missing at the end else."""
		client, end = self.client(99), time.monotonic() + REST_SECONDS
		wanted = DEPOSIT * len(self.accounts)
		try:
			while True:
				held = sum(self.balance(client, a) for a in self.accounts + self.late)
				if held == wanted or time.monotonic() > end:
					return wanted - held
				time.sleep(.1)
		finally:
			client.close()

	def ledgers(self):
		"""account -> its events, oldest first"""
		ledgers = {}
		client = tc.RetryingClient(",".join("tcp://%s:%d" % a for a in self.addresses), deadline_s=60)
		for account in self.accounts + self.late:
			ledgers[account], at = [], 1
			while True:
				try:
					page = client.events("account", account, at, limit=1000)
				except tc.CallFailed as error:
					if error.answer.code == tc.NOT_FOUND:
						break
					raise
				if not page.events:
					break
				ledgers[account] += page.events
				at = page.next_seq
		client.close()
		return ledgers


DELTA = {"MoneyDeposited": 1, "TransferDebited": -1, "TransferCredited": 1, "TransferReverted": 1}


def check_prefixes(account, events):
	"""What is wrong with one account's ledger, each event by itself."""
	balance = 0
	for i, event in enumerate(events):
		balance += DELTA.get(event.manifest, 0) * event.payload.get("amount", 0)
		if event.seq != i + 1:
			return [f"{account}: event {event.seq} where {i + 1} was expected"]
		if balance < 0 or balance != event.payload.get("balance", 0):
			return [f"{account}: {event.manifest} {event.seq} leaves {balance}, says {event.payload}"]
	return []


def check(accepted, ledgers):
	"""What is wrong, in words. Each accepted transfer left once, and arrived or came back once."""
	wrong, steps = [], collections.defaultdict(list)
	for account, events in ledgers.items():
		wrong += check_prefixes(account, events)
		for event in events:
			if "transfer_id" in event.payload:
				steps[event.payload["transfer_id"]].append((event.manifest, account, event.payload["amount"]))
	for name, (source, target, amount) in accepted.items():
		left, done = ("TransferDebited", source, amount), ("TransferCredited", target, amount)
		if sorted(steps[name]) not in (sorted([left, done]),
		                               sorted([left, ("TransferReverted", source, amount)])):
			wrong.append(f"transfer {name} of {amount} from {source} to {target}: {steps[name]}")
	wrong += [f"transfer {name} was never accepted" for name in steps.keys() - accepted.keys()]
	return wrong


def plant(accepted, ledgers, rnd):
	"""A checker that finds nothing is worth nothing: takes away and doubles an event."""
	missed = []
	for name, change in (("lost", lambda e, i: e[:i] + e[i + 1:]), ("doubled", lambda e, i: e[:i + 1] + e[i:])):
		account = rnd.choice([a for a, events in ledgers.items() if len(events) > 3])
		events = ledgers[account]
		changed = dict(ledgers, **{account: change(events, rnd.randrange(2, len(events)))})
		if not check(accepted, changed):
			missed.append(f"an event of {account} was {name}, and the check did not see it")
	return missed


def kill_now_and_then(cluster, bank, rnd, every):
	kills, begin = 0, time.monotonic()
	while bank.busy():
		cluster.watch()
		if time.monotonic() < begin + (kills + .7) * every:
			time.sleep(.01)
			continue
		node = rnd.choice(cluster.members())
		kills += node.kill9()
		time.sleep(rnd.random() * min(1, every / 4))
		node.start()
		node.wait_ready()
	return kills


def run(got, seed, folder):
	"""(what was found, figures)"""
	rnd = random.Random(seed)
	network = net.make(got.nodes)
	cluster = nodes.Cluster(folder, network, got.nodes, TIMING)
	try:
		cluster.begin(got.nodes)
		cluster.wait_settled(60)
		bank = Bank(cluster.addresses(), seed, got.accounts, got.seconds)
		bank.found()
		bank.start(got.clients)
		kills = kill_now_and_then(cluster, bank, rnd, got.every)
		begin = time.monotonic()
		missing = bank.wait_at_rest()
		rest = time.monotonic() - begin
		ledgers = bank.ledgers()
		wrong = bank.failures[:5] + check(bank.accepted, ledgers)[:20]
		wrong += [f"{missing} cents are missing at rest"] if missing else []
		wrong += plant(bank.accepted, ledgers, rnd) if not wrong else []
		bad = cluster.stop()
		wrong += [f"ended with {bad} after SIGTERM"] if bad else []
	finally:
		cluster.kill()
		network.close()
	reverted = sum(e.manifest == "TransferReverted" for events in ledgers.values() for e in events)
	return wrong, {"nodes": got.nodes, "kills": kills, "transfers": len(bank.accepted),
	               "refused": bank.refused, "reverted": reverted, "repeats": bank.repeats,
	               "at_rest_after_s": f"{rest:.1f}", "cents": "none made, none lost"}


def main():
	args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
	args.add_argument("--seconds", type=float, default=60)
	args.add_argument("--every", type=float, default=5, help="seconds between kills")
	args.add_argument("--nodes", type=int, default=3)
	args.add_argument("--clients", type=int, default=32)
	args.add_argument("--accounts", type=int, default=10)
	args.add_argument("--seed", type=int)
	got = args.parse_args()
	seed = rig.seed_of(got.seed)
	print(f"transfers: seed {seed}", flush=True)
	with rig.Scratch("transfers") as scratch:
		try:
			wrong, figures = run(got, seed, os.path.join(scratch.path, "cluster"))
		except (RuntimeError, OSError) as error:
			wrong, figures = [f"{type(error).__name__}: {error}"], {}
		for w in wrong:
			print(f"FOUND {w}", flush=True)
		scratch.keep |= bool(wrong)
		if not wrong:
			rig.show("transfers", figures)
	return 1 if wrong else 0


if __name__ == "__main__":
	sys.exit(main())
