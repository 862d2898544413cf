"""HTTP with JSON, as tests speak it: one connection that is kept, opened again when it broke.

    with Web(node) as web:
        answer = web.post("/notes", {"subject": "milk", "body": "2 l"})
        answer.status, answer["noteId"], answer.headers["Location"]
"""
import http.client
import json
import ssl
import threading
import time
from typing import Any


IDLE_SECONDS = 30  # a connection may be kept; the node ends it after 60


def connection_to(node: Any, timeout: float = 60) -> http.client.HTTPConnection:
    """By https where the node has an authority."""
    host, port = node.http
    if getattr(node, "ca", None) is None:
        return http.client.HTTPConnection(host, port, timeout=timeout)
    return http.client.HTTPSConnection(host, port, timeout=timeout, context=ssl.create_default_context(cafile=node.ca))


class Answer:
    """body: JSON as Python has it, None where there is none."""

    def __init__(self, response):
        text = response.read()
        self.status = response.status
        self.headers = response.headers
        self.body = json.loads(text) if text else None

    def __getitem__(self, name):
        return self.body[name]

    def __repr__(self):
        return "%d %s" % (self.status, json.dumps(self.body))


class Web:
    def __init__(self, node, timeout=60, token=None):
        self.token = token
        self.node, self.timeout, self.connection, self.used = node, timeout, None, 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def request(self, method, path, body=None, **headers):
        """A body that is no text goes as JSON; X_Position=... becomes X-Position. OSError or HTTPException
        when the node does not answer."""
        if time.monotonic() - self.used > IDLE_SECONDS:
            self.close()
        self.used = time.monotonic()
        if self.connection is None:
            if "ready" not in self.node.screen:
                raise ConnectionError("the node is starting")
            self.connection = connection_to(self.node, self.timeout)
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if self.token is not None:
            headers.setdefault("Authorization", "Bearer " + self.token)
        if body is not None:
            headers.setdefault("Content-Type", "application/json")
            body = (body if isinstance(body, str) else json.dumps(body)).encode()
        try:
            self.connection.request(method, path, body, headers)
            return Answer(self.connection.getresponse())
        except (OSError, http.client.HTTPException):
            self.close()
            raise

    def get(self, path, **headers):
        return self.request("GET", path, **headers)

    def post(self, path, body=None, **headers):
        return self.request("POST", path, body, **headers)

    def put(self, path, body=None, **headers):
        return self.request("PUT", path, body, **headers)

    def delete(self, path, **headers):
        return self.request("DELETE", path, **headers)


def eventually(ask, good, seconds=120):
    """Asks until the answer is good, and returns it."""
    end, pause = time.monotonic() + seconds, .002
    while True:
        answer = ask()
        if good(answer):
            return answer
        assert time.monotonic() < end, answer
        time.sleep(pause)
        pause = min(pause * 1.3, .05)


def answered(web, method, path, body=None, **headers):
    """Again until it is answered, as clients do: the node may be away, or its view behind."""
    def ask():
        try:
            return web.request(method, path, body, **headers)
        except (OSError, http.client.HTTPException) as failure:
            return failure

    return eventually(ask, lambda answer: isinstance(answer, Answer) and answer.status < 500)


def in_parallel(node, clients, work, run):
    """Calls run(web, item) for each item of work, in its order as far as clients are free; what the first
    failure said is raised."""
    items, lock, failures = iter(work), threading.Lock(), []

    def one_client():
        with Web(node) as web:
            while not failures:
                with lock:
                    item = next(items, None)
                if item is None:
                    return
                try:
                    run(web, item)
                except BaseException as failure:  # pylint: disable=broad-except
                    failures.append(failure)

    threads = [threading.Thread(target=one_client) for _ in range(clients)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]
