"""The examples of timers.md and effects.md."""
from dataclasses import dataclass

from troupe import Aggregate, Effect, Timer, command
from troupe.testing import given


@dataclass
class Warned:
    arrived: bool


class Trial(Aggregate):
    # docs: timer
    @command
    def begin(self, email: str) -> Timer:
        return Timer("end", Trial.warn(email), days=14)

    @command
    def buy(self) -> Timer:
        return Timer.clear("end")
    # docs: end

    # docs: effect
    @command
    def warn(self, email: str) -> Effect:
        return Effect("https://api.mail.example/v1/send", json={"to": email}, outcome=Trial.mailed)

    @command
    def mailed(self, ok: bool) -> Warned:
        return Warned(ok)
    # docs: end


# docs: test-timer
trial = given(Trial).when(Trial.begin("ann@example.com"))
trial.when_passed(days=14).then_fired(Trial.warn("ann@example.com"))
# docs: end
# docs: test-effect
given(Trial).when(Trial.warn("ann@example.com")).when_answered(status=202).then(Warned(True))
# docs: end
given(Trial).when(Trial.begin("ann@example.com")).when(Trial.buy()).when_passed(days=14).then_fired()
