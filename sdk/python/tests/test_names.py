"""The recipe docs/recipes/python/names.py, whose commands need each other's replies."""
import asyncio
import importlib
import os
import sys
from unittest import mock

from bed import Bed
from node import ROOT


class Names(Bed):
    async def test_a_name_has_one_owner_and_is_released_by_a_rename(self) -> None:
        with mock.patch.object(sys, "path", [os.path.join(ROOT, "docs/recipes/python"), *sys.path]):
            names = importlib.import_module("names")
        await self.work(names.Name, names.User, names.naming)

        async def request(user: int, name: str) -> str:
            sent = await self.client.send(user, names.User.request_name(name))
            await self.client.wait_for(names.naming, sent.position, timeout=60)
            return (await self.client.state(names.User, user)).name

        got = await asyncio.gather(request(0, "Ann"), request(1, "ann"))
        self.assertEqual(sorted(got), ["", "ann"])
        self.assertEqual(await request(got.index("ann"), "bob"), "bob")
        self.assertEqual(await request(got.index(""), "ann"), "ann")
