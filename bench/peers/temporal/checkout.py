"""The saga as a Temporal workflow, with its server, its worker and its callers: checkout.py SERVER DIRECTORY

The two commands are activities that only count in memory: less work than ours, never more. They are no local
activities, whose results would not be durable before the next one starts. Workflows and activities start eagerly.
"""

import asyncio
import os
import subprocess
import sys
from collections import Counter
from datetime import timedelta

from peers import closed_loop
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

CALLERS = int(os.environ.get("TEMPORAL_CALLERS", "32"))  # Enough to keep the server busy.
QUEUE, TIMEOUT = "checkout", timedelta(seconds=60)
# Eager starts are on, no rate limit applies, and the one worker polls one partition.
SETTINGS = {"system.enableEagerWorkflowStart": "true", "system.enableActivityEagerExecution": "true",
            "frontend.enableServerVersionCheck": "false", "matching.numTaskqueueReadPartitions": "1",
            "matching.numTaskqueueWritePartitions": "1",
            **dict.fromkeys(("frontend.rps", "frontend.namespaceRPS", "history.rps", "matching.rps"), "100000")}
calls: Counter[str] = Counter()


@activity.defn
async def charge(wallet: str) -> None:
    calls["charge"] += 1


@activity.defn
async def make_receipt(order: str) -> str:
    return "receipt-" + order


@activity.defn
async def confirm(order: str, receipt: str) -> None:
    calls["confirm"] += 1


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self, order: str, wallet: str) -> None:
        await workflow.execute_activity(charge, wallet, start_to_close_timeout=TIMEOUT)
        receipt = await workflow.execute_activity(make_receipt, order, start_to_close_timeout=TIMEOUT)
        await workflow.execute_activity(confirm, args=[order, receipt], start_to_close_timeout=TIMEOUT)


async def connect(server: "subprocess.Popen[bytes]") -> Client:
    for _ in range(600):
        try:
            client = await Client.connect("127.0.0.1:7233")
            await client.count_workflows()
            return client
        except Exception:  # The SDK has no type for a failure to connect.
            if server.poll() is not None:
                break
            await asyncio.sleep(0.1)
    raise RuntimeError("temporal does not start")


async def work(server: "subprocess.Popen[bytes]") -> None:
    client, loop = await connect(server), asyncio.get_running_loop()

    def call(order: str, wallet: str) -> None:
        asyncio.run_coroutine_threadsafe(client.execute_workflow(
            Checkout.run, args=[order, wallet], id=order, task_queue=QUEUE, request_eager_start=True), loop).result()

    def measure(seconds: float) -> closed_loop.Figures:
        calls.clear()
        result = closed_loop.run(call, CALLERS, seconds)
        if min(calls["charge"], calls["confirm"]) < result["count"]:
            raise RuntimeError(f"temporal: {result['count']} sagas have ended, with {calls}")
        return result

    async with Worker(client, task_queue=QUEUE, workflows=[Checkout], activities=[charge, make_receipt, confirm],
                      workflow_runner=UnsandboxedWorkflowRunner()):
        await asyncio.to_thread(closed_loop.serve, measure)


def main(program: str, folder: str) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    settings = [word for pair in SETTINGS.items() for word in ("--dynamic-config-value", "=".join(pair))]
    with open(f"{folder}/temporal.log", "w") as log:
        server = subprocess.Popen(
            [program, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--log-level", "error", *settings,
             "--db-filename", f"{folder}/temporal.db", "--sqlite-pragma", "journal_mode=WAL",
             "--sqlite-pragma", "synchronous=FULL"], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        asyncio.run(work(server))
    finally:
        server.kill()
        server.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
