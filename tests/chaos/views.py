"""A view node beside a cluster under faults, itself killed now and then. When the cluster has healed, the
views must say what the streams say: each event had its effect once.
"""
import json
import os
import time

import rig
import wire as w

WAIT_MS = 30000  # to catch up after the faults


class ViewNode:
	def __init__(self, folder, cluster, rnd):
		self.rnd, self.kills, self.events = rnd, 0, 0
		feed = ",".join("tcp://%s:%d" % w.address_of(node) for node in cluster.addresses())
		self.daemon = rig.Daemon(os.path.join(folder, "views"), rig.free_port(), os.path.join(folder, "log.views"),
		                         ["--roles", "view", "--feed", feed, "--projection", "bank_totals",
		                          "--projection", "account_list"])
		self.daemon.start()

	def kill(self):
		self.daemon.kill9()
		self.daemon.start()
		self.kills += 1

	def ask(self, link, projection, query, position="", **parameters):
		call = w.call(1, w.VIEW, projection, "", query, json.dumps(parameters).encode(), json=1,
		              timeout_ms=WAIT_MS, position=position)
		return json.loads(w.ask_one(link, call).payload)["rows"]

	def check(self, streams, position):
		"""Complaints. streams: all that was written since the last check."""
		if not self.daemon.running():
			return [f"VIEWS ended with {self.daemon.process.returncode}:\n{self.daemon.tail()}"]
		link = w.connect(("127.0.0.1", self.daemon.port))
		link.sock.settimeout(WAIT_MS / 1000 + 5)
		self.events += sum(map(len, streams.values()))
		errors = []
		try:
			totals = self.ask(link, "bank_totals", "totals", position)
			found = totals[0]["events"] if totals else 0
			if found != self.events:
				errors.append(f"VIEWS count {found} events, the streams have {self.events}")
			self.ask(link, "account_list", "accounts", position, limit=1)
			for entity, stream in streams.items():
				rows = self.ask(link, "account_list", "account", id=entity)
				shown = [(row["last_seq"], row["balance"]) for row in rows]
				if shown != [(e.seq, e.balance) for e in stream[-1:]]:
					errors.append(f"VIEWS show {entity} at {shown}, its stream ends with {stream[-1:]}")
		except (OSError, w.ReadError) as error:
			errors.append(f"VIEWS do not answer: {error}\n{self.daemon.tail()}")
		finally:
			link.close()
		return errors[:10]

	def stop(self):
		return self.daemon.terminate()

	def abandon(self):
		if self.daemon.running():
			self.daemon.kill9()
