"""The protocol rows about how a worker connects: with tokens and TLS, to several nodes, and through one address."""
import contextlib
from functools import partial
from typing import Any

from balancer import Balancer
from consumer_rows import await_consumers
from safe import SafeNode, new_token
from testbed import Row, Testbed, expect


def tokens(bed: Testbed, **cluster: Any) -> None:
    bed.start(secure=True, **cluster)
    node = bed.nodes[0]
    assert isinstance(node, SafeNode)
    bed.send("a", "Deposit", amount=5)
    bed.send("a", "Transfer", to="b", amount=2)
    bed.until_equal("the transfer", lambda: bed.notes("a"), ["moved, 3 left"])
    for what, token in (("an unknown token", new_token()), ("too few permissions", node.token("reader", "status"))):
        worker = bed.spawn(TROUPE_TOKEN=token)
        bed.until(f"a worker with {what} exits with an error", worker.failed)
        expect(f"the log of a worker with {what} says so", "token" in worker.log(), True)
        expect("the log shows the token", token in worker.log(), False)
    distrustful = bed.spawn(TROUPE_CA="sha256:" + "0" * 64)
    bed.until('a worker with another CA logs "not trusted"', lambda: "not trusted" in distrustful.log())
    bed.await_sessions()
    worker = bed.workers.pop()
    node.revoke("worker")
    bed.until("a worker with a revoked token exits with an error", worker.failed)
    bed.until_equal("the sessions", lambda: [name for one in bed.nodes for name in bed.sessions(one, "name")], [])


def failover(bed: Testbed, kills: int, secure: bool = False, advertise: str = "", tunnel: bool = False) -> None:
    """Kills and restarts nodes in turn while transfers are in flight. The first is the one that the worker knew."""
    wallets, rounds = [f"w{index}" for index in range(12)], 0

    def transfer() -> None:
        nonlocal rounds
        rounds += 1
        for wallet in wallets:
            bed.send(wallet, "Transfer", to="sink", amount=1)

    def await_routes(forwarders: list[list[int]]) -> None:
        bed.until_equal("the nodes that forward each node's sessions", lambda: [
            bed.sessions(node, "forwardedBy") if node.running() else [] for node in bed.nodes], forwarders)

    def check() -> None:
        if tunnel and not bed.nodes[0].running():
            await_routes([[], [], []])
            return
        bed.await_sessions()
        if tunnel or not advertise:
            await_routes([[int(tunnel and at > 0)] if node.running() else [] for at, node in enumerate(bed.nodes)])
        check_transfers()

    def check_transfers() -> None:
        transfer()
        for wallet in wallets:
            bed.until_equal(f"the transfers of {wallet}", lambda: bed.notes(wallet),
                            [f"moved, {99 - done} left" for done in range(rounds)])
        expect("the balances", bed.balances("sink", *wallets), [rounds * len(wallets)] + [100 - rounds] * len(wallets))
        if "consumers" not in bed.language.lacks:
            await_consumers(bed, ["sink", *wallets])

    bed.start(nodes=3, secure=secure, advertise=advertise, tunnel=tunnel)
    for wallet in wallets:
        bed.send(wallet, "Deposit", amount=100)
    check()
    for node in bed.nodes[:kills]:
        transfer()
        node.kill9()
        check()
        node.start()
        check()
    if tunnel:
        bed.cleanup.enter_context(contextlib.closing(Balancer([bed.nodes[2].port], bed.advertised[2])))
        transfer()
        await_routes([[0], [1], [0]])
        check_transfers()
    bed.workers[0].terminate(bed.setup.seconds)


ROWS = [Row("tokens", tokens),
        Row("one-address", partial(failover, kills=2, secure=True, advertise="unreachable", tunnel=True)),
        Row("one-address-tokens", partial(tokens, nodes=3, advertise="unreachable", tunnel=True)),
        Row("three-nodes", partial(failover, kills=3)),
        Row("one-address-each-node", partial(failover, kills=3, advertise="unreachable")),
        Row("one-address-advertised", partial(failover, kills=3, secure=True, advertise="balancer"))]
