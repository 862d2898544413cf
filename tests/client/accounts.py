"""The Python caller of tests/integration/routing.py; accounts.c says what it does."""
import asyncio
import sys

from troupe import AsyncClient, Command


async def main(url, prefix):
    async with AsyncClient(url, timeout=60) as client:
        while name := (await asyncio.to_thread(sys.stdin.readline)).strip():
            command = Command.json("account", name, {} if name == "Open" else {"amount": 1})
            sent = [client.send(f"{prefix}{i % 24}", command) for i in range(24 if name == "Open" else 96)]
            print(*(one.seq for one in await asyncio.gather(*sent)), flush=True)


asyncio.run(main(*sys.argv[1:]))
