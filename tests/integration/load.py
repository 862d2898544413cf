#!/usr/bin/env python3
"""Schedules are loaded whole, in row order, once, whatever happens: from the command line and over
HTTP, against the numbers of tests/fixtures/flight/expected.
"""
import gzip
import http.client
import json
import os
import signal
import subprocess
import sys
import tempfile
import unittest
import uuid

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cluster import ClusterTest  # noqa: E402
from node import Node, troupe, until  # noqa: E402
import schedule  # noqa: E402
from schedule import AIRPLANES, AIRPORTS, DATA, Found, assignment, expected  # noqa: E402

BIG = "us2015-4d"


def read(path):
    with open(path, "rb") as f:
        return f.read()


def made(name):
    return os.path.join(DATA, "ssim-made", name + ".ssim")


def count_legs(url):
    feed = subprocess.run([troupe(), "feed", "--url", url, "--type", "rotation"], capture_output=True)
    return len(feed.stdout.splitlines())


def stop_midway(test, loader, url):
    """Leaves the loader stopped. It runs only between two counts, because a count would follow it to its end."""
    def far_enough():
        loader.send_signal(signal.SIGSTOP)
        if count_legs(url) > 5000:
            return True
        loader.send_signal(signal.SIGCONT)

    until(test, far_enough)
    test.assertIsNone(loader.poll(), "the load has ended too early")


def load(node, *words, **more):
    return subprocess.run([troupe(), "load", "ssim", "--url", node.url, "--json", *words],
                          capture_output=True, text=True, timeout=120, **more)


def request(node, method, path, parts=None, body=None, key=None):
    """(status, JSON). parts: form fields with bytes; key: of a request that may be repeated."""
    headers = {"Idempotency-Key": key} if key else {}
    if parts is not None:
        boundary = uuid.uuid4().hex
        headers["Content-Type"] = "multipart/form-data; boundary=" + boundary
        body = b"".join(b'--%s\r\nContent-Disposition: form-data; name="%s"; filename="f"\r\n\r\n%s\r\n'
                        % (boundary.encode(), name.encode(), data) for name, data in parts.items())
        body += b"--%s--\r\n" % boundary.encode()
    connection = http.client.HTTPConnection(*node.http, timeout=60)
    try:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read())
    finally:
        connection.close()


class Loads(unittest.TestCase):
    def configure(self, node):
        self.assertEqual(request(node, "POST", "/config/airports", body=read(AIRPORTS)),
                         (200, {"set": 320}))
        self.assertEqual(request(node, "POST", "/config/airplanes", parts={"f": read(AIRPLANES)}),
                         (200, {"set": 8233}))

    def post(self, node, name, key=None):
        status, answer = request(node, "POST", "/loads", key=key, parts={
            "ssim": read(schedule.schedule(name)), "assignment": read(assignment(name))})
        self.assertEqual(status, 202, answer)
        return answer["loadId"]

    def state(self, node, load_id):
        return request(node, "GET", "/loads/" + load_id)[1]

    def wait_done(self, node, load_id):
        def over():
            state = self.state(node, load_id)
            return state if state["state"] != "running" else None
        return until(self, over)

    def then_report(self, report, name):
        want = expected(name)
        self.assertEqual(
            {key: report[key] for key in report if key not in ("diagnostics", "kinds", "commands", "seconds")},
            {"state": "done", "type3Records": want["type3_records"], "datedLegs": want["dated_legs"],
             "rows": want["assignment_rows"], "unmatched": want["unmatched_rows"],
             "unassigned": want["unassigned_legs"], "rotations": want["rotations"],
             "accepted": want["legs_accepted"], "rejectedOverlap": want["legs_rejected_overlap"],
             "wrongRecords": 0, "wrongRows": 0, "refused": 0})
        self.assertEqual(report["diagnostics"], [])

    def then_events(self, node, name):
        found = Found(node.url).numbers
        self.assertEqual(found, {key: expected(name)[key] for key in found})

    # ---- all goes well ----

    def test_command_line_gives_the_known_numbers(self):
        with Node() as node:
            done = load(node, schedule.schedule("us2015-ha"), "--assign", assignment("us2015-ha"),
                        "--airports", AIRPORTS, "--airplanes", AIRPLANES)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.then_report(json.loads(done.stdout), "us2015-ha")
            self.then_events(node, "us2015-ha")

    def test_http_gives_the_known_numbers_in_either_order_with_minima(self):
        for minima_first in (True, False):
            with self.subTest(minima_first=minima_first), Node() as node:
                if minima_first:
                    self.configure(node)
                self.then_report(self.wait_done(node, self.post(node, "us2015-ha")), "us2015-ha")
                if not minima_first:
                    self.configure(node)
                self.then_events(node, "us2015-ha")

    def test_rows_in_the_other_order_give_other_legs(self):
        with Node() as node, tempfile.NamedTemporaryFile() as rows:
            rows.write(schedule.reversed_rows(BIG))
            rows.flush()
            done = load(node, schedule.schedule(BIG), "--assign", rows.name,
                        "--airports", AIRPORTS, "--airplanes", AIRPLANES)
            self.assertEqual(done.returncode, 0, done.stderr)
            report = json.loads(done.stdout)
            self.assertEqual((report["accepted"], report["rejectedOverlap"]), (53934, 1109))
            found = Found(node.url).numbers
            self.assertEqual((found["continuity_violations"], found["ground_violations"]), (1372, 8322))

    def test_a_second_load_has_rotations_of_its_own(self):
        with Node() as node:
            for _ in range(2):
                self.then_report(self.wait_done(node, self.post(node, "us2015-ha")), "us2015-ha")
            found = Found(node.url)
            self.assertEqual(found.numbers["rotations"], 86)
            self.assertEqual(found.numbers["legs_accepted"], 2 * 737)
            self.assertEqual(len(set(found.rotations.values())), 43)

    def test_a_repeated_request_is_the_same_load(self):
        with Node() as node:
            first = self.post(node, "us2015-ha", key="monday")
            self.assertEqual(self.post(node, "us2015-ha", key="monday"), first)
            self.then_report(self.wait_done(node, first), "us2015-ha")
            self.assertEqual(self.post(node, "us2015-ha", key="monday"), first)
            self.assertEqual(Found(node.url).numbers["rotations"], 43)
            node.restart()
            self.assertEqual(self.post(node, "us2015-ha", key="monday"), first)
            node.restart()
            status, answer = request(node, "POST", "/loads", key="monday", parts={
                "ssim": read(schedule.schedule("us2015-ha")), "assignment": read(assignment("us2015-ha")) + b"\n"})
            self.assertEqual((status, "different files" in answer["error"]), (422, True), answer)

    # ---- files that are wrong ----

    def test_wrong_files_are_refused_with_all_that_is_wrong(self):
        rows = "rotation,airplane,carrier,flight,suffix,dep,day,arr,std\n" + "".join(
            "R,,ZZ,%d,,%s,2026-06-01,%s,%s\n" % row for row in
            ((1, "FRA", "LHR", "0800"), (2, "LHR", "FRA", "1000"), (3, "FRA", "LHR", "1400")))
        wrong = {"b12-bad-month": ("E_DATE", 12), "b24-record-type-7": ("E_RECORD_TYPE", 12),
                 "b09-no-trailer": ("E_TRUNCATED", 15), "b35-empty": ("E_EMPTY", 1)}
        with Node() as node, tempfile.NamedTemporaryFile("w") as file:
            file.write(rows)
            file.flush()
            for name, (code, line) in wrong.items():
                parts = {"ssim": read(made(name)), "assignment": rows.encode()}
                status, answer = request(node, "POST", "/loads", parts=parts)
                found = [(one["code"], one["line"]) for one in answer["diagnostics"]]
                self.assertEqual((status, found), (422, [(code, line)]), name)
                done = load(node, made(name), "--assign", file.name)
                self.assertEqual(done.returncode, 2)
                self.assertRegex(done.stderr, r"(?m)^%s:%d:.*error: %s: " % (made(name), line, code))
            self.assertEqual(Found(node.url).numbers["rotations"], 0)
            self.assertEqual(os.listdir(os.path.join(node.data, "loads")), [])

            parts = {"ssim": read(made("b12-bad-month")), "assignment": rows.encode()}
            status, answer = request(node, "POST", "/loads?lenient=true", parts=parts)
            self.assertEqual(status, 202)
            report = self.wait_done(node, answer["loadId"])
            self.assertEqual([report[key] for key in ("datedLegs", "rows", "unmatched", "accepted")],
                             [14, 3, 1, 2])
            self.assertEqual([one["code"] for one in report["diagnostics"]], ["E_DATE"])

    def test_requests_that_lack_something_are_told_what(self):
        with Node() as node:
            part = {"ssim": read(made("b00-good"))}
            status, answer = request(node, "POST", "/loads", parts=part)
            self.assertEqual((status, answer["field"]), (400, "assignment"))
            status, answer = request(node, "POST", "/loads?horizon=soon", parts=part)
            self.assertEqual((status, answer["field"]), (400, "horizon"))
            self.assertEqual(request(node, "GET", "/loads/" + str(uuid.uuid4()))[0], 404)
            status, answer = request(node, "POST", "/config/airports", body=b"code,min_ground_minutes\nHNL,x\n")
            self.assertEqual(status, 422)
            self.assertIn("line 2", answer["error"])

    def test_a_small_file_that_unpacks_to_gigabytes_costs_no_memory(self):
        def peak_mb(node):
            with open("/proc/%d/status" % node.pid) as status:
                return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) / 1024

        piece = 32 << 20
        row = b"R,,ZZ,1,,FRA,2026-06-01,LHR,0800\n"
        with Node() as node:
            before = peak_mb(node)
            for unpacked in (bytes(piece), (b"0" * 200 + b"\n") * (piece // 201)):
                bomb = gzip.compress(unpacked, 1) * 64  # members of a gzip file follow each other
                status, answer = request(node, "POST", "/loads", parts={"ssim": bomb, "assignment": row})
                self.assertEqual(status, 422)
                self.assertIn("larger than 1 GiB", answer["error"])
            self.assertLess(peak_mb(node) - before, 64)

    # ---- cut off ----

    def test_a_load_over_http_goes_on_after_kill_9(self):
        with Node() as node:
            self.configure(node)
            load_id = self.post(node, BIG)
            until(self, lambda: self.state(node, load_id)["accepted"] > 5000)
            node.kill9()
            node.restart()
            self.then_report(self.wait_done(node, load_id), BIG)
            self.then_events(node, BIG)
            node.kill9()
            node.restart()
            self.then_report(self.state(node, load_id), BIG)

    def test_a_load_from_the_command_line_can_be_resumed(self):
        """Killed itself, then its node is killed under the one that goes on."""
        with Node() as node:
            self.configure(node)
            words = [troupe(), "load", "ssim", "--url", node.url, "--json", "--timeout", "60",
                     schedule.schedule(BIG), "--assign", assignment(BIG)]

            first = subprocess.Popen(words, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
            load_id = first.stderr.readline().split()[-1]
            stop_midway(self, first, node.url)
            first.kill()
            first.communicate()
            second = subprocess.Popen(words + ["--resume", load_id], stderr=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True)
            self.assertEqual(second.stderr.readline().split()[-1], load_id)
            node.kill9()
            node.restart()
            out, err = second.communicate(timeout=120)
            self.assertEqual(second.returncode, 0, err)
            self.then_report(json.loads(out), BIG)
            self.then_events(node, BIG)


class InACluster(ClusterTest):
    def test_a_node_that_is_killed_costs_no_leg_and_no_order(self):
        nodes = self.start(3)
        words = [troupe(), "load", "ssim", "--url", ",".join(node.url for node in nodes), "--json",
                 "--timeout", "60", schedule.schedule(BIG), "--assign", assignment(BIG),
                 "--airports", AIRPORTS, "--airplanes", AIRPLANES]
        with subprocess.Popen(words, stderr=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as loading:
            stop_midway(self, loading, nodes[0].url)
            loading.send_signal(signal.SIGCONT)
            nodes[1].kill9()
            out, err = loading.communicate(timeout=120)
        self.assertEqual(loading.returncode, 0, err)
        self.assertEqual(json.loads(out)["accepted"], expected(BIG)["legs_accepted"])
        found = Found(nodes[0].url).numbers
        self.assertEqual(found, {key: expected(BIG)[key] for key in found})


if __name__ == "__main__":
    unittest.main()
