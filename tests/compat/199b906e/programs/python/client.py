"""Places an order, and waits for the process manager: client.py ORDER"""
import sys

from shop import Order, fulfilment
from troupe import Client

with Client(timeout=60) as client:
    sent = client.send(sys.argv[1], Order.place(["tea"]))
    client.wait_for(fulfilment, sent.position, timeout=60)
    assert client.send(sys.argv[1], Order.ask()).seq == 3, "the order is not confirmed yet"
