"""Checks that a projection's stored position belongs to the cluster's current event history.

`Projection.wait` takes no client, so the check asks the clusters that this process has called recently.
"""
from __future__ import annotations

from . import _wire as wire
from ._blocking import Client
from ._calls import called
from ._errors import Error, Forbidden, Gone, Unauthenticated
from ._feed import Interest

_TIMEOUT_SECONDS = 1
_clients: dict[object, Client] = {}


def why_gone(interest: Interest, position: str) -> str | None:
    """The reason; "" if a cluster knows the position, and None if none answers."""
    why: str | None = None
    clusters = dict(called)
    for key in _clients.keys() - clusters.keys():
        _clients.pop(key, None)
    for key, (nodes, credentials) in reversed(clusters.items()):
        client = _clients.get(key) or _clients.setdefault(key, Client._of(nodes, credentials, _TIMEOUT_SECONDS))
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
