#!/usr/bin/env python3
"""The flight schedule over HTTP: the walk of a first day, the known numbers of real schedules, single
commands after them, and the same answers after restarts, crashes and from read nodes.

    python3 tests/integration/flight.py            TROUPED and TROUPE name the programs, else build/release
"""
import hashlib
import http.client
import json
import os
import subprocess
import sys
import threading
import time
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from node import Node, troupe, until  # noqa: E402
from schedule import AIRPLANES, AIRPORTS, assignment, expected, rows, schedule  # noqa: E402
from view_nodes import ViewNode  # noqa: E402

CHECKS = {"continuity": "continuity", "ground-time": "ground", "designators": "duplicates"}
COUNTS = {"continuity": "continuity_violations", "ground": "ground_violations",
          "duplicates": "duplicate_designators"}
BOTH = ["--roles", "write,view"]
LEG = {"carrier": "LH", "flightNumber": "0400", "departureAirport": "FRA", "arrivalAirport": "JFK",
       "dayOfOrigin": "2026-06-01", "departure": "2026-06-01T08:25:00Z", "arrival": "2026-06-01T17:00:00Z"}


class Api:
    """Requests over one connection. Reads see what the last write did, if asked for."""

    def __init__(self, node):
        self.position = None
        self.connect(node)

    def connect(self, node):
        self.connection = http.client.HTTPConnection(*node.http, timeout=60)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def raw(self, method, path, body=None, headers=()):
        headers = dict(headers)
        if body is not None and not isinstance(body, bytes):
            headers["Content-Type"] = "application/json"
            body = json.dumps(body)
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        self.position = response.getheader("X-Position") or self.position
        return response.status, response.read()

    def __call__(self, method, path, body=None, headers=()):
        status, text = self.raw(method, path, body, headers)
        return status, json.loads(text) if text else None

    def seeing(self):
        return {"X-Position": self.position} if self.position else {}

    def see(self, path):
        """A query that sees the last write."""
        status, answer = self("GET", path, headers=self.seeing())
        assert status == 200, (status, answer)
        return answer

    def see_soon(self, path):
        """Likewise, but "not yet" and "not now" are no answers."""
        end = time.monotonic() + 60
        while self("GET", path, headers=self.seeing())[0] in (503, 504) and time.monotonic() < end:
            time.sleep(.01)
        return self.see(path)

    def counts(self):
        return {"legs": self.see("/stats")["legs"], "continuity": self.see("/checks/continuity?limit=1")["count"],
                "ground": self.see("/checks/ground-time?limit=1")["count"]}

    def lines(self, check):
        status, text = self.raw("GET", "/checks/%s?format=lines" % check, headers=self.seeing())
        assert status == 200, text
        return text

    def ground_times(self):
        """How many are too short: as long as the minimum or shorter, and shorter only."""
        found = [line.split("|")[3:] for line in self.lines("ground-time").decode().splitlines()]
        return len(found), sum(int(ground) < int(required) for ground, required in found)

    def numbers(self):
        """What the read model says, by the names of expected/*.json."""
        lines = {name: self.lines(check) for check, name in CHECKS.items()}
        continuity, ground, duplicates = ([line.split("|") for line in text.decode().splitlines()]
                                          for text in lines.values())
        legs = [rotation["legs"] for rotation in self.see("/rotations?limit=10000")["rotations"]]
        found = {"rotations": len(legs), "legs_accepted": sum(legs), "longest_rotation": max(legs),
                 "consecutive_pairs": sum(legs) - len(legs),
                 "rotations_clean": len(legs) - len({line[0] for line in continuity + ground}),
                 "zero_gap_pairs": sum(line[3] == "0" for line in ground),
                 "ground_violations_if_equal_allowed": sum(int(line[3]) < int(line[4]) for line in ground),
                 "legs_in_duplicates": sum(int(line[1]) for line in duplicates)}
        for check, name in CHECKS.items():
            found["sha_" + name] = hashlib.sha256(lines[name]).hexdigest()
            found[COUNTS[name]] = self.see("/checks/%s?limit=1" % check)["count"]
        return found


def now(nodes):
    """A position behind all that these nodes have answered, for readers anywhere. In a cluster all nodes
    are asked: only who leads a shard knows at once how far it is."""
    def end(node):
        with Api(node) as api:
            return api.see_soon("/v1/feed?position=end&limit=1")["position"]
    return ",".join(end(node) for node in nodes)


MINIMA = ["--airports", AIRPORTS, "--airplanes", AIRPLANES]
# Ground times that are too short when every airport needs so many minutes, and how many of
# them are shorter than that.
UNIFORM = {
    "us2015-ha": {20: (0, 0), 25: (0, 0), 30: (344, 192), 35: (436, 429), 40: (477, 469), 45: (486, 485),
                  60: (502, 502)},
    "us2015-day1": {20: (111, 96), 25: (394, 124), 30: (1744, 656), 35: (2616, 1902), 40: (3804, 2941),
                    45: (4823, 4193), 60: (7164, 6906)},
    "us2015-4d": {20: (508, 419), 25: (1823, 574), 30: (7825, 3044), 35: (11485, 8471), 40: (16281, 12899),
                  45: (20530, 17960), 60: (29768, 28765)},
    "us1999-11d": {20: (11148, 652), 25: (20376, 12001), 30: (25859, 21493), 35: (32006, 28664),
                   40: (41130, 37059), 45: (52919, 48781), 60: (89426, 86204)},
    "nyc2013-h1": {20: (33, 32), 25: (39, 36), 30: (54, 50), 35: (66, 63), 40: (93, 88), 45: (112, 108),
                   60: (178, 174)}}


def set_all_airports(api, minutes):
    with open(AIRPORTS) as f:
        codes = [line.split(",")[0] for line in f.read().splitlines()[1:]]
    rows = ["code,min_ground_minutes"] + ["%s,%d" % (code, minutes) for code in codes]
    status, answer = api("POST", "/config/airports", "\n".join(rows).encode())
    assert (status, answer) == (200, {"set": len(codes)}), (status, answer)


def load(node, name, *words, minima=tuple(MINIMA)):
    done = subprocess.run([troupe(), "load", "ssim", "--url", node.url, "--json", schedule(name), "--assign",
                           assignment(name), *minima, *words],
                          capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def single_commands(api):
    """What moves which numbers after a load of us2015-ha. Yields the name of each step once it is done, and the legs,
    continuity and ground times that there are then."""
    def do(*request):
        status, answer = api(*request)
        assert status in (200, 201), (request, status, answer)

    def rotation(label):
        (found,) = api.see("/rotations?label=" + label)["rotations"]
        return api.see("/rotations/" + found["rotationId"])

    def minutes(kind, key, value):
        do("PUT", "/%s/%s/minimal-ground-time" % (kind, key), {"minutes": value})

    def remove(rotation, designator):
        leg = next(leg for leg in rotation["legs"] if leg["designator"] == designator)
        do("DELETE", "/rotations/%s/legs/%s" % (rotation["rotationId"], leg["legId"]))
        return {key: leg[key] for key in (*LEG, "suffix")}

    def add(rotation, leg):
        do("POST", "/rotations/%s/legs" % rotation["rotationId"], leg)

    n488, n476 = rotation("HA-N488HA"), rotation("HA-N476HA")
    (airplane,) = n476["airplanes"]
    removed = remove(n488, "HA326/HNL/2015-01-03")
    yield "D1", 736, 3, 344
    add(n488, removed)
    yield "after D1", 737, 4, 344
    removed = remove(n488, "HA236/HNL/2015-01-01")
    yield "D2", 736, 5, 342
    add(n488, removed)
    yield "D3", 737, 4, 344
    do("DELETE", "/airplanes/%s/rotation" % airplane["airplaneId"])
    yield "D4", 737, 4, 321
    do("PUT", "/airplanes/%s/rotation" % airplane["airplaneId"], {"rotationId": n476["rotationId"]})
    yield "after D4", 737, 4, 344
    minutes("airplanes", airplane["airplaneId"], 40)
    yield "D5", 737, 4, 354
    minutes("airplanes", airplane["airplaneId"], airplane["minimalGroundMinutes"])
    minutes("airports", "HNL", 28)
    yield "D6", 737, 4, 344
    for one in api.see("/rotations?limit=1000")["rotations"]:
        for plane in api.see("/rotations/" + one["rotationId"])["airplanes"]:
            minutes("airplanes", plane["airplaneId"], 0)
    minutes("airports", "HNL", 30)
    yield "D7", 737, 4, 87
    minutes("airports", "HNL", 29)
    yield "D8", 737, 4, 0
    minutes("airports", "OGG", 28)
    yield "D9", 737, 4, 77
    minutes("airports", "OGG", 27)
    yield "D10", 737, 4, 0


class Flight(unittest.TestCase):
    maxDiff = 4000

    def api(self, node):
        api = Api(node)
        self.addCleanup(api.connection.close)
        return api

    def then_known(self, api, name):
        """What the checks say is what the files say; waits for the last events."""
        want = expected(name)
        until(self, lambda: api.see("/stats")["legs"] == want["legs_accepted"] and
              api.see("/stats")["lagMs"] == 0)
        found = api.numbers()
        self.assertEqual(found, {key: want[key] for key in found})

    # ---- day one ----

    def test_walk_of_the_first_day(self):
        with Node(args=BOTH) as node:
            api = self.api(node)
            status, made = api("POST", "/rotations", {})
            self.assertEqual((status, made["sequenceNr"]), (201, 1))
            rotation = "/rotations/" + made["rotationId"]
            status, first = api("POST", rotation + "/legs", LEG)
            self.assertEqual((status, first["sequenceNr"]), (201, 2))
            self.assertEqual(api.see(rotation)["legs"][0]["flightNumber"], 400)
            self.assertEqual(api("POST", rotation + "/legs", LEG),
                             (409, {"error": "overlap", "with": [first["legId"]]}))
            touching = dict(LEG, departureAirport="JFK", arrivalAirport="MUC", departure="2026-06-01T17:00:00Z",
                            arrival="2026-06-02T01:00:00Z")
            early = dict(touching, departure="2026-06-01T16:59Z")
            self.assertEqual(api("POST", rotation + "/legs", early)[0], 409)
            self.assertEqual(api("POST", rotation + "/legs", touching)[0], 201)
            self.assertEqual(api.counts(), {"legs": 2, "continuity": 0, "ground": 1})
            ground = api.see("/checks/ground-time")["violations"][0]
            self.assertEqual((ground["previous"], ground["next"], ground["ground"], ground["required"]),
                             ("LH400/FRA/2026-06-01", "LH400/JFK/2026-06-01", 0, 0))
            broken = dict(LEG, departureAirport="FRA", arrivalAirport="MUC", dayOfOrigin="2026-06-02",
                          departure="2026-06-02T08:00:00.000Z", arrival="2026-06-02T09:00:00Z")
            self.assertEqual(api("POST", rotation + "/legs", broken)[0], 201)
            self.assertEqual(api.see("/checks/continuity")["count"], 1)
            self.assertEqual(api("DELETE", rotation + "/legs/" + first["legId"]), (200, {"sequenceNr": 5}))
            self.assertEqual(api("DELETE", rotation + "/legs/" + first["legId"])[0], 404)
            self.assertEqual(api("DELETE", rotation)[0], 200)
            self.assertEqual(api("DELETE", rotation)[0], 404)
            self.assertEqual(api("POST", rotation + "/legs", LEG)[0], 404)
            self.assertEqual(api.counts(), {"legs": 0, "continuity": 0, "ground": 0})
            self.assertEqual(api("GET", rotation)[0], 404)

    def test_names_every_wrong_field(self):
        with Node(args=BOTH) as node:
            api = self.api(node)
            legs = "/rotations/%s/legs" % api("POST", "/rotations", {"label": "R"})[1]["rotationId"]

            def fields(leg):
                status, answer = api("POST", legs, leg)
                self.assertEqual((status, answer["error"]), (400, "validation"), answer)
                return {one["field"] for one in answer.get("fields", [answer])}
            self.assertEqual(fields({}), {"carrier", "flightNumber", "departureAirport", "arrivalAirport",
                                          "dayOfOrigin", "departure", "arrival"})
            self.assertEqual(fields(dict(LEG, arrival="2026-06-01T08:25:00Z")), {"arrival"})
            self.assertEqual(fields(dict(LEG, departure="2026-06-01T08:25:00")), {"departure"})
            self.assertEqual(fields(dict(LEG, departure="2026-06-01T08:25:00+25:00")), {"departure"})
            self.assertEqual(fields(dict(LEG, departure="2026-06-01T08:25:30Z")), {"departure"})
            # Cut to 32 bits of minutes, these times would be on 1799-12-31.
            self.assertEqual(fields(dict(LEG, dayOfOrigin="1800-01-01", departure="9966-02-15T04:16:00Z",
                                         arrival="9966-02-15T05:16:00Z")), {"departure", "arrival"})
            self.assertEqual(fields(dict(LEG, dayOfOrigin="2026-02-30", carrier="lh")), {"dayOfOrigin", "carrier"})
            self.assertEqual(fields(dict(LEG, dayOfOrigin="2026-06-04")), {"dayOfOrigin"})
            self.assertEqual(fields(dict(LEG, flightNumber="12345", suffix="ab")), {"flightNumber", "suffix"})
            self.assertEqual(api("POST", legs, dict(LEG, suffix=None))[0], 201)
            self.assertEqual(api("PUT", "/airports/fra/minimal-ground-time", {"minutes": 5})[0], 400)
            self.assertEqual(api("GET", "/checks/continuity?limit=0")[0], 400)
            self.assertEqual(api("GET", "/checks/continuity?after=x")[0], 400)
            self.assertEqual(api("GET", "/airplanes/none")[0], 404)
            airplane = api("POST", "/airplanes", {"registration": "D-ABCD"})[1]["airplaneId"]
            self.assertEqual(api("DELETE", "/airplanes/%s/rotation" % airplane)[0], 404)

    # ---- single commands after a load ----

    def test_single_commands_move_the_numbers(self):
        """Each step begins with what the load left."""
        with Node(args=BOTH) as node:
            api = self.api(node)
            load(node, "us2015-ha")
            self.then_known(api, "us2015-ha")

            for step, *wanted in single_commands(api):
                self.assertEqual(list(api.counts().values()), wanted, step)

    def test_pages_hold_everything_once(self):
        with Node(args=BOTH) as node:
            api = self.api(node)
            load(node, "us2015-ha-dup")
            until(self, lambda: api.see("/stats")["legs"] == 794)
            for check, parts in (("ground-time", ("rotation", "previous", "next", "ground", "required")),
                                 ("continuity", ("rotation", "previous", "next"))):
                lines, after = [], ""
                while after is not None:
                    page = api.see("/checks/%s?limit=7%s" % (check, after and "&after=" + after))
                    self.assertLessEqual(len(page["violations"]), 7)
                    lines += ["|".join(str(one[part]) for part in parts) for one in page["violations"]]
                    after = page["next"]
                text = api.raw("GET", "/checks/%s?format=lines" % check)[1].decode()
                self.assertEqual(sorted(lines), text.splitlines())
                self.assertEqual(len(lines), page["count"])
            found, after = [], ""
            while after is not None:
                page = api.see("/checks/designators?limit=10" + (after and "&after=" + after))
                found += page["violations"]
                after = page["next"]
            self.assertEqual(sum(len(one["legs"]) for one in found), 114)
            self.assertEqual(len(found), len({one["designator"] for one in found}))
            one = found[0]["legs"][0]
            of_one = api.see("/checks/designators?rotation=" + one["rotationId"])
            self.assertIn(found[0], of_one["violations"])
            self.assertEqual(of_one["count"], len(of_one["violations"]))

    # ---- whole schedules ----

    def test_known_numbers_of_real_schedules(self):
        for name in ("us2015-ha-utc", "us2015-ha-dup", "us2015-day1.US-VX", "us2015-4d-utc.F9-NK", "us1999-11d.TW",
                     "sea2015-year.UA", "nyc2013-h1.VX-F9"):
            with self.subTest(name), Node(args=BOTH) as node:
                # Its numbers are those without minima of airplanes.
                load(node, name, minima=MINIMA[:2] if name == "us2015-ha-dup" else MINIMA)
                self.then_known(self.api(node), name)

    def test_one_minimum_for_every_airport(self):
        for name in ("us2015-ha", "us2015-4d"):
            with self.subTest(name), Node(args=BOTH) as node:
                load(node, name, minima=[])
                api = self.api(node)
                for minutes, wanted in UNIFORM[name].items():
                    set_all_airports(api, minutes)
                    api.position = now([node])
                    self.assertEqual(api.ground_times(), wanted, minutes)

    # ---- crashes and read nodes ----

    def test_answers_outlive_crashes_and_read_nodes_agree(self):
        """A read node that is there from the beginning and is killed, and one that comes in the middle."""
        name = "us2015-4d"
        legs = len(rows(name))
        with Node(args=BOTH) as node, ViewNode(node.url) as first:
            loader = threading.Thread(target=load, args=(node, name, "--timeout", "120"))
            loader.start()
            api = self.api(node)
            until(self, lambda: api.see("/stats")["legs"] > legs / 4)
            first.kill9()
            with ViewNode(node.url) as second:
                first.start()
                loader.join()
                for reader in (node, first, second):
                    self.then_known(self.api(reader), name)
                node.kill9()
                node.start()
                for reader in (node, first, second):
                    self.then_known(self.api(reader), name)


if __name__ == "__main__":
    unittest.main()
