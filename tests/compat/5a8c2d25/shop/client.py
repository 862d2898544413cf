"""Sends the recorded transaction again, and then new ones: client.py COMMAND_ID"""
import sys

from shop import Label, Stock
from troupe import Client, Refused

MOVE = ("north", Stock.move(-1)), ("south", Stock.move(1))

with Client(timeout=60) as client:
    first = client.together(*MOVE, Label.claim("Tea", "north"), command_id="first")
    assert [sent.seq for sent in first] == [1, 1, 1], first
    before = client.state(Stock, "south").available
    try:
        client.together(*MOVE, Label.claim(" TEA", "south"))
        raise AssertionError("the label has two owners")
    except Refused as refusal:
        assert refusal.failed_part == 2, refusal
    client.together(*MOVE, command_id=sys.argv[1])
    assert client.state(Stock, "south").available == before + 1
