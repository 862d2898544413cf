#!/usr/bin/env python3
"""The notes service over HTTP, in both forms: all notes in one aggregate, and each an entity of its own.

    python3 tests/integration/notes.py      TROUPED names the program, else build/release; WORKLOAD a
                                            notes.jsonl.gz, else one is made
"""
import collections
import gzip
import hashlib
import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
import threading
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
FIXTURE = os.path.join(os.path.dirname(HERE), "fixtures", "notes")
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]

from cli import run_troupe  # noqa: E402
from node import Node  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402
from web import Web, answered, eventually, in_parallel  # noqa: E402

ARGS = ["--roles", "write,view"]
FORMS = ("/notes", "/sharded/notes")
MADE_REQUESTS = 3000
NO_NOTE = "00000000-0000-4000-8000-000000000000"


class Model:
    """What the service must answer, and the keys that a request reads or changes."""

    def __init__(self):
        self.notes, self.subjects = {}, {}  # handle: (subject, body); subject: handle

    def apply(self, request):
        handle, subject = request.get("h"), request.get("subject")
        keys = {("handle", handle), ("subject", subject)}
        note = self.notes.get(handle)
        if request["op"] == "create":
            if subject in self.subjects:
                return 409, {("subject", subject)}
            self.notes[handle], self.subjects[subject] = (subject, request["body"]), handle
            return 201, keys
        if note is None:
            return 404, {("handle", handle)}
        keys.add(("subject", note[0]))
        if request["op"] == "update" and self.subjects.get(subject, handle) != handle:
            return 409, keys
        del self.subjects[note[0]]
        if request["op"] == "delete":
            del self.notes[handle]
            return 204, keys
        self.notes[handle], self.subjects[subject] = (subject, request["body"]), handle
        return 200, keys


def make_requests(count):
    """Like the workload: few subjects, so that most requests are in each other's way."""
    dice, requests, handles, model = random.Random(7), [], 0, Model()
    for number in range(count):
        request = {"op": dice.choice(["create", "update", "delete"]), "h": dice.randrange(handles + 1),
                   "subject": "subject %03d" % dice.randrange(100), "body": "body %d" % number}
        if request["op"] == "create":
            request["h"] = handles
        request["status"], _ = model.apply(request)
        handles += request["status"] == 201
        requests.append(request)
    return requests


def load_requests():
    if "WORKLOAD" not in os.environ:
        return make_requests(MADE_REQUESTS)
    with gzip.open(os.environ["WORKLOAD"], "rt") as lines:
        return [json.loads(line) for line in lines]


def digest(notes):
    lines = sorted("%s|%s\n" % note for note in notes)
    return hashlib.sha256("".join(lines).encode()).hexdigest()


def all_notes(web, form, **headers):
    """Page by page."""
    found, after = [], ""
    while True:
        page = answered(web, "GET", "%s?limit=100&after=%s" % (form, after), **headers)["notes"]
        if not page:
            return found
        found += page
        after = page[-1]["noteId"]


class DayOne(unittest.TestCase):
    def test_as_the_readme_says(self):
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                with self.subTest(form):
                    self.walk(web, form)

    def walk(self, web, form):
        made = web.post(form, {"subject": "milk", "body": "2 l"})
        note = "%s/%s" % (form, made["noteId"])
        self.assertEqual((made.status, made.headers["Location"]), (201, note))
        self.assertIn(web.get(note).status, (200, 404))
        shown = web.get(note, X_Position=made.headers["X-Position"])
        expected = {"noteId": made["noteId"], "subject": "milk", "body": "2 l", "colour": "white", "sequenceNr": 1}
        self.assertEqual((shown.status, shown.body), (200, expected))
        again = web.post(form, {"subject": "milk", "body": "3 l"})
        self.assertEqual((again.status, again["error"]), (409, "subject taken"))
        changed = web.put(note, {"subject": "oat milk", "body": "1 l", "colour": "red"})
        self.assertEqual(changed.status, 200)
        other = web.post(form, {"subject": "milk"})
        self.assertEqual(other.status, 201)
        self.assertEqual(web.put(note, {"subject": "milk"}).status, 409)
        changed = web.put(note, {"subject": "oat milk", "body": "2 l"})  # keeps its colour
        shown = web.get(note, X_Position=changed.headers["X-Position"])
        self.assertEqual((shown["body"], shown["colour"], shown["sequenceNr"]), ("2 l", "red", changed["sequenceNr"]))
        gone = web.delete(note)
        self.assertEqual((gone.status, gone.body), (204, None))
        self.assertEqual(web.get(note, X_Position=gone.headers["X-Position"]).status, 404)
        self.assertEqual(web.delete(note).status, 404)
        self.assertEqual(web.put(note, {"subject": "oat milk"}).status, 404)
        self.assertEqual(web.post(form, {"subject": "oat milk"}).status, 201)
        self.assertEqual(web.delete("%s/%s" % (form, NO_NOTE)).status, 404)

    def test_subjects(self):
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                for subject, status in (("\U0001f95b", 201), ("x" * 200, 201), ("x" * 201, 400),
                                        ("\U0001f95b" * 200, 201), ("\U0001f95b" * 201, 400), ("  ", 400), ("", 400),
                                        ("Aa", 201), ("BB", 201), (" Aa ", 409), ("aa", 201), ("a/b?c=d&e %", 201)):
                    answer = web.post(form, {"subject": subject})
                    self.assertEqual(answer.status, status, (form, subject, answer))
                    if status == 400:
                        self.assertEqual(answer["field"], "subject")
                last = answer.headers["X-Position"]
                found = web.get(form + "?subject=a%2Fb%3Fc%3Dd%26e+%25", X_Position=last)["notes"]
                self.assertEqual([note["subject"] for note in found], ["a/b?c=d&e %"])
                self.assertEqual(web.post(form, {"subject": "big", "body": "b" * 65536}).status, 201)
                self.assertEqual(web.post(form, {"subject": "bigger", "body": "b" * 65537})["field"], "body")
                for wrong in ("", "{", "[]", '{"subject":1}', '{"subject":"s","colour":{}}', '{"subject":"s","x":1}'):
                    self.assertEqual(web.post(form, wrong).status, 400, wrong)

    def test_a_misspelt_filter_is_no_filter(self):
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                for wrong, field in (("sujbect=milk", "sujbect"), ("subject=%ff", "subject"), ("limit=1&x", "x")):
                    answer = web.get("%s?%s" % (form, wrong))
                    self.assertEqual((answer.status, answer["field"]), (400, field), answer)
                self.assertEqual(web.get(form + "?limit=1&&")["notes"], [])

    def test_a_repeated_request_has_one_effect(self):
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                made = [web.post(form, {"subject": "milk"}, Idempotency_Key="one") for _ in range(3)]
                self.assertEqual({(a.status, a["noteId"]) for a in made}, {(201, made[0]["noteId"])})
                note = "%s/%s" % (form, made[0]["noteId"])
                for _ in range(3):
                    changed = web.put(note, {"subject": "eggs"}, Idempotency_Key="two")
                    self.assertEqual((changed.status, changed["sequenceNr"]), (200, 2))
                self.assertEqual([web.delete(note, Idempotency_Key="three").status for _ in range(3)], [204] * 3)

    def test_a_late_repeat_changes_nothing(self):
        bodies = [{"subject": subject, "body": body} for subject in "ab" for body in ("1", "2")]
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                for number, (old, new) in enumerate(itertools.permutations(bodies, 2)):
                    keyed = {"Idempotency_Key": "%d" % number}
                    start = {"subject": "start %d" % number}
                    old, new = ({**body, "subject": "%s %d" % (body["subject"], number)} for body in (old, new))
                    made = web.post(form, start, **keyed)
                    note = "%s/%s" % (form, made["noteId"])
                    first = web.put(note, old, **keyed)
                    last = web.put(note, new)
                    for method, path, body, before in (("POST", form, start, made), ("PUT", note, old, first)):
                        again = web.request(method, path, body, **keyed)
                        self.assertEqual((again.status, again.body), (before.status, before.body), (old, new))
                    shown = web.get(note, X_Position=last.headers["X-Position"])
                    self.assertEqual({name: shown[name] for name in new}, new)
                    self.assertEqual(shown["sequenceNr"], last["sequenceNr"])
                    web.delete(note)

    def test_a_key_that_was_used_with_another_note_is_refused(self):
        with Node(args=ARGS) as node, Web(node) as web:
            for form in FORMS:
                made = web.post(form, {"subject": "milc"}, Idempotency_Key="one")
                note = "%s/%s" % (form, made["noteId"])
                changed = web.put(note, {"subject": "milk"}, Idempotency_Key="two")
                for again in (web.post(form, {"subject": "tea"}, Idempotency_Key="one"),
                              web.put(note, {"subject": "tea"}, Idempotency_Key="two")):
                    self.assertEqual((again.status, again["field"]), (422, "Idempotency-Key"))
                shown = web.get(note, X_Position=changed.headers["X-Position"])
                self.assertEqual(shown["subject"], "milk")
                self.assertEqual(web.post(form, {"subject": "tea"}).status, 201)


class Workload(unittest.TestCase):
    def check(self, form, clients, kill=False):
        requests, model = load_requests(), Model()
        last, waits, done = {}, [], [threading.Event() for _ in requests]
        for number, request in enumerate(requests):
            status, keys = model.apply(request)
            self.assertEqual(status, request["status"])
            # Requests that could be in each other's way keep their order.
            waits.append({last[key] for key in keys if key in last})
            last.update((key, number) for key in keys)
        ids, counts = {}, collections.Counter()

        def run(web, number):
            request = requests[number]
            for other in waits[number]:
                done[other].wait(60)
            note = "%s/%s" % (form, ids.get(request.get("h"), NO_NOTE))
            body = {name: request[name] for name in ("subject", "body") if name in request}
            method, path = {"create": ("POST", form), "update": ("PUT", note), "delete": ("DELETE", note)}[request["op"]]
            answer = answered(web, method, path, None if method == "DELETE" else body,
                              Idempotency_Key="k%d" % number)
            self.assertEqual(answer.status, request["status"], (request, answer))
            if answer.status == 201:
                ids[request["h"]] = answer["noteId"]
            counts[answer.status] += 1
            done[number].set()

        with Node(args=ARGS) as node:
            killer = threading.Thread(target=self.kill_in_the_middle, args=(node, done), daemon=True)
            if kill:
                killer.start()
            in_parallel(node, clients, range(len(requests)), run)
            if kill:
                killer.join()
            with TroupeClient(node.host, node.port) as client, Web(node) as web:
                end = client.feed("end").position
                found = {(note["subject"], note["body"]) for note in all_notes(web, form, X_Position=end)}
                self.assertEqual(found, set(model.notes.values()))
                self.check_events(client, form, counts)
        if "WORKLOAD" in os.environ:
            print("\n%s, %d clients: %s, %d live, %s" % (form, clients, dict(counts), len(found), digest(found)))

    def kill_in_the_middle(self, node, done):
        for part in (0.3, 0.6):
            done[int(len(done) * part)].wait(60)
            node.kill9()
            node.start()

    def check_events(self, client, form, counts):
        changes = sum(counts[status] for status in (200, 201, 204))
        if form == "/notes":
            self.assertEqual(client.query("notebook", "notes", "Size", {}).seq, changes)
            return
        position, events = "", 0
        while True:
            page = client.feed(position, type="note")
            events, position = events + len(page.events), page.position
            if not page.more:
                self.assertEqual(events, changes)
                return

    def test_one_after_the_other(self):
        for form in FORMS:
            with self.subTest(form):
                self.check(form, 1)

    def test_64_clients(self):
        for form in FORMS:
            with self.subTest(form):
                self.check(form, 64)

    def test_killed_in_the_middle(self):
        for form in FORMS:
            with self.subTest(form):
                self.check(form, 16, kill=True)


class Races(unittest.TestCase):
    TIMES = 1000

    def race(self, node, form):
        """Two clients want each subject at the same moment; the statuses of each pair."""
        answers, gate = ([], []), threading.Barrier(2)

        def one_client(own):
            with Web(node) as web:
                for number in range(self.TIMES):
                    gate.wait(60)
                    own.append(web.post(form, {"subject": "race %d" % number}).status)

        threads = [threading.Thread(target=one_client, args=(own,)) for own in answers]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return list(zip(*answers))

    def test_one_of_two_gets_the_subject(self):
        with Node(args=ARGS) as node, TroupeClient(node.host, node.port) as client, Web(node) as web:
            for form in FORMS:
                pairs = self.race(node, form)
                self.assertEqual(len(pairs), self.TIMES)
                self.assertEqual({tuple(sorted(pair)) for pair in pairs}, {(201, 409)})
                notes = all_notes(web, form, X_Position=client.feed("end").position)
                self.assertEqual(len({note["subject"] for note in notes}), self.TIMES)
                self.assertEqual(len(notes), self.TIMES)

    def test_a_change_that_is_begun_with_a_single_command_is_finished(self):
        with Node(args=ARGS) as node, Web(node) as web:
            def reserve(subject, **draft):
                draft = {"subject": subject, "token": subject, "note_id": "n", **draft}
                self.assertEqual(web.post("/v1/subject/%s/Reserve" % entities[subject], {"draft": draft}).status, 200)

            def await_release(subject):
                eventually(lambda: web.get("/v1/subject/%s" % entities[subject]), lambda got: not got["state"]["held"])

            for subject in "abc":  # to learn their entities
                web.delete("/sharded/notes/" + web.post("/sharded/notes", {"subject": subject})["noteId"])
            entities = {event["data"]["subject"]: event["id"] for event in run_troupe("feed", url=node.url).lines
                        if event["event"] == "SubjectReleased"}
            reserve("a", body="kept")
            note = eventually(lambda: web.get("/sharded/notes/n"), lambda got: got.status == 200)
            self.assertEqual(note["body"], "kept")
            reserve("b", based_on=1)
            await_release("a")
            reserve("c", based_on=1)  # The note has changed since.
            await_release("c")
            self.assertEqual(web.post("/v1/note/n/Delete", {}).status, 200)
            await_release("b")

    def test_a_deletion_among_updates_frees_the_last_subject(self):
        with Node(args=ARGS) as node, Web(node) as web:
            notes = ["/sharded/notes/" + web.post("/sharded/notes", {"subject": "%d 0" % n})["noteId"] for n in range(30)]

            def run(own, job):
                number, turn = job
                if turn == 2:
                    self.assertEqual(own.delete(notes[number]).status, 204)
                else:
                    self.assertIn(own.put(notes[number], {"subject": "%d %d" % job}).status, (200, 404, 409))

            in_parallel(node, 4, list(itertools.product(range(len(notes)), range(1, 5))), run)
            for job in itertools.product(range(len(notes)), range(5)):
                self.assertEqual(web.post("/sharded/notes", {"subject": "%d %d" % job}).status, 201, job)


class Views(unittest.TestCase):
    def test_stands_still_goes_on_and_is_built_anew(self):
        with Node(args=ARGS) as node, Web(node) as web:
            made = [web.post("/notes", {"subject": "note %d" % number}) for number in range(100)]
            before = all_notes(web, "/notes", X_Position=made[-1].headers["X-Position"])
            self.assertEqual(len(before), 100)
            self.assertEqual(web.post("/models/notes/pause")["state"], "paused")
            late = web.post("/notes", {"subject": "late"})
            self.assertEqual(web.get("/notes?subject=late")["notes"], [])
            consumer = next(c for c in web.get("/admin/consumers").body if c["id"] == "notes")
            self.assertEqual(consumer["head"], consumer["offset"] + 1)
            self.assertEqual(web.post("/models/notes/resume").status, 200)
            self.assertEqual(web.get("/notes/" + late["noteId"])["subject"], "late")
            self.assertEqual(web.post("/admin/views/notes/rebuild").status, 202)

            def view():
                self.assertEqual(web.get("/notes/" + before[0]["noteId"]).body, before[0])
                return next(model for model in web.get("/models").body if model["name"] == "notes")

            eventually(view, lambda found: found["rebuild"] == "done")
            after = [note for note in all_notes(web, "/notes") if note["subject"] != "late"]
            self.assertEqual(after, before)
            self.assertEqual(web.post("/models/nothing/pause").status, 404)


class Upgrade(unittest.TestCase):
    """The data folder of a node whose notes had no colour."""

    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="troupe-test-")
        self.addCleanup(directory.cleanup)
        subprocess.run(["tar", "-xJf", os.path.join(FIXTURE, "data.tar.xz"), "-C", directory.name], check=True)
        self.data = os.path.join(directory.name, "data")
        with open(os.path.join(FIXTURE, "told.json")) as f:
            self.told = [dict(note, noteId=note.pop("note_id"), colour="white") for note in json.load(f)]

    def sharded_events(self, node):
        lines = run_troupe("feed", url=node.url).out.splitlines()
        return [event for event in map(json.loads, lines) if event["type"] in ("note", "subject")]

    def upgrade(self, node):
        eventually(lambda: run_troupe("cluster", "upgrade", url=node.url), lambda done: done.code == 0)
        nothing = {"parts": [{"type": "subject", "id": id_, "command": "Release"} for id_ in "ab"]}
        with Web(node) as web:  # The node learns of the upgrade a moment later.
            eventually(lambda: web.post("/v1/together", nothing), lambda answer: answer.status == 200)

    def test_sharded_notes_work_before_and_after_the_cluster_is_upgraded(self):
        form = "/sharded/notes"
        with Node(data=self.data, args=ARGS) as node, Web(node) as web:
            DayOne.walk(self, web, form)
            made = web.post(form, {"subject": "a"}, Idempotency_Key="one")
            gone = "%s/%s" % (form, web.post(form, {"subject": "gone"})["noteId"])
            self.assertEqual(web.delete(gone, Idempotency_Key="two").status, 204)
            self.assertEqual({"together" in event for event in self.sharded_events(node)}, {False})
            self.upgrade(node)
            self.assertEqual(web.post(form, {"subject": "a"}).status, 409)
            note = "%s/%s" % (form, made["noteId"])
            self.assertEqual(web.put(note, {"subject": "b"}).status, 200)
            self.assertEqual(web.post(form, {"subject": "a"}, Idempotency_Key="one").body, made.body)
            self.assertEqual(web.delete(gone, Idempotency_Key="two").status, 204)
            self.assertEqual(web.delete(note, If_Match="1").status, 409)
            self.assertEqual(web.delete(note, If_Match="2").status, 204)
            counts = [event["togetherEvents"] for event in self.sharded_events(node) if "together" in event]
            self.assertEqual(sorted(counts), [2, 2, 3, 3, 3])

    def test_a_change_that_was_left_half_done_blocks_no_subject(self):
        form = "/sharded/notes"
        with Node(data=self.data, args=ARGS) as node, Web(node) as web:
            def reserve(subject, note, based_on):
                """The first step of a change, as versions before 0.13.0 take it."""
                draft = {"note_id": note, "subject": subject, "body": "kept", "token": subject, "based_on": based_on}
                self.assertEqual(web.post("/v1/subject/%s/Reserve" % entities[subject], {"draft": draft}).status, 200)

            subjects = ["%s %s" % pair for pair in itertools.product(("new", "late", "freed"), ("off", "on"))]
            for subject in subjects:  # to learn their entities
                web.delete("%s/%s" % (form, web.post(form, {"subject": subject})["noteId"]))
            entities = {event["data"]["subject"]: event["id"] for event in self.sharded_events(node)
                        if event["event"] == "SubjectReleased"}
            for feature in ("off", "on"):
                note = web.post(form, {"subject": "freed " + feature})["noteId"]
                self.assertEqual(web.post("/v1/note/%s/Delete" % note, {}).status, 200)
                reserve("late " + feature, note, 1)
                reserve("new " + feature, feature, 0)
            for feature in ("off", "on"):
                if feature == "on":
                    self.upgrade(node)
                self.assertEqual(web.post(form, {"subject": "freed " + feature}).status, 201)
                self.assertEqual(web.post(form, {"subject": "late " + feature}).status, 201)
                self.assertEqual(web.post(form, {"subject": "new " + feature}).status, 409)
                self.assertEqual(web.get("%s/%s" % (form, feature))["body"], "kept")

    def test_notes_of_before_are_white(self):
        with Node(data=self.data, args=ARGS) as node, TroupeClient(node.host, node.port) as client:
            with Web(node) as web:
                end = client.feed("end").position
                self.assertEqual(all_notes(web, "/notes", X_Position=end), self.told)
                self.assertEqual(web.post("/notes", {"subject": "eggs"}).status, 409)
                before = client.events("notebook", "notes", json=False).events
                self.assertEqual({e.version for e in before}, {1})
                note = self.told[0]["noteId"]
                changed = web.put("/notes/" + note, {"subject": "soya milk", "body": "", "colour": "green"})
                shown = web.get("/notes/" + note, X_Position=changed.headers["X-Position"])
                self.assertEqual((shown["colour"], shown["sequenceNr"]), ("green", len(before) + 1))
                after = client.events("notebook", "notes", json=False).events
                self.assertEqual(after[:-1], before)  # the log is not written anew
                self.assertEqual(after[-1].version, 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
