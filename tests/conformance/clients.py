"""The clients of a row. Each has one entity, and repeats its command until the answer is final."""
import random
import threading
from dataclasses import dataclass

import troupe_client as wire
from changes import DEFER, Change
from language import Failure

# Clients of "new" entities are upgraded with the first new worker, the others never; no client is rolled back.
ENTITIES = ("old1", "old2", "new1", "new2", "held1", "held2")
TIMEOUT_MS = 500
SHORTEST_PAUSE = .04  # seconds


@dataclass
class Payment:
    ref: str
    entity: str
    amount: int
    bonus: int
    call: wire.Call
    answer: wire.Answer | None = None  # the last one
    tried_in: int = -1  # the round of that answer

    @property
    def final(self) -> bool:
        return self.answer is not None and self.answer.code not in wire.REPEATABLE


class Load:
    """One thread sends rounds, each a command for every entity. `payments` only grows.

    The pause between rounds grows while nobody waits for them, so that a slow machine gets no more work.
    """

    def __init__(self, client: wire.TroupeClient, change: Change, seed: int, longest_pause: float = 3) -> None:
        self._longest_pause = longest_pause
        self.payments: list[Payment] = []
        self.round = 0
        self.upgraded = self.poison = False
        self._client, self._change, self._random = client, change, random.Random(seed)
        self._open: dict[str, Payment] = {}
        self._hurry, self._sending, self._running = threading.Event(), threading.Event(), threading.Event()
        self._in_round = threading.Lock()
        self._closed, self._error = False, ""
        threading.Thread(target=self._run, daemon=True).start()

    def _new_payment(self, entity: str) -> Payment:
        ref, amount, bonus = f"p{len(self.payments)}", self._random.randint(100, 999), self._random.randint(1, 9)
        if self.poison:
            amount, self.poison = 5000, False
        shape = self._change.new_clients if self.upgraded and entity.startswith("new") else self._change.old_clients
        name, fields = shape({"ref": ref, "amount": amount, "bonus": bonus})
        self.payments.append(Payment(ref, entity, amount, bonus,
                                     wire.command("order", entity, name, fields, ref, timeout_ms=TIMEOUT_MS)))
        return self.payments[-1]

    def _send_round(self) -> None:
        self.round += 1
        for entity in ENTITIES:
            if entity not in self._open or self._open[entity].final:
                self._open[entity] = self._new_payment(entity)
        self._sending.set()
        payments = list(self._open.values())
        for payment, answer in zip(payments, self._client.send_batch([payment.call for payment in payments])):
            payment.answer, payment.tried_in = answer, self.round

    def _run(self) -> None:
        pause = SHORTEST_PAUSE
        while self._running.wait() and not self._closed:
            with self._in_round:
                try:
                    if self._running.is_set():
                        self._send_round()
                except (OSError, ValueError) as error:
                    self._error = repr(error)
                    break
            pause = SHORTEST_PAUSE if self._hurry.wait(pause) else min(2 * pause, self._longest_pause)
            self._hurry.clear()
        self._client.close()

    def hurry(self) -> None:
        """Begins the next round now."""
        if self._error:
            raise Failure("the node fails", self._error)
        self._hurry.set()

    def await_calls_in_flight(self) -> None:
        self._sending.clear()
        self.hurry()
        self._sending.wait(60)

    def answered_since(self, since: int) -> dict[str, list[Payment]]:
        """By entity, the payments whose last answer is of a later round."""
        recent = [payment for payment in self.payments if payment.tried_in > since]
        return {entity: [payment for payment in recent if payment.entity == entity] for entity in ENTITIES}

    def set_distant_timer(self) -> None:
        """Makes sure that a timer is pending at every deploy, however slow the machine is. Call it while paused."""
        name, fields = DEFER({"ref": "distant", "amount": 100, "bonus": 1})
        answer = self._client.command("order", "distant", name, {**fields, "delay": 86400})
        if answer.code != wire.OK:
            raise Failure("no timer", answer.error)

    def resume(self) -> None:
        self._running.set()

    def pause(self) -> None:
        self._running.clear()
        with self._in_round:
            pass

    def close(self) -> None:
        self._closed = True
        self._running.set()
