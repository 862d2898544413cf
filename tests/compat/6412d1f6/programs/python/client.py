"""Uses both clients, with a shop that has tea in stock: client.py ORDER MAIL_URL"""
import asyncio
import sys

from shop import Line, Order, Placed, Speed, Stock, history
from troupe import AsyncClient, BadRequest, Client, Command, Conflict, NotFound, Query, Refused

ID, URL = sys.argv[1:]
PLACE = Order.place("ann", [Line("tea")], speed=Speed.FAST)


def fails(error, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except error:
        return
    raise AssertionError(f"no {error.__name__}")


async def read_again():
    async with AsyncClient() as client:
        assert await client.query(ID, Order.status_()) == "confirmed"
        assert [event.seq async for event in client.events(Order, ID, from_seq=3)] == [3, 4]


with Client(timeout=60) as client:
    sent = client.send(ID, PLACE, command_id=ID, expected=0)
    assert (sent.reply, sent.seq, sent.repeated) == (1, 1, False)
    assert client.send(ID, PLACE, command_id=ID, expected=0).repeated
    fails(Refused, client.send, ID, PLACE)
    fails(Conflict, client.send, ID, Order.remind("no"), expected=77)
    fails(BadRequest, client.send, ID, Command.json("py_order", "Remind", {"text": 7}))
    fails(NotFound, client.query, "nobody", Order.status_())
    events = client.events(Order, ID, follow=True)
    assert next(events).data.speed is Speed.FAST and next(events).name == "Confirmed"
    client.send(ID, Order.snooze(.01))
    assert next(events).data.text == "snoozed"
    client.send(ID, Order.mail(URL))
    last = next(events)
    assert (last.data.ok, last.data.status) == (True, 204)
    assert client.state(Order, ID).notes == ["snoozed", "mail 204"]
    assert client.state(Order, ID, at=1).status == "placed"
    assert client.state(Stock, "tea").available > 0
    assert client.query(ID, Query.json("py_order", "Status"), after=sent.position) == "confirmed"
    assert [type(event.data) for event in client.feed(Order, tag="sales", id=ID, follow=False)] == [Placed]
    assert client.page(Order, limit=1).position and client.types() and client.status()
    history.wait(last.position, timeout=60)
asyncio.run(read_again())
