#!/usr/bin/env python3
"""Schedules and tables in the forms in which people save them, through the command line and over HTTP: each
gives what the clean one gives, or says what is wrong with it.
"""
import gzip
import json
import os
import subprocess
import sys
import tempfile
import unicodedata
import unittest
import uuid

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from flight import LEG, Api, now  # noqa: E402
from load import request  # noqa: E402
from node import Node, ROOT, troupe, until  # noqa: E402
from schedule import AIRPLANES as AIRPLANES_OF_ALL, AIRPORTS as AIRPORTS_OF_ALL, Found, assignment, schedule  # noqa: E402

SAVED = os.path.join(ROOT, "tests", "fixtures", "saved")
BOTH = ["--roles", "write,view"]
AIRPORTS = b"code,min_ground_minutes\nFRA,30\nLIS,30\nMUC,30\nVIE,30\n"
AIRPLANES = b"airplane,min_ground_minutes\nD-TEST1,45\nD-TEST2,45\n"


def saved(name):
    with open(os.path.join(SAVED, name), "rb") as file:
        return file.read()


SCHEDULE, ROWS = saved("two-days.ssim"), saved("two-days.csv")


def rotation_per_day(rows):
    """"Line 1" of the first day is another rotation than that of the second."""
    header, *lines = rows.decode().splitlines()
    cells = [line.split(",") for line in lines]
    return "\n".join([header] + [",".join(["%s %s" % (one[0], one[6])] + one[1:]) for one in cells]).encode()


def cells(rows, change):
    """The table with change(column, cell) in each cell."""
    header, *lines = [line.split(",") for line in rows.decode().splitlines()]
    return table([header] + [[change(*pair) for pair in zip(header, line)] for line in lines])


def table(lines, separator=",", end="\n"):
    return "".join(separator.join(line) + end for line in lines).encode()


def one_cell(column, cell):
    """The first row has this in that column."""
    header, first, *rest = [line.split(",") for line in ROWS.decode().splitlines()]
    first[header.index(column)] = cell
    return table([header, first, *rest])


LINES = [line.split(",") for line in ROWS.decode().splitlines()]
TEXT = ROWS.decode()
# What spreadsheets, editors and people make of the same table.
SAME = {
    "mark of UTF-8": b"\xef\xbb\xbf" + ROWS,
    "Unicode text of Windows": ("\ufeff" + TEXT.replace(",", "\t").replace("\n", "\r\n")).encode("utf-16-le"),
    "the other UTF-16": ("\ufeff" + TEXT).encode("utf-16-be"),
    "last 0x1A": ROWS + b"\x1a",
    "CRLF": ROWS.replace(b"\n", b"\r\n"),
    "CR": ROWS.replace(b"\n", b"\r"),
    "no last line end": ROWS[:-1],
    "semicolons": table(LINES, ";"),
    "tabs": table(LINES, "\t"),
    "quotes": table([['"%s"' % cell for cell in line] for line in LINES]),
    "blanks after quotes and commas": table([['"%s" ' % cell for cell in line] for line in LINES], ", "),
    "blanks around cells": table([[" %s\u00a0" % cell for cell in line] for line in LINES]),
    "no-break blanks in a name": ROWS.replace(b"Line 1", "Line\u00a01".encode(), 1),
    "empty rows": ROWS.replace(b"\n", b"\n\n,,,,,,,,\n   \n", 3) + b";;;;\n,,,,,,,,\n",
    "small letters": cells(ROWS, lambda column, cell: cell if column == "rotation" else cell.lower()),
    "lost zeros": cells(ROWS, lambda column, cell: cell.lstrip("0") if column == "std" else cell),
    "times with a colon": cells(ROWS, lambda column, cell: cell[:2] + ":" + cell[2:] if column == "std" else cell),
    "days with midnight": cells(ROWS, lambda column, cell: cell + " 00:00:00" if column == "day" else cell),
    "days as in Germany": cells(ROWS, lambda column, cell: ".".join(reversed(cell.split("-"))) if column == "day"
                                else cell),
    "names of columns in capitals": table([[name.upper() for name in LINES[0]]] + LINES[1:]),
    "columns in the other order": table([line[::-1] for line in LINES]),
    "a title above": b"Summer plan,,,,,,,,\nprinted,2026-05-01,,,,,,,\n,,,,,,,,\n" + ROWS,
    "a line for Excel": b"sep=;\n" + table(LINES, ";"),
    "a column too many": table([line + [""] for line in LINES]),
    "a remark over two lines": table([["remark"] + LINES[0]] + [['"a,\nb"'] + line for line in LINES[1:]]),
    "packed": gzip.compress(ROWS),
}
# What can be read in two ways, or in none, with the line and what is said about it.
REFUSED = {
    "latin-1": (ROWS.replace(b"Line 1", b"Z\xfcrich"), 2, 'column rotation: .*UTF-8.*"Z\\?rich" \\(also in lines 5, 6, 7, 8 '
                "and 3 more"),
    "June or January": (one_cell("day", "01/06/2026"), 2, 'column day: expected a date like 2026-06-01, found "01/06/2026"'),
    "a time of twelve hours": (one_cell("std", "7:00 AM"), 2, 'column std: .*, found "7:00 AM"'),
    "an airplane with a blank": (one_cell("airplane", "D TEST1"), 2, 'column airplane: .*, found "D TEST1"'),
    "thousands": (one_cell("flight", "1.010"), 2, 'column flight: .*1 to 9999, found "1.010"'),
    "a sum below": (ROWS + b"Total,,,12,,,,,\n", 14, 'column carrier: .*, found ""'),
    "an open quote": (ROWS + b'"Line 1,D-TEST1,ZZ\n', 14, "quote"),
    "a column that is missing": (ROWS.replace(b",std\n", b",time\n"), 1, "column std: .* a column of this name"),
    "a column that is there twice": (table([line + [line[3]] for line in LINES]), 1, "column flight: .*one column"),
    "no rows": (ROWS.splitlines(True)[0], 1, "expected rows"),
    "other flights": (ROWS.replace(b",ZZ,", b",YY,"), 1, "no row of the assignment has its leg in the schedule"),
    "a workbook": (b"PK\x03\x04" + bytes(100), None, "a workbook or a zip archive"),
}

RECORDS = SCHEDULE.splitlines()
TITLED = SCHEDULE.replace(b"SUMMER PLAN", b"S\xdcMMER PLAN")
SCHEDULES = {  # and what is said about them
    "mark of UTF-8": (b"\xef\xbb\xbf" + SCHEDULE, ""),
    "UTF-16, as > writes it in Windows": (SCHEDULE.decode().replace("\n", "\r\n").encode("utf-16"), ""),
    "last 0x1A": (SCHEDULE + b"\x1a", ""),
    "CR": (SCHEDULE.replace(b"\n", b"\r"), ""),
    "no line ends": (b"".join(RECORDS), ""),
    "no line ends but the last": (b"".join(RECORDS) + b"\r\n", ""),
    "a letter of latin-1": (TITLED, "W_NON_ASCII"),
    "the same in UTF-8": (TITLED.decode("latin-1").encode(), "W_NON_ASCII"),
    "no serial numbers, no blanks at the ends": (
        b"\n".join(one if one.startswith(b"00") else one[:194].rstrip() for one in RECORDS) + b"\n",
        "W_MISSING_BLANKS W_SERIAL_FORMAT"),
}
OPEN = SCHEDULE.replace(b"01JUN2602JUN26", b"01JUN2600XXX00").replace(b"29MAR2624OCT26", b"29MAR2600XXX00")


class Tables(unittest.TestCase):
    def read(self, schedule, rows, *words):
        """troupe load ssim --dry-run: exit code, report or None, what it said."""
        with tempfile.TemporaryDirectory() as folder:
            paths = [os.path.join(folder, name) for name in ("ssim", "rows")]
            for path, data in zip(paths, (schedule, rows)):
                with open(path, "wb") as file:
                    file.write(data)
            done = subprocess.run([troupe(), "load", "ssim", "--dry-run", "--json", paths[0], "--assign", paths[1],
                                   *words], capture_output=True, text=True, timeout=60)
            return done.returncode, json.loads(done.stdout) if done.stdout else None, done.stderr.replace(
                folder + os.sep, "")

    def then_whole(self, schedule, rows, *words):
        code, report, said = self.read(schedule, rows, *words)
        self.assertEqual(code, 0, said)
        found = [report[key] for key in ("datedLegs", "rows", "unmatched", "unassigned", "rotations")]
        self.assertEqual(found, [12, 12, 0, 0, 2], said)
        return said

    # ---- files ----

    def test_a_table_is_read_however_it_was_saved(self):
        for name, rows in SAME.items():
            with self.subTest(name):
                self.assertEqual(self.then_whole(SCHEDULE, rows), "")

    def test_a_schedule_is_read_however_it_was_saved(self):
        for name, (schedule, wrong) in SCHEDULES.items():
            with self.subTest(name):
                said = self.then_whole(schedule, ROWS)
                self.assertEqual(" ".join(line.split(": ")[2] for line in said.splitlines()), wrong)
        said = [self.then_whole(SCHEDULES[name][0], ROWS) for name in ("a letter of latin-1", "the same in UTF-8")]
        self.assertEqual(*said)  # in the same column

    def test_a_schedule_that_is_cut_off_is_refused(self):
        short = SCHEDULE.replace(RECORDS[11], RECORDS[11][:-1])
        code, _, said = self.read(short, ROWS)
        self.assertEqual(code, 2)
        self.assertIn('ssim:12: error: E_LENGTH: the record does not have 200 bytes: "199"', said)
        code, _, said = self.read(b"".join(RECORDS)[:-50], ROWS)
        self.assertEqual(code, 2)
        self.assertIn("E_LENGTH", said)

    def test_an_open_end_is_refused_with_the_option_that_helps(self):
        code, _, said = self.read(OPEN, ROWS)
        self.assertEqual(code, 2)
        self.assertRegex(said, r"ssim:11:22: error: E_DATE: .*--horizon .*\?horizon=")
        self.assertNotIn("--lenient", said)  # nothing would be left
        self.assertEqual(self.then_whole(OPEN, ROWS, "--horizon", "2026-06-02"), "")

    def test_what_is_not_read_is_named_with_its_place(self):
        for name, (rows, line, text) in REFUSED.items():
            with self.subTest(name):
                code, report, said = self.read(SCHEDULE, rows)
                self.assertEqual((code, report), (2, None))
                self.assertRegex(said, "rows:%s.*%s" % ("%d: error: " % line if line else "", text))
                self.assertLess(len(said.splitlines()), 5)

    def test_lenient_says_what_it_leaves_out(self):
        rows = cells(ROWS, lambda column, cell: cell.replace("0700", "7 h") if column == "std" else cell)
        code, report, said = self.read(SCHEDULE, rows, "--lenient")
        self.assertEqual((code, report["rows"], report["wrongRows"], report["unassigned"]), (0, 12, 2, 2))
        self.assertIn('column std: expected a time like 0700, found "7 h" (also in line 8)', said)
        self.assertIn("skipped as invalid: 0 records of the schedule, 2 of 12 assignment rows", said)
        kind, = report["kinds"]
        self.assertEqual([kind[key] for key in ("code", "name", "found", "line", "count")],
                         ["E_ASSIGNMENT_ROW", "std", "7 h", 2, 2])
        self.assertEqual([one["line"] for one in report["diagnostics"]], [2, 8])

    def test_a_line_without_end_costs_one_row(self):
        """With quotes that never close, too: what comes after them is read."""
        header, first, *rest = ROWS.splitlines(True)
        for long in (b"x" * 100000 + b"\n", b'"' + b"x" * 40000 + b"\n" + b"y" * 100000 + b"\n", b'"Line 1\n'):
            code, report, said = self.read(SCHEDULE, header + first + long + b"".join(rest), "--lenient")
            self.assertEqual((code, report["wrongRows"], report["unassigned"]), (0, long.count(b"\n"), 0), said)

    # ---- a node ----

    def load(self, node, schedule=SCHEDULE, rows=ROWS, airplanes=AIRPLANES, airports=AIRPORTS, words=()):
        """troupe load ssim of files with these bytes."""
        with tempfile.TemporaryDirectory() as folder:
            paths = {}
            for name, data in dict(ssim=schedule, rows=rows, airplanes=airplanes, airports=airports).items():
                paths[name] = os.path.join(folder, name)
                with open(paths[name], "wb") as file:
                    file.write(data)
            return subprocess.run([troupe(), "load", "ssim", "--url", node.url, "--json", paths["ssim"],
                                   "--assign", paths["rows"], "--airports", paths["airports"],
                                   "--airplanes", paths["airplanes"], *words],
                                  capture_output=True, text=True, timeout=120)

    def then_counts(self, node, rotations, ground):
        """Of a schedule with all twelve legs."""
        with Api(node) as api:
            until(self, lambda: api.see("/stats")["legs"] == 12 and api.see("/stats")["lagMs"] == 0)
            self.assertEqual((api.see("/stats")["rotations"], api.counts()),
                             (rotations, {"legs": 12, "continuity": 0, "ground": ground}))

    def test_an_airplane_may_fly_a_rotation_a_day(self):
        with Node(args=BOTH) as node, Api(node) as api:
            done = self.load(node, rows=rotation_per_day(ROWS))
            self.assertEqual((done.returncode, json.loads(done.stdout)["rotations"]), (0, 4), done.stderr)
            self.then_counts(node, 4, 4)

            rotations = api.see("/rotations?details=true")["rotations"]
            planes = {one["label"]: one["airplanes"][0] for one in rotations}
            monday, tuesday = (planes["Line 1 2026-06-0" + day]["airplaneId"] for day in "12")
            self.assertEqual(monday, tuesday)
            plane = "/airplanes/" + monday
            flown = api.see(plane)["rotationIds"]
            self.assertEqual(len(flown), 2)

            # One of them is given to another airplane, and comes back.
            self.assertEqual(api("DELETE", "%s/rotations/%s" % (plane, flown[0]))[0], 200)
            self.assertEqual(api("DELETE", "%s/rotations/%s" % (plane, flown[0]))[0], 404)
            self.assertEqual((api.see(plane)["rotationIds"], api.counts()["ground"]), (flown[1:], 3))
            self.assertEqual(api("PUT", "%s/rotations/%s" % (plane, flown[0]))[0], 200)
            self.assertEqual((api.see(plane)["rotationId"], api.counts()["ground"]), (flown[0], 4))
            # Instead of all others, as ever.
            self.assertEqual(api("PUT", plane + "/rotation", {"rotationId": flown[1]})[0], 200)
            self.assertEqual((api.see(plane)["rotationIds"], api.counts()["ground"]), (flown[1:], 3))
            self.assertEqual(api("PUT", plane + "/minimal-ground-time", {"minutes": 0})[0], 200)
            self.assertEqual(api.counts()["ground"], 2)

    def test_a_real_schedule_has_the_same_ground_times_with_a_rotation_a_day(self):
        """Over night every airplane of it is on the ground for long enough."""
        def read(path):
            with open(path, "rb") as file:
                return gzip.decompress(file.read()) if path.endswith(".gz") else file.read()
        with Node(args=BOTH) as node, Api(node) as api:
            done = self.load(node, read(schedule("us2015-ha")), rotation_per_day(read(assignment("us2015-ha"))),
                             read(AIRPLANES_OF_ALL), read(AIRPORTS_OF_ALL))
            self.assertEqual(done.returncode, 0, done.stderr)
            api.position = now([node])
            self.assertEqual((api.counts()["ground"], Found(node.url).numbers["ground_violations"]), (344, 344))

    def test_names_and_codes_are_the_same_however_they_are_written(self):
        """"Zürich" of Windows and of macOS; registrations and airports in small letters."""
        lines = ROWS.decode().replace("Line 1", "Zürich").splitlines(True)
        rows = "".join(lines[:7]) + unicodedata.normalize("NFD", "".join(lines[7:])).replace("D-TEST", "d-test")
        self.assertIn("u\u0308", rows)
        with Node(args=BOTH) as node, Api(node) as api:
            done = self.load(node, rows=rows.encode(), airplanes=AIRPLANES.lower(),
                             airports=b"CODE;Min ground minutes\r\nfra ;30.0\r\nlis;30\r\n;\r\nMUC;30\r\nVIE;030\r\n")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.then_counts(node, 2, 4)
            self.assertEqual([one["label"] for one in api.see("/rotations")["rotations"]], ["Line 2", "Zürich"])
            self.assertEqual(api.see("/stats")["airplanes"], 2)
            # Those that are there are told, however they are written now.
            self.assertEqual(request(node, "POST", "/config/airplanes", body=AIRPLANES.replace(b"45", b"0")),
                             (200, {"set": 2}))
            api.position = now([node])
            self.assertEqual(api.counts()["ground"], 0)

    def test_what_fits_nowhere_is_no_success(self):
        rows = ROWS.replace(b",ZZ,", b",YY,")
        with Node(args=BOTH) as node:
            done = self.load(node, rows=rows)
            self.assertEqual((done.returncode, done.stdout), (2, ""))
            self.assertRegex(done.stderr, r'W_UNMATCHED: .*"YY101 FRA-LIS 2026-06-01 0700" \(also in')
            for lenient in ("false", "true"):
                status, answer = request(node, "POST", "/loads?lenient=" + lenient,
                                         parts={"ssim": SCHEDULE, "assignment": rows})
                self.assertEqual((status, answer["diagnostics"][0]["code"]), (422, "E_NO_MATCH"))
                self.assertIn("no row of the assignment has its leg in the schedule", answer["error"])

    def test_a_promised_load_that_fits_nowhere_has_failed(self):
        """Promised by an earlier release, and cut off."""
        with Node(args=BOTH) as node:
            load_id = str(uuid.uuid4())
            folder = os.path.join(node.data, "loads", load_id)
            node.terminate()
            os.makedirs(folder)
            for name, data in (("ssim", SCHEDULE), ("assignment", ROWS.replace(b",ZZ,", b",YY,")), ("order", b"strict -\n")):
                with open(os.path.join(folder, name), "wb") as file:
                    file.write(data)
            node.restart()
            report = until(self, lambda: [one for one in [request(node, "GET", "/loads/" + load_id)[1]]
                                          if one["state"] != "running"])[0]
            self.assertEqual((report["state"], report["unmatched"], report["accepted"]), ("failed", 12, 0))
            self.assertIn("no row of the assignment has its leg in the schedule", report["error"])

    def test_minutes_for_airplanes_that_nobody_has_are_told(self):
        with Node(args=BOTH) as node:
            done = self.load(node, airplanes=AIRPLANES.replace(b"D-", b""))
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("airplanes: warning: the file names none of the schedule's airplanes", done.stderr)
            self.assertNotIn("airports: warning", done.stderr)
            self.assertNotIn("warning", self.load(node).stderr)

    def test_a_table_of_minutes_says_what_is_wrong_once(self):
        rows = b"code,min_ground_minutes\nFRA,30\n" + b"LIS,half an hour\n" * 1000 + b"Munich,30\n"
        with Node(args=BOTH) as node:
            status, answer = request(node, "POST", "/config/airports", body=rows)
            self.assertEqual(status, 422)
            self.assertEqual(answer["error"], "line 3, column min_ground_minutes: expected whole minutes up to 525600, "
                             'found "half an hour" (also in lines 4, 5, 6, 7 and 995 more); '
                             'line 1003, column code: expected 3 letters, found "Munich"')


class Bodies(unittest.TestCase):
    """What single requests say."""

    def test_a_missing_field_is_named_and_changes_nothing(self):
        with Node(args=BOTH) as node, Api(node) as api:
            airport = "/airports/FRA/minimal-ground-time"
            plane = "/airplanes/" + api("POST", "/airplanes", {"registration": "D-ABYA"})[1]["airplaneId"]
            rotation = "/rotations/" + api("POST", "/rotations", {})[1]["rotationId"]
            for path in (airport, plane + "/minimal-ground-time"):
                self.assertEqual(api("PUT", path, {"minutes": 50})[0], 200)
            for method, path, field in (("PUT", airport, "minutes"), ("PUT", plane + "/minimal-ground-time", "minutes"),
                                        ("PUT", plane + "/rotation", "rotationId"), ("POST", "/airplanes", "registration")):
                for body in ({}, {field: None}, None):
                    status, answer = api(method, path, body)
                    self.assertEqual((status, answer.get("field"), answer.get("message")), (400, field, "missing"),
                                     (path, body))
            status, answer = api("POST", rotation + "/legs", dict(LEG, flightNumber=None))
            self.assertEqual((status, answer["field"]), (400, "flightNumber"))
            self.assertEqual(api.see(plane)["minimalGroundMinutes"], 50)
            self.assertEqual(api("GET", "/v1/airport/FRA/Show")[1]["minimal_ground_minutes"], 50)
            self.assertEqual(api("PUT", airport, {"minutes": 0})[0], 200)
            self.assertEqual(api("GET", "/v1/airport/FRA/Show")[1]["minimal_ground_minutes"], 0)

    def test_minutes_reach_a_registration_in_any_letter_case(self):
        with Node(args=BOTH) as node, Api(node) as api:
            def minutes(*planes):
                api.position = now([node])
                return [api.see("/airplanes/" + one)["minimalGroundMinutes"] for one in planes]

            def add(registration):
                return api("POST", "/airplanes", {"registration": registration})[1]["airplaneId"]
            first = add("d-test1")
            self.assertEqual(request(node, "POST", "/config/airplanes", body=AIRPLANES)[0], 200)
            self.assertEqual(minutes(first, add("d-test1"), add("D-TEST1")), [45, 45, 45])
            self.assertEqual(request(node, "POST", "/config/airplanes", body=AIRPLANES.replace(b"45", b"50").lower())[0], 200)
            self.assertEqual(minutes(first, add("D-Test1")), [50, 50])

    def test_times_have_any_difference_to_utc_but_have_one(self):
        with Node(args=BOTH) as node, Api(node) as api:
            for departure, arrival in (("08:25:00+00:00", "17:00:00+00:00"), ("10:25+02:00", "13:00:00.000-0400"),
                                       ("13:55:00+05:30", "06:59:00-10")):
                rotation = "/rotations/" + api("POST", "/rotations", {})[1]["rotationId"]
                leg = dict(LEG, departure="2026-06-01T" + departure, arrival="2026-06-01T" + arrival)
                self.assertEqual(api("POST", rotation + "/legs", leg)[0], 201, leg)
                found, = api.see(rotation)["legs"]
                self.assertEqual((found["departure"], found["arrival"]), (
                    "2026-06-01T08:25:00Z", "2026-06-01T%s:00Z" % ("16:59" if "06:59" in arrival else "17:00")))
            for time in ("08:25:00", "08:25:00+", "08:25:00+2", "08:25:00 UTC", "08:25:30+00:00", "08:25:00+15:00"):
                status, answer = api("POST", rotation + "/legs", dict(LEG, departure="2026-06-01T" + time))
                self.assertEqual((status, answer["field"]), (400, "departure"), time)


if __name__ == "__main__":
    unittest.main()
