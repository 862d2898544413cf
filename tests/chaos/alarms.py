"""Timers and effects beside the load of an epoch, and their check.

The aggregate is that of tests/fixtures/alarm/, which guards against nothing: a ring that comes early, twice or after
its clear stands in its stream. The true time is this process's. Effects go to a receiver here, which fails at times.
"""
import collections
import itertools
import os
import random
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import net
import nodes
import rig

sys.path += [os.path.join(rig.ROOT, "tests", "integration"), os.path.join(rig.ROOT, "tests", "client")]
import receiver as receiving  # noqa: E402
import troupe_client as tc  # noqa: E402

MODULE = os.path.join(rig.ROOT, "build", "release", "tests", "fixtures", "alarm", "alarm.so")
RESTORED = ["--module", MODULE, "--effects-allow", "nobody.invalid"]  # so every effect is parked without a request
CLIENTS, ENTITIES, NAMES = 3, 8, 4
BURST, BURST_MS = 250, 100  # timers of one entity, and the time over which they are due
FAR_MS = 30 * 60_000  # rings only if a clock that is an hour ahead is believed
BELIEVED_MS = 500  # docs/timers.md: a clock that is wrong by less counts
TURN_MS = 50  # the time of a command is that of its worker's turn, which may have begun before it was sent
REST_SECONDS = 90

Streams = dict[str, list[tc.Event]]


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Receiver(receiving.Receiver):
    """At this process's end of the network. Notes the keys that each body came with; some first requests fail."""

    def __init__(self, network: Any, seed: int) -> None:
        self.keys: dict[str, list[str]] = {}
        self.rnd = random.Random(seed)
        super().__init__(self.note, host=network.address(net.HERE) if network.can_cut else "127.0.0.1")

    def note(self, request: receiving.Request) -> int:
        keys = self.keys.setdefault(request.body.decode(), [])
        keys.append(request.key)
        luck = self.rnd.random() if len(keys) == 1 else 1
        if luck < .03:
            raise ConnectionError("it hangs up")
        return 503 if luck < .1 else 200


def equip(cluster: nodes.Cluster, seed: int) -> Receiver:
    """Before its nodes start: they get the aggregate, a receiver and clocks that can be set."""
    receiver = Receiver(cluster.network, seed)
    cluster.options += ["--module", MODULE, "--effects-allow", receiver.destination]
    cluster.weather = rig.shim("fixtures/weather/weather.c")
    return receiver


# ---- the check ----

class Timer(NamedTuple):
    mark: int
    round: int
    due_ms: int  # as its event says
    earliest_ms: int  # by the true clock
    set_ms: int  # the time of the command that set it


class Order(NamedTuple):
    entity: str
    earliest_ms: int = 0
    every_ms: int = 0


class Evidence(NamedTuple):
    orders: dict[int, Order]  # by mark; all were acknowledged
    streams: Streams
    seen_ms: dict[tuple[str, int], int]  # when this process was shown an event, by entity and seq
    keys: dict[str, list[str]]  # of the requests that arrived, by body
    slack_ms: int
    put_off: frozenset[str] = frozenset()  # the keys of effects whose retry a wrong clock has delayed


class Verdict:
    """Plays the streams. `wrong`: (kind, text); `set`: timers that are still set; `open`: effects without outcome."""

    def __init__(self, evidence: Evidence) -> None:
        self.evidence = evidence
        self.wrong: list[tuple[str, str]] = []
        self.set: dict[tuple[str, str], Timer] = {}
        self.counts: collections.Counter[str] = collections.Counter()
        self.late_ms: list[int] = []
        self.asked: set[str] = set()
        self.outcomes: dict[str, list[dict[str, Any]]] = collections.defaultdict(list)
        for stream in evidence.streams.values():
            for event in stream:
                getattr(self, "on_" + event.manifest)(event, collections.defaultdict(int, event.payload))
        waiting = self.asked - self.outcomes.keys()
        self.put_off = {body for body in waiting if evidence.put_off.intersection(evidence.keys.get(body, ()))}
        self.open = waiting - self.put_off

    def put(self, entity: str, name: str, timer: Timer) -> None:
        self.counts["timers_set"] += 1
        self.counts["replaced"] += (entity, name) in self.set
        self.set[entity, name] = timer

    def on_WasSet(self, event: tc.Event, said: Any) -> None:
        earliest_ms = self.evidence.orders[said["mark"]].earliest_ms
        self.put(event.id, said["name"], Timer(said["mark"], 0, said["due_ms"], earliest_ms, said["time_ms"]))

    def on_WasSetMany(self, event: tc.Event, said: Any) -> None:
        for i in range(said["count"]):
            due_ms = self.evidence.orders[said["mark"]].earliest_ms + i * said["spread_ms"] // said["count"]
            self.put(event.id, f"n{i}", Timer(said["mark"], 0, due_ms, due_ms, said["time_ms"]))

    def on_Cleared(self, event: tc.Event, said: Any) -> None:
        self.counts["cleared"] += self.set.pop((event.id, said["name"]), None) is not None

    def on_Rang(self, event: tc.Event, said: Any) -> None:
        timer = self.set.get((event.id, said["name"]))
        if said["sent"]:
            self.asked.add(said["sent"])
        if timer is None or timer[:2] != (said["mark"], said["round"]):
            self.wrong.append(("DOUBLED", f"{event.id} {event.seq} rings twice, or after its end: {event.payload}"))
            return
        del self.set[event.id, said["name"]]
        true_ms = min(said["time_ms"], self.evidence.seen_ms.get((event.id, event.seq), said["time_ms"]))
        if said["time_ms"] < timer.due_ms or true_ms + self.evidence.slack_ms < timer.earliest_ms:
            self.wrong.append(("EARLY", f"{event.id} {event.seq} rings at {true_ms} for {timer}: {event.payload}"))
        self.counts["rang"] += 1
        self.late_ms.append(said["time_ms"] - max(timer.due_ms, timer.set_ms))
        if said["next_ms"]:
            earliest_ms = timer.earliest_ms + self.evidence.orders[timer.mark].every_ms
            self.put(event.id, said["name"],
                     Timer(timer.mark, timer.round + 1, said["next_ms"], earliest_ms, said["time_ms"]))

    def on_Asked(self, event: tc.Event, said: Any) -> None:
        self.asked.add(said["sent"])

    def on_Relayed(self, event: tc.Event, said: Any) -> None:
        self.asked.add(f"{event.id} relay {said['mark']} {event.seq}")

    def on_Answered(self, event: tc.Event, said: Any) -> None:
        self.outcomes[said["sent"]].append(said)

    def due(self, by_ms: int) -> list[tuple[str, str]]:
        return [("LOST", f"{name} has not rung: {timer}") for name, timer in self.set.items() if timer.due_ms <= by_ms]

    def effects(self) -> Iterator[tuple[str, str]]:
        owners: dict[str, str] = {}
        for body in sorted(self.asked | self.outcomes.keys() | self.evidence.keys.keys()):
            keys, outcomes = set(self.evidence.keys.get(body, ())), self.outcomes.get(body, [])
            if body not in self.asked:
                yield "INVENTED", f"no event asked for '{body}'"
            elif not keys:
                yield "UNSENT", f"'{body}' never arrived: {outcomes}"
            elif body in self.put_off:
                continue
            elif len(outcomes) != 1 or not outcomes[0]["ok"]:
                yield "OUTCOME", f"'{body}' has the outcomes {outcomes}"
            elif keys != {outcomes[0]["key"]} or owners.setdefault(outcomes[0]["key"], body) != body:
                yield "KEY", f"'{body}' came with {keys}, its outcome has {outcomes[0]['key']}"

    def all(self, by_ms: int) -> list[tuple[str, str]]:
        marks = {e.payload.get("mark") for stream in self.evidence.streams.values() for e in stream}
        unstored = [("LOST", f"order {mark} was acknowledged") for mark in self.evidence.orders.keys() - marks]
        return self.wrong + unstored + self.due(by_ms) + list(self.effects())


def plant(evidence: Evidence, by_ms: int) -> list[str]:
    """Each kind of fault into a copy of good evidence. Says which was not found."""
    def last(manifest: str) -> Any:
        return next((e for s in evidence.streams.values() for e in reversed(s) if e.manifest == manifest), None)

    def instead(old: tc.Event, *new: tc.Event, upto: bool = False) -> Evidence:
        stream = evidence.streams[old.id]
        changed = [*stream[:old.seq - 1], *new, *([] if upto else stream[old.seq:])]
        return evidence._replace(streams={**evidence.streams, old.id: changed})

    ring, outcome = last("Rang"), last("Answered")
    if ring is None or outcome is None:
        return ["no timer has rung, or no effect has ended"]
    body, clear = outcome.payload["sent"], ring._replace(manifest="Cleared")
    copies = (
        ("LOST", "has not rung", instead(ring, upto=True)),
        ("DOUBLED", "", instead(ring, ring, ring)),
        ("DOUBLED", "", instead(ring, clear, ring)),
        ("EARLY", "", instead(ring, ring._replace(payload={**ring.payload, "time_ms": ring.payload["due_ms"] - 1}))),
        ("EARLY", "", evidence._replace(seen_ms={(ring.id, ring.seq): ring.payload["due_ms"] - 4 * FAR_MS})),
        ("OUTCOME", "", instead(outcome, outcome, outcome)),
        ("OUTCOME", "", instead(outcome)),
        ("UNSENT", "", evidence._replace(keys={**evidence.keys, body: []})),
        ("KEY", "", evidence._replace(keys={**evidence.keys, body: [*evidence.keys[body], "another"]})),
        ("INVENTED", "", evidence._replace(keys={**evidence.keys, "another": ["another"]})),
    )
    return [f"planted {kind}, which was not found" for kind, words, copy in copies
            if not any(found == kind and words in text for found, text in Verdict(copy).all(by_ms))]


# ---- the load ----

class Alarms:
    """Those of one epoch."""

    def __init__(self, cluster: nodes.Cluster, receiver: Receiver, seed: int) -> None:
        self.cluster, self.receiver, self.seed = cluster, receiver, seed
        self.url = f"http://{receiver.destination}/hook"
        self.entities = [f"e{seed}-{i}" for i in range(ENTITIES)]
        self.marks = itertools.count(1)
        self.orders: dict[int, Order] = {}
        self.seen_ms: dict[tuple[str, int], int] = {}
        self.kills: list[tuple[int, list[str]]] = []  # when, and whose timers were due then
        self.clocks_set = False
        self.failures: list[str] = []
        self.threads: list[threading.Thread] = []
        self.over, self.ended = threading.Event(), threading.Event()
        self.figures: collections.Counter[str] = collections.Counter()
        self.late_ms: list[int] = []

    def client(self, cluster: nodes.Cluster | None = None) -> tc.RetryingClient:
        return tc.RetryingClient(",".join(n.url for n in (cluster or self.cluster).nodes), deadline_s=120, timeout=3)

    def beside(self, work: Callable[..., None], *words: Any) -> threading.Thread:
        def run() -> None:
            try:
                with self.client() as client:
                    work(client, *words)
            except Exception as error:  # A thread's exception must fail the run.
                self.failures.append(f"ALARMS {error!r}")

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def start(self, position: str) -> None:
        self.beside(self.watch, position)
        self.threads += [self.beside(self.work, random.Random(self.seed + i)) for i in range(CLIENTS)]

    def watch(self, client: tc.RetryingClient, position: str) -> None:
        while not self.ended.is_set():
            page = client.feed(position, type="alarm", limit=1000, wait_ms=300, json=False)
            self.seen_ms.update(dict.fromkeys(((e.id, e.seq) for e in page.events), now_ms()))
            position = page.position
            self.ended.wait(0 if page.more else .02)

    def command(self, order: Order, name: str, /, **payload: Any) -> tc.Call:
        mark = next(self.marks)
        if name != "Clear":
            self.orders[mark], payload["mark"] = order, mark
        return tc.command("alarm", order.entity, name, payload, f"alarm-{self.seed}-{mark}".encode())

    @staticmethod
    def send(client: tc.RetryingClient, calls: list[tc.Call]) -> list[tc.Answer]:
        answers: list[tc.Answer] = client.send_batch(calls)
        for call, answer in zip(calls, answers):
            if answer.code != tc.OK:
                raise RuntimeError(f"{call.name} of {call.id}: {tc.CODE_NAMES[answer.code]} {answer.error}")
        return answers

    def choose(self, rnd: random.Random) -> tc.Call:
        entity, name, what = rnd.choice(self.entities), f"t{rnd.randrange(NAMES)}", rnd.random()
        if what < .1:
            return self.command(Order(entity), "Clear", name=name)
        if what < .2:
            return self.command(Order(entity), "Call", url=self.url, body=f"{entity} call {rnd.getrandbits(64)}",
                                timeout_ms=2000)
        if what < .25:
            return self.command(Order(entity), "Relay", url=self.url, to=rnd.choice(self.entities))
        pause_ms = FAR_MS if what < .3 else int(2000 * rnd.random() ** 3)
        order = Order(entity, now_ms() + pause_ms, rnd.choice((0, 0, 0, 20, 200)))
        when = rnd.choice(({"after_ms": pause_ms}, {"at_ms": order.earliest_ms}))
        return self.command(order, "Set", name="far" if pause_ms == FAR_MS else name, every_ms=order.every_ms, times=3,
                            url=rnd.choice(("", "", "", self.url)), **when)

    def work(self, client: tc.RetryingClient, rnd: random.Random) -> None:
        while not self.over.wait(rnd.random() * .15):
            self.send(client, [self.choose(rnd) for _ in range(2)])

    def burst(self, at_ms: int) -> dict[str, int]:
        """Timers of some new entities become due from then on. Gives their shards, as soon as they are set."""
        entities = [f"e{self.seed}-burst{len(self.threads)}-{i}" for i in range(4)]
        calls = [self.command(Order(e, at_ms), "SetMany", count=BURST, at_ms=at_ms, spread_ms=BURST_MS)
                 for e in entities]
        shards: dict[str, int] = {}
        self.threads.append(self.beside(lambda c: shards.update(zip(entities, (a.shard for a in self.send(c, calls))))))
        return shards

    def finish(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()

    def abandon(self) -> None:
        self.over.set()
        self.ended.set()

    # ---- afterwards ----
    def read_on(self, client: tc.RetryingClient, streams: Streams) -> None:
        for entity, stream in streams.items():
            try:
                while events := client.events("alarm", entity, len(stream) + 1, limit=1000).events:
                    stream += events
            except tc.CallFailed as error:
                if error.answer.code != tc.NOT_FOUND:
                    raise

    def at_rest(self, client: tc.RetryingClient, cluster: nodes.Cluster) -> tuple[Verdict, int]:
        """When all has happened that is due within a minute, or when it should have."""
        streams: Streams = {entity: [] for entity in (*self.entities, *(o.entity for o in self.orders.values()))}
        end = time.monotonic() + REST_SECONDS
        while True:
            cluster.watch()
            by_ms = now_ms() + 60_000
            self.read_on(client, streams)
            keys = {body: list(keys) for body, keys in list(self.receiver.keys.items()) if body.split()[0] in streams}
            slack_ms = BELIEVED_MS if self.clocks_set else TURN_MS
            put_off = self.retries_put_off(client) if self.clocks_set else frozenset()
            verdict = Verdict(Evidence(self.orders, streams, self.seen_ms, keys, slack_ms, put_off))
            if self.clocks_set:
                self.allow_for_clocks(client, verdict)
            if not (verdict.open or verdict.due(by_ms)) or verdict.wrong or time.monotonic() > end:
                return verdict, by_ms
            time.sleep(.2)

    def listed(self, client: tc.RetryingClient, entities: Iterable[str]) -> dict[tuple[str, str], int]:
        """When their timers are due, as the cluster says."""
        found = {}
        for entity in entities:
            answer, = self.send(client, [tc.query("$timers", "all", "Timers", {"entity": "alarm/" + entity})])
            found.update({(entity, item["name"]): item["due_ms"] for item in answer.payload.get("items", ())})
        return found

    def retries_put_off(self, client: tc.RetryingClient) -> frozenset[str]:
        """A leader that doubts its clock counts an effect's backoff from the later time too."""
        answer, = self.send(client, [tc.query("$timers", "all", "Effects", {"limit": 1000})])
        return frozenset(item["name"] for item in answer.payload.get("items", ()) if item["state"] == "waiting"
                         and item.get("tries") and item["due_ms"] > now_ms() + FAR_MS)

    def allow_for_clocks(self, client: tc.RetryingClient, verdict: Verdict) -> None:
        """A leader that doubts its clock counts `after` from a later time than that of the command."""
        for name, due_ms in self.listed(client, {entity for entity, _ in verdict.set}).items():
            if name in verdict.set and due_ms > verdict.set[name].due_ms:
                verdict.set[name] = verdict.set[name]._replace(due_ms=due_ms)

    def still_set(self, client: tc.RetryingClient, verdict: Verdict) -> list[tuple[str, str]]:
        """The cluster lists the timers that the streams leave set, and no others."""
        listed = self.listed(client, verdict.evidence.streams)
        wanted = {name: timer.due_ms for name, timer in verdict.set.items()}
        return [("LISTED" if name in listed else "LOST", f"{name} is set for {wanted.get(name)}: {listed.get(name)}")
                for name in listed.keys() | wanted.keys() if listed.get(name) != wanted.get(name)]

    def check(self) -> list[str]:
        """Complaints. Nothing is left that would ring in another epoch."""
        with self.client() as client:
            verdict, by_ms = self.at_rest(client, self.cluster)
            self.ended.set()
            wrong = verdict.all(by_ms) or self.still_set(client, verdict)
            self.send(client, [self.command(Order(entity), "Clear", name=name) for entity, name in verdict.set][:1000])
        self.count(verdict, wrong)
        return self.failures[:5] + ([f"VIOLATION {kind}: {text}" for kind, text in wrong[:20]]
                                    or plant(verdict.evidence, by_ms))

    def check_restored(self, restored: nodes.Cluster) -> list[str]:
        """What was set in a backup rings there, once. Its effects are parked, which is an outcome too."""
        self.seen_ms = {}  # Other events have those numbers there.
        with self.client(restored) as client:
            verdict, by_ms = self.at_rest(client, restored)
            wrong = verdict.wrong + verdict.due(by_ms)
            wrong += [("OUTCOME", f"'{body}' has none") for body in verdict.open]
            return [f"VIOLATION {kind}: {text}" for kind, text in (wrong or self.still_set(client, verdict))[:20]]

    def count(self, verdict: Verdict, wrong: list[tuple[str, str]]) -> None:
        def was_cut(entity: str, kill_ms: int) -> bool:
            times = [e.payload["time_ms"] for e in verdict.evidence.streams[entity] if e.manifest == "Rang"]
            return bool(times) and min(times) <= kill_ms < max(times) - BURST_MS

        kinds = collections.Counter(kind for kind, _ in wrong)
        self.late_ms = verdict.late_ms
        self.figures.update(verdict.counts)
        self.figures.update(
            left_for_later=len(verdict.set),
            put_off_by_clocks=sum(t.due_ms > t.earliest_ms + FAR_MS for t in verdict.set.values())
            + len(verdict.put_off),
            bursts_cut_by_a_kill=sum(was_cut(e, kill_ms) for kill_ms, entities in self.kills for e in entities),
            early=kinds["EARLY"], lost=kinds["LOST"], doubled=kinds["DOUBLED"], effects=len(verdict.asked),
            requests=sum(map(len, verdict.evidence.keys.values())), never_arrived=kinds["UNSENT"],
            not_one_key=kinds["KEY"], not_one_outcome=kinds["OUTCOME"])
