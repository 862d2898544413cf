"""A real node for each class of tests."""
import asyncio
import contextlib
import functools
import logging
import logging.handlers
import unittest
from collections.abc import AsyncIterator
from typing import Any
from unittest import mock

from node import Node
from troupe import AsyncClient, Stored, Worker, _consumer


async def take(events: AsyncIterator[Stored[Any]], count: int) -> list[Stored[Any]]:
    return [await asyncio.wait_for(events.__anext__(), 30) for _ in range(count)]


class Bed(unittest.IsolatedAsyncioTestCase):
    node: Node
    options = ["--roles", "write,view"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = Node(args=["--shards", "4", "--workers", "1", *cls.options])
        cls.addClassCleanup(cls.node.close)

    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.stack = contextlib.AsyncExitStack()
        self.addAsyncCleanup(self.stack.aclose)
        # A consumer learns that it has caught up, or may claim its tables, only when a poll returns.
        self.enterContext(mock.patch.object(_consumer, "_POLL_MS", 200))
        self.log: Any = asyncio.Queue()
        logger, handler = logging.getLogger("troupe"), logging.handlers.QueueHandler(self.log)
        # Projections log in their own threads, and an asyncio.Queue is not thread-safe.
        handler.enqueue = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, self.log.put_nowait)
        logger.setLevel(logging.INFO)
        logger.addHandler(handler)
        self.stack.callback(logger.removeHandler, handler)
        self.client = await self.stack.enter_async_context(AsyncClient(self.node.url))

    async def work(self, *parts: Any, **options: Any) -> contextlib.AsyncExitStack:
        """A worker until the test ends, or the result is closed."""
        stack = await self.stack.enter_async_context(contextlib.AsyncExitStack())
        await stack.enter_async_context(Worker(*parts, **{"nodes": self.node.url, **options}).running())
        return stack

    async def logged(self, text: str) -> str:
        lines = [""]
        while text not in lines[-1]:
            try:
                lines.append((await asyncio.wait_for(self.log.get(), 30)).message)
            except TimeoutError:
                self.fail(f"{text!r} is not in the log: {lines}")
        return lines[-1]
