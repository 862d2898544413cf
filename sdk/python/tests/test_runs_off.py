"""Process managers while the cluster's feature `runs` is off, as it is in the store of an earlier version."""
import asyncio
import os
import tarfile
import tempfile

from node import ROOT, Node
from tally import Added, Tally
from test_step_faults import SECONDS, Steps
from troupe import Refused, Run, Send, Step, Stored, process


class BeforeTheUpgrade(Steps):
    @classmethod
    def setUpClass(cls) -> None:
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        with tarfile.open(os.path.join(ROOT, "tests/compat/9f206839/stores/metadata.tar.gz")) as archive:
            archive.extractall(directory)
        cls.node = cls.enterClassContext(Node(data=os.path.join(directory, "data"), args=["--workers", "1"]))

    async def test_new_features_wait_for_the_upgrade_and_a_running_step_survives_it(self) -> None:
        source, calls, gate = await self.new_source(), [], self.gate()

        def export(n: int) -> int:
            calls.append(n)
            if len(calls) == 1:
                raise OSError("flaky")
            gate.wait(60)
            return n

        @process(source)
        async def plain(event: Stored[Added], send: Send, step: Step) -> None:
            refused, _ = await asyncio.gather(send("plain", Tally.add(-9)), send("plain", Tally.add(1)),
                                              return_exceptions=True)
            await send("plain", Tally.add(await step("quick", int, isinstance(refused, Refused) + 1)))
            await send("plain", Tally.add(await step("export", export, 3)))

        @process(source)
        async def with_options(event: Stored[Added], send: Send, step: Step) -> None:
            await step("once", int, tries=1)

        @process(source)
        async def with_run(event: Stored[Added], run: Run) -> str:
            return "upgraded"

        await self.work(plain)
        sent = await self.client.send("a", source.add())
        for manager in (with_options, with_run):
            await self.work(manager)
            self.assertIn("troupe cluster upgrade", await self.logged(manager.name + " stops"))
        await self.until(lambda: len(calls) == 2)
        await self.troupe("cluster", "upgrade")
        await self.client.wait_for(with_options, sent.position, timeout=SECONDS)
        self.assertEqual(await self.client.run_of(with_run, sent).result(), "upgraded")
        gate.set()
        await self.client.wait_for(plain, sent.position, timeout=SECONDS)
        self.assertEqual((await self.added("plain"), calls), ([1, 2, 3], [3, 3]))
