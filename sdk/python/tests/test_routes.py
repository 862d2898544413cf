"""The choice of a call's way. tests/integration/routing.py has the tests with real nodes."""
import unittest

from troupe import _wire as wire
from troupe._credentials import Credentials
from troupe._link import address
from troupe._routes import Routes


class Way:
    usable, unused = True, False

    def __init__(self, node, route):
        self.url = node.url

    def dial(self):
        pass


def teach(routes, url):
    for _ in range(32):
        routes.learn(b"account|ann", wire.text(1, url) + wire.number(2, 1))


class Choice(unittest.TestCase):
    def test_a_call_follows_the_unanswered_calls_of_its_entity(self):
        routes = Routes(Credentials([address("tcp://127.0.0.1:1")], "", None), Way)
        self.assertIsNone(routes.begin(b"account|ann"))
        teach(routes, "tcp://127.0.0.1:2")
        self.assertIsNone(routes.begin(b"account|ann"))
        self.assertEqual(routes.begin(b"account|bob").url, "tcp://127.0.0.1:2")
        teach(routes, "tcp://127.0.0.1:3")
        self.assertEqual(routes.begin(b"account|bob").url, "tcp://127.0.0.1:2")
        routes.end(b"account|ann")
        routes.end(b"account|ann")
        self.assertEqual(routes.begin(b"account|ann").url, "tcp://127.0.0.1:3")

    def test_a_token_goes_to_no_other_machine_without_tls(self):
        routes = Routes(Credentials([address("tcp://127.0.0.1:1")], "troupe_" + "a" * 48, ""), Way)
        teach(routes, "tcp://other.example:2")
        self.assertEqual(routes.ways, {})
        teach(routes, "tcp://127.0.0.1:2")
        self.assertEqual([way.url for way in routes.ways.values()], ["tcp://127.0.0.1:2"])
