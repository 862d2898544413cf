"""The pytest plugin. It is outside the package, so that pytest does not import Troupe for tests that do not use it."""
import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from troupe.testing import StartNode


@pytest.fixture
def troupe_node(monkeypatch: pytest.MonkeyPatch) -> Iterator[StartNode]:
    """Starts a throw-away Troupe node with a worker: `node = troupe_node(Order, fulfilment)`.

    Until the test ends, TROUPE_URL names the node that was started last.
    """
    from troupe.testing import TestNode

    with contextlib.ExitStack() as nodes:
        def start(*parts: Any, **options: Any) -> TestNode:
            node = nodes.enter_context(TestNode(*parts, **options))
            monkeypatch.setenv("TROUPE_URL", node.url)
            for name in ("TROUPE_TOKEN", "TROUPE_TOKEN_FILE", "TROUPE_CA"):
                monkeypatch.delenv(name, raising=False)
            return node

        yield start
