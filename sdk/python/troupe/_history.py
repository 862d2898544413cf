"""Asks whether a projection's stored position belongs to the cluster's history, and why the projection has stopped.

`Projection.wait` takes no client, so this asks the clusters that this process has called recently.
"""
import contextlib
import json
from collections.abc import Iterator
from typing import Any

from . import _wire as wire
from ._blocking import Client
from ._calls import called
from ._client import _call, _checked
from ._errors import Error, Forbidden, Gone, Unauthenticated
from ._feed import Interest

_TIMEOUT_SECONDS = 1
_clients: dict[object, Client] = {}


def _clusters() -> Iterator[tuple[object, Client]]:
    clusters = dict(called)
    for key in _clients.keys() - clusters.keys():
        _clients.pop(key, None)
    for key, (nodes, credentials) in reversed(clusters.items()):
        yield key, _clients.get(key) or _clients.setdefault(key, Client._of(nodes, credentials, _TIMEOUT_SECONDS))


def why_gone(interest: Interest, position: str) -> str | None:
    """Returns why the position is not in the event history; "" if a cluster has it, and None if no cluster answers."""
    why: str | None = None
    for key, client in _clusters():
        try:
            client._wait(lambda inner: inner._page(interest.filter + wire.number(4, 1), position, 0, insist=False))
            return ""
        except Gone as error:
            why = why or str(error)
        except (Unauthenticated, Forbidden):
            called.pop(key, None)
        except Error:
            pass
    return why


def why_stopped(name: str, database: str, position: str) -> str:
    """Why a projection does not get to `position`, to append to a message; "" if it runs, or no cluster says."""
    ask = json.dumps({"kind": "projection", "database": database, "position": position})
    body = _call("$consumers", name, "List", ask.encode())
    for _, client in _clusters():
        with contextlib.suppress(Error):
            answer = _checked(client._wait(lambda inner: inner._ask(wire.QUERY, body)))
            if listed := json.loads(answer.payload).get("consumers"):
                return "".join(_show_stop(one) for one in listed if one["state"] != "running")
    return ""


def _show_stop(listed: dict[str, Any]) -> str:
    state, at, error = listed["state"], listed.get("stopped_at"), listed.get("error")
    whose = "its rebuild's" if listed.get("rebuilding") else "its"
    text = f'; {whose} state is "{state}"'
    if state not in ("stopped", "stalled"):  # The event and the error are of the past.
        return text
    return text + (f" at {at}" if at else "") + (f", with the error: {error}" if error else "")
