#!/usr/bin/env python3
"""Opens the release's store, sends commands together to its entities, and restores its backup."""
import tarfile

from first import HERE, kit, stores

BOTH = "send", "account/alice", "WithdrawAtm", '{"amount": 1}', "+", "account/bob", "Deposit", '{"amount": 1}'

if __name__ == "__main__":
    with tarfile.open(HERE + "/stores/backups.tar.gz") as tar:
        tar.extractall(".")
    kit.same("the restore", kit.troupe("restore", "data/shop", "--data", "restored")[0], 0)
    with kit.Node("restored", *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events], "swept", node)
    data = stores.unpack("swept")
    stores.verify(data)
    with kit.Node(data, *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events, stores.check_answers], "swept", node)
        kit.check("together is off", "troupe cluster upgrade" in kit.troupe(*BOTH, url=node.rpc)[2])
        kit.each([stores.check_goes_on], node)
        kit.same("together is on", [line["ok"] for line in kit.troupe(*BOTH, url=node.rpc)[1]], [True, True])
    kit.end()
