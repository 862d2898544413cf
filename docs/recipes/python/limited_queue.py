"""A queue with limits: for each tenant, all workers together convert two files at once, and start 20 a second."""
import asyncio
from dataclasses import dataclass

from troupe import Aggregate, Limit, Run, Stored, command, process


@dataclass
class Uploaded:
    tenant: str
    name: str


class Upload(Aggregate):
    @command(must_be_new=True)
    def add(self, tenant: str, name: str) -> Uploaded:
        return Uploaded(tenant, name)


converter = Limit("converter", concurrent=2, per_second=20)


async def convert(name: str) -> str:
    await asyncio.sleep(0.1)
    return name + ".pdf"


@process(Upload)
async def converting(event: Stored[Uploaded], run: Run) -> str:
    return await run.step("convert", convert, event.data.name, limit=converter(event.data.tenant), tries=3)
