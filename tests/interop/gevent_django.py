"""Serves gevent_app.py with one gevent worker of gunicorn. python.py runs this with those packages installed."""
import http.client
import os
import socket
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from node import Node


class UnderGunicorn(unittest.TestCase):
    def check(self, *options: str) -> None:
        node = self.enterContext(Node(args=["--shards", "2", "--workers", "1"]))
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server = self.enterContext(subprocess.Popen(
            [sys.executable, "-m", "gunicorn", "-k", "gevent", "-b", f"fd://{listener.fileno()}", *options,
             "gevent_app"], cwd=os.path.dirname(os.path.abspath(__file__)), pass_fds=[listener.fileno()],
            env=dict(os.environ, TROUPE_URL=node.url.replace("127.0.0.1", "localhost"))))
        self.addCleanup(server.terminate)

        def get(path: str) -> str:
            connection = http.client.HTTPConnection(*listener.getsockname(), timeout=90)
            self.addCleanup(connection.close)
            connection.request("GET", path)
            return connection.getresponse().read().decode()[:400]

        with ThreadPoolExecutor(20) as pool:
            waiting = pool.submit(get, "/follow/7/201")  # It must not block the requests that it waits for.
            self.assertCountEqual(pool.map(get, ["/deposit/7"] * 200), map(str, range(1, 201)))
            self.assertEqual(waiting.result(), "201")
            self.assertEqual(set(pool.map(get, ["/interrupt"] * 10)), {"interrupted"})
        self.assertEqual(get("/deposit/7"), "201")

    def test_greenlets_share_a_client_and_use_the_orm(self) -> None:
        self.check()

    def test_the_client_may_be_older_than_the_fork(self) -> None:
        self.check("--preload")


if __name__ == "__main__":
    unittest.main()
