from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import Engine

from api import create_app
from listing import make_listing, open_database
from troupe.testing import StartNode, TestNode, given
from workshop import Announced, Details, Guest, Held, SoldOut, Workshop

ANN, BOB = {"email": "ann@example.com"}, {"email": "bob@example.com"}


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    monkeypatch.setenv("DATABASE_URL", f"sqlite:///{tmp_path}/test.db")
    yield (engine := open_database())
    engine.dispose()


@pytest.fixture
def node(engine: Engine, troupe_node: StartNode) -> TestNode:
    return troupe_node(Workshop, make_listing(engine))


@pytest.fixture
def http(node: TestNode) -> Iterator[TestClient]:
    with TestClient(create_app()) as client:  # Its AsyncClient finds the test's node in TROUPE_URL.
        yield client


def test_the_last_seat_is_held_once() -> None:
    full = given(Workshop, Announced(details=Details(title="Pottery", seats=1)), Held(**ANN))
    full.when(Workshop.hold(Guest(**BOB))).then_refused(SoldOut, seats=1)


def test_a_seat_is_free_again_unless_it_is_confirmed_within_a_day(node: TestNode, http: TestClient) -> None:
    id = uuid4()
    url = f"/workshops/{id}"
    assert http.put(url, json={"title": "Pottery", "seats": 1}).status_code == 201
    assert http.get("/workshops").json() == [{"id": str(id), "title": "Pottery", "seats_left": 1}]
    assert http.post(f"{url}/hold", json=ANN).json() == {"status": "held", "seats_left": 0}
    assert http.post(f"{url}/hold", json=BOB).json()["kind"] == "SoldOut"
    node.advance(days=1, minutes=1)
    assert http.post(f"{url}/hold", json=BOB).status_code == 200
    assert http.post(f"{url}/confirm", json=BOB).json()["status"] == "confirmed"
    node.advance(days=2)
    assert http.get("/workshops").json()[0]["seats_left"] == 0


def test_bad_requests_are_told_apart(http: TestClient) -> None:
    url = f"/workshops/{uuid4()}"
    assert http.post(f"{url}/hold", json=ANN).status_code == 404
    assert http.put(url, json={"title": "Pottery", "seats": 0}).status_code == 422
    assert http.put(url, json={"title": "Pottery", "seats": 5}).status_code == 201
    assert http.put(url, json={"title": "Pottery", "seats": 5}).json()["kind"] == "EntityExists"
