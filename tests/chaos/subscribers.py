"""Subscribers that live through the faults: what each was shown, in what order, is compared with the
streams at the end.

A subscriber follows with long polls. It loses its node, or leaves it, and goes on at another one with
the position it has: it must have seen every event once, in the order of its shard.
"""
import multiprocessing
import pickle
import random
import time

import history as h
import rig
import wire as w

WAIT_MS = 500
PAGES = 40  # at one node, of one that moves on by itself


class Feed:
	"""Everything that is written, from a position."""

	def __init__(self, position):
		self.position = position

	def next(self, link, wait_ms):
		"""Events, and whether there is more now."""
		payload = w.chunk(1, self.position) + w.number(4, 1000) + w.number(5, wait_ms)
		got = w.ask_one(link, w.call(1, w.FEED, payload=payload))
		events, self.position, _, more = w.event_page(got.payload)
		return events, more


class Stream:
	"""One entity."""

	def __init__(self, entity):
		self.entity, self.at = entity, 1

	def next(self, link, wait_ms):
		payload = w.number(1, self.at) + w.number(2, 1000) + w.number(3, wait_ms)
		got = w.ask_one(link, w.call(1, w.EVENTS, "account", self.entity, payload=payload))
		events, _, next_seq, more = w.event_page(got.payload)
		self.at = max(self.at, next_seq)
		return events, more and events


def follow(source, nodes, seed, restless, ended, path):
	"""In a process of its own. `ended`: nothing more is written, and every node shows all of it."""
	rnd, link, pages, moves = random.Random(seed), None, 0, 0
	with open(path, "wb") as out:
		while True:
			last = ended.is_set()
			try:
				if link is None:
					link, pages = w.Link(rnd.choice(nodes), timeout=2.0), 0
				events, more = source.next(link, 0 if last else WAIT_MS)
			except (OSError, w.ReadError):
				if link is not None:
					link.close()
				link, moves = None, moves + 1
				time.sleep(.05)
				continue
			pickle.dump([(s.entity, rig.event(s)) for s in events], out)
			if last and not events and not more:
				break
			pages += 1
			if restless and pages >= PAGES:
				link.close()
				link, moves = None, moves + 1
		pickle.dump(moves, out)


class Subscriber:
	def __init__(self, name, source, nodes, seed, restless, path):
		self.name, self.source, self.path = name, source, path
		self.ended = multiprocessing.get_context("fork").Event()
		self.process = multiprocessing.get_context("fork").Process(
			target=follow, args=(source, nodes, seed, restless, self.ended, path), daemon=True)
		self.process.start()

	def finish(self, seconds=30):
		"""(entity, event) in the order they were shown, and how often it changed its node. None: it
		does not come to an end."""
		self.ended.set()
		self.process.join(seconds)
		if self.process.exitcode != 0:
			self.abandon()
			return None, 0
		seen, moves = [], 0
		with open(self.path, "rb") as f:
			while True:
				try:
					page = pickle.load(f)
				except EOFError:
					return seen, moves
				if isinstance(page, int):
					moves = page
				else:
					seen += page

	def abandon(self):
		self.process.kill()
		self.process.join()


def follow_all(nodes, position, entities, rnd, folder):
	"""Two of the feed, one that stays where it is as long as it can and one that wanders, and two of one
	entity each."""
	sources = [("feed", Feed(position), False), ("wandering feed", Feed(position), True)]
	sources += [(f"stream of {e}", Stream(e), i == 0) for i, e in enumerate(rnd.sample(entities, 2))]
	return [Subscriber(name, source, nodes, rnd.randrange(1 << 30), restless, f"{folder}/subscriber.{i}")
	        for i, (name, source, restless) in enumerate(sources)]


def check(name, seen, streams):
	"""Complaints about one subscriber. streams: all that it was to see."""
	errors = []
	h.check_feed(streams, [(entity, e) for entity, e in seen if entity in streams], errors)
	return [f"SUBSCRIBER {name}: {cid}: {text}" for _, cid, text in errors]


def plant(name, seen, streams, rnd):
	"""Faults in a copy of what was seen; complaints about those that were not found."""
	known = [i for i, (entity, _) in enumerate(seen) if entity in streams]
	if not known:
		return 0, [f"CHECKER saw nothing to plant in: {name}"]
	at = rnd.choice(known)
	copies = {"left out": seen[:at] + seen[at + 1:], "doubled": seen[:at + 1] + seen[at:],
	          "last one lost": seen[:known[-1]]}
	missed = [what for what, copy in copies.items() if not check(name, copy, streams)]
	return len(copies), [f"CHECKER missed an event that was {what}: {name}" for what in missed]
