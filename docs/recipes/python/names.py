"""Commands that need each other's replies: a run claims a name, renames the user, and releases the old name."""
from dataclasses import dataclass

from troupe import Aggregate, NamedRefusal, Reply, Send, Stored, command, process, require


@dataclass
class Changed:
    to: str


@dataclass
class Requested:
    name: str


class Taken(NamedRefusal):
    pass


class Name(Aggregate):
    owner: str = ""

    @command
    def claim(self, owner: str) -> Changed:
        require(self.owner in ("", owner), Taken)
        return Changed(owner)

    @command
    def release(self) -> Changed:
        return Changed("")

    def evolve(self, event: Changed) -> None:
        self.owner = event.to


class User(Aggregate):
    name: str = ""

    @command
    def request_name(self, name: str) -> Requested:
        require(name.isalnum() and len(name) <= 30, "a name has 1 to 30 letters or digits")
        return Requested(name.casefold())

    @command
    def rename(self, name: str) -> Reply[str, Changed]:
        return Reply(self.name, Changed(name))

    def evolve(self, event: Requested | Changed) -> None:
        if isinstance(event, Changed):
            self.name = event.to


@process(User)
async def naming(event: Stored[Requested], send: Send) -> None:
    try:
        await send(event.data.name, Name.claim(event.id))
    except Taken:
        return
    old = (await send(event.id, User.rename(event.data.name))).reply
    if old and old != event.data.name:
        await send(old, Name.release())
