"""Tests search.py without a node. It needs an empty Redis server at REDIS_URL."""
from search import Posted, Viewed, find, search
from troupe import Delete
from troupe.testing import deliver


def test_a_deleted_ad_is_not_found() -> None:
    # docs: deliver
    found = deliver(search, {"a1": [Posted("Red bike"), Viewed()], "a2": [Posted("Red car"), Delete()]},
                    read=lambda: find("red"))
    assert found == {"a1": {"title": "Red bike", "views": "1"}}
    # docs: end
