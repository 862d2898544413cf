import sys

import pynng
from troupe_pb2 import Answers, Batch, Call

with pynng.Req0(resend_time=-1) as socket:
    socket.dial(sys.argv[1], block=True)
    socket.send(Batch(calls=[
        Call(type="account", id="eve", name="Open"),
        Call(type="account", id="eve", name="Deposit", json=True, payload=b'{"amount": 7}'),
    ]).SerializeToString())
    print(Answers.FromString(socket.recv()))
