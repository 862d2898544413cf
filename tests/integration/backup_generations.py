#!/usr/bin/env python3
"""troupe backup with --keep, --full and --keys: what is kept, what is removed, and what can be read without a key.

    python3 tests/integration/backup_generations.py

The node and the command line share a wall clock, which the tests move by days.
"""
import ctypes
import ctypes.util
import glob
import itertools
import os
import shutil
import signal
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

from backup import SMALL, Case, all_events, wire
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe
from manual import Page
from node import ROOT, Node, troupe

DAY_S = 86400
HEADER_BYTES = 512
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
LIBRARIES = tempfile.TemporaryDirectory(prefix="troupe-test-")


def setUpModule() -> None:
    unittest.addModuleCleanup(LIBRARIES.cleanup)
    for name, source in ("weather", "fixtures/weather/weather.c"), ("fsfault", "support/fsfault.c"):
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", f"{LIBRARIES.name}/{name}.so",
                        f"{ROOT}/tests/{source}"], check=True)


def unpacked(path: str) -> bytes:
    """Returns a file's bytes, followed by the content of every zstd frame in it."""
    zstd = ctypes.CDLL(ctypes.util.find_library("zstd"))
    zstd.ZSTD_findFrameCompressedSize.restype = zstd.ZSTD_decompress.restype = ctypes.c_ssize_t
    stored, plain = Path(path).read_bytes(), ctypes.create_string_buffer(4 << 20)
    found, at = [stored], stored.find(ZSTD_MAGIC)
    while at >= 0:
        size = zstd.ZSTD_findFrameCompressedSize(stored[at:], ctypes.c_size_t(len(stored) - at))
        size = zstd.ZSTD_decompress(plain, ctypes.c_size_t(len(plain)), stored[at:], ctypes.c_size_t(max(size, 0)))
        found.append(plain.raw[:max(size, 0)])
        at = stored.find(ZSTD_MAGIC, at + 1)
    return b"".join(found)


def numbers(directory: str, ending: str = ".backup") -> list[int]:
    return sorted(int(path.removesuffix(ending)[-6:]) for path in glob.glob(f"{directory}/*{ending}"))


class Days(Case):
    def setUp(self) -> None:
        super().setUp()
        self.keys = self.folder + "/keys"
        self.clock = self.enterContext(open(self.folder + "/clock", "wb", buffering=0))
        self.set_day(0)
        self.enterContext(mock.patch.dict(os.environ, LD_PRELOAD=LIBRARIES.name + "/weather.so",
                                          WEATHER=self.clock.name, ASAN_OPTIONS="verify_asan_link_order=0"))
        self.open(*SMALL)
        self.ann, = self.accounts(1)

    def set_day(self, day: int) -> None:
        os.pwrite(self.clock.fileno(), struct.pack("3q", day * DAY_S, 0, 0), 0)

    def take(self, *flags: str, day: int | None = None) -> Any:
        if day is not None:
            self.set_day(day)
        self.do(self.ann, "Deposit", amount=1)
        return self.run_it("backup", self.place, "--json", *flags).answer

    def restored_events(self, *flags: str, place: str = "") -> list[Any]:
        with Node(data=self.restore(*flags, place=place)[0]) as node, wire.RetryingClient(node.url) as client:
            return all_events(client)

    def verified(self) -> int:
        return int(self.run_it("backup", "verify", self.place, "--keys", self.keys, "--json").answer["backups"])

    def files(self) -> dict[str, bytes]:
        return {str(path): path.read_bytes() for top in (self.place, self.keys) for path in Path(top).glob("*")}


class Retention(Days):
    def test_old_generations_and_their_keys_go_and_every_run_of_the_period_stays(self) -> None:
        flags = ("--keep", "10d", "--keys", self.keys)
        runs = [self.take(*flags, day=day) for day in range(16)]
        self.assertEqual([run["generation"] for run in runs], [1 + day // 2 * 2 for day in range(16)])
        self.assertEqual([run["removedFiles"] for run in runs], [0] * 12 + [2, 0, 2, 0])
        self.assertEqual((numbers(self.place), numbers(self.keys, ".key")), ([*range(5, 17)], [*range(5, 17, 2)]))
        listed = self.run_it("backup", "list", self.place, "--json").lines
        self.assertEqual(listed, [{name: run[name] for name in listed[0]} for run in runs[4:]])
        self.assertEqual(self.verified(), 12)

        events = all_events(self.client)
        self.assertEqual(self.restored_events("--keys", self.keys), events)
        self.assertEqual(self.restored_events("--keys", self.keys, "--backup", "6"), events[:-10])
        self.assertEqual(self.restored_events("--keys", self.keys, "--at", str(runs[1]["timeMs"])), events[:-14])
        self.assertEqual(self.restore("--keys", self.keys, "--backup", "6")[1]["backup"], 6)
        restore = ("restore", self.place, "--keys", self.keys, "--data", self.folder + "/none", "--backup")
        self.run_it(*restore, "4", code=REFUSED, says="000004.backup is missing: it has expired")
        self.run_it(*restore, "17", code=USAGE, says="has the backups 5 to 16, found 17")

    def test_a_dry_run_says_what_the_run_then_does(self) -> None:
        flags = ("--keep", "5d", "--keys", self.keys)
        self.assertIn("backup 1, a full one", self.run_it("backup", self.place, *flags, "--dry-run").out)
        self.assertFalse(os.path.exists(self.place) or os.path.exists(self.keys))
        for day in 0, 0, 1, 2:
            self.take(*flags, day=day)
        self.set_day(7)
        before = self.files()
        size = sum(os.path.getsize(f"{self.place}/{number:06}.backup") for number in (1, 2, 3))
        said = run_troupe("backup", self.place, *flags, "--dry-run", "--json", url="ipc://none").answer
        self.assertEqual(said, {"dryRun": True, "backup": 5, "generation": 5, "oldestKept": 4, "removedFiles": 3,
                                "removedBytes": size, "removedKeys": 2})
        self.assertEqual(self.files(), before)
        self.assertLessEqual(said.items() - {("dryRun", True)}, self.take(*flags).items())

    def test_nothing_is_removed_without_keep_or_by_a_run_that_fails(self) -> None:
        for day in 0, 1, 2:
            self.take("--full", day=day)
        self.assertEqual(self.take(day=400)["generation"], 3)
        before = self.files()
        self.assertEqual(numbers(self.place), [1, 2, 3, 4])
        for keep, says in (("35", "unit"), ("3m", "1d"), ("0", "--keep"), ("0d", "1d"), ("", "--keep")):
            self.run_it("backup", self.place, "--keep", keep, code=USAGE, says=says)
        self.run_it("backup", self.place, "--keep", "latest", "--url", "ipc://none", "--timeout", "0.1",
                    code=UNAVAILABLE, says="no node answered")
        self.open()
        self.run_it("backup", self.place, "--keep", "latest", code=USAGE, says="belongs to cluster")
        self.assertEqual(self.files(), before)
        for flags in ("--keep", "35d"), ("--full",):
            self.run_it("backup", self.folder + "/one.backup", *flags, code=USAGE, says="needs a directory")
        self.assertFalse(os.path.exists(self.folder + "/one.backup"))

    def test_a_run_that_is_killed_or_fails_at_any_sync_leaves_a_backup_and_the_next_one_cleans_up(self) -> None:
        flags = ("--keys", self.keys, "--keep", "latest")
        newest = self.take(*flags)["backup"]
        for mode in "kill", "ENOSPC":
            completed = []
            for sync in itertools.count(1):
                with mock.patch.dict(os.environ, LD_PRELOAD=LIBRARIES.name + "/fsfault.so",
                                     FS_FAULT=f"sync:{mode}:{sync}"):
                    if run_troupe("backup", self.place, *flags, url=self.node.url).code == DONE:
                        break
                completed.append(numbers(self.place)[-1] > newest)
                self.assertEqual(self.verified(), 1)
                newest = self.take(*flags)["backup"]
                self.assertEqual((sorted(os.listdir(self.place)), len(os.listdir(self.keys))),
                                 ([f"{newest:06}.backup", "lock"], 1))
            self.assertEqual(set(completed), {False, True})
            newest += 1
        self.assertEqual(self.restored_events("--keys", self.keys), all_events(self.client))

    def test_a_full_run_refuses_another_history_too(self) -> None:
        self.node.terminate()
        shutil.copytree(self.node.data, self.folder + "/copy")
        self.node.start()
        self.take("--keys", self.keys)
        self.node = self.enterContext(Node(data=self.folder + "/copy"))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))
        for _ in range(3):
            self.do(self.ann, "Deposit", amount=2)
        self.run_it("backup", self.place, "--keys", self.keys, "--keep", "latest", code=USAGE,
                    says="has a different history")
        self.assertEqual(self.verified(), 1)

    def test_only_its_own_files_are_removed(self) -> None:
        self.run_it("backup", self.folder + "/other", "--keys", self.keys)
        self.take("--keys", self.keys)
        for name in "notes.txt", "1.backup", "000001.backup.sha256":
            Path(self.place, name).write_text("mine")
        said = self.run_it("backup", self.place, "--keys", self.keys, "--keep", " Latest").out
        self.assertIn("removed 1 file ", said)
        self.assertEqual(sorted(os.listdir(self.place)),
                         ["000001.backup.sha256", "000002.backup", "1.backup", "lock", "notes.txt"])
        self.run_it("backup", "verify", self.folder + "/other", "--keys", self.keys)

    def test_damage_in_one_generation_harms_no_other(self) -> None:
        runs = [self.take(*flags) for flags in ((), (), ("--full",), (), ("--full",))]
        events = all_events(self.client)
        os.remove(runs[0]["file"])
        self.run_it("backup", "verify", self.place, code=REFUSED,
                    says="000001.backup is missing(?s:.*)the newest set is intact")
        os.remove(runs[1]["file"])
        self.run_it("backup", "verify", self.place,
                    says=r"set 1 \(backups 1 to 2\) has not expired, but is not in")
        self.assertEqual(self.restored_events(place=runs[4]["file"]), events)
        with open(runs[4]["file"], "r+b") as file:
            file.seek(HEADER_BYTES)
            file.write(b"\0")
        self.run_it("backup", "verify", self.place, code=REFUSED, says="backup 5 is damaged(?s:.*)--backup 4")
        self.assertEqual(self.restored_events("--backup", "4"), events[:-1])
        self.take()
        os.remove(runs[4]["file"])
        self.run_it("backup", self.place, code=REFUSED, says="000005.backup is missing")
        self.take("--full")
        self.assertEqual(self.restored_events(), all_events(self.client))

    def test_only_a_backup_that_needs_it_has_format_2(self) -> None:
        runs = [self.take(*flags) for flags in ((), ("--keep", "35d", "--moved"), ("--full",), ())]
        self.assertEqual([Path(run["file"]).read_bytes()[16] for run in runs], [1, 1, 2, 2])


class Sweeps(Days):
    def test_a_run_that_a_sweep_overtakes_is_followed_by_another(self) -> None:
        """The run stops when it creates its file: it knows where the logs end, and has read no record."""
        trigger = Path(self.folder, "trigger")
        trigger.touch()
        stops = dict(os.environ, LD_PRELOAD=LIBRARIES.name + "/fsfault.so", FS_FAULT="open:stop",
                     FS_MATCH=self.place + "/unfinished", FS_TRIGGER=str(trigger))
        run = self.enterContext(subprocess.Popen([troupe(), "backup", self.place, "--url", self.node.url], env=stops,
                                                 stdout=subprocess.DEVNULL))
        self.addCleanup(run.kill)
        self.assertTrue(os.WIFSTOPPED(os.waitpid(run.pid, os.WUNTRACED)[1]))
        self.run_it("delete", f"account/{self.ann}", "--why", "closed", "--now", says=".*")
        trigger.unlink()
        run.send_signal(signal.SIGCONT)
        self.assertEqual((run.wait(60), numbers(self.place)), (DONE, [1, 2]))
        self.run_it("restore", self.place, "--data", self.folder + "/first", "--backup", "1", code=USAGE,
                    says="--accept-loss")
        self.assertEqual(self.restored_events(), [])


class Encryption(Days):
    def test_the_records_cannot_be_read_without_the_key(self) -> None:
        mark = os.urandom(12).hex()
        self.do(mark, "Open")
        self.assertIn(mark.encode(), unpacked(self.take()["file"]))
        runs = [self.take("--keys", self.keys)]
        self.do(mark, "Deposit", amount=1)
        runs.append(self.take("--keys", self.keys))
        self.assertEqual([(run["generation"], run["encrypted"]) for run in runs], [(2, True), (2, True)])
        for run in runs:
            self.assertNotIn(mark.encode(), unpacked(run["file"]))
        key, = Path(self.keys).iterdir()
        self.assertEqual(key.stat().st_mode & 0o777, 0o600)
        self.assertEqual(self.restored_events("--keys", self.keys), all_events(self.client))
        self.run_it("restore", self.place, "--keys", self.keys, "--only", f"account/{mark}", "--as", "account/twin")
        self.assertEqual(self.balance(self.client, "twin"), 1)

    def test_a_missing_or_wrong_key_is_named_and_nothing_is_written(self) -> None:
        self.take("--keys", self.keys)
        key, = Path(self.keys).iterdir()
        right, before = key.read_text(), self.files()
        self.set_day(30)
        commands = (("backup", self.place, "--keep", "35d"), ("backup", self.place, "--dry-run"),
                    ("backup", "verify", self.place), ("restore", self.place, "--data", self.folder + "/none"))
        for words in commands:
            self.run_it(*words, code=USAGE, says="is encrypted: pass the directory of its keys with --keys")
            self.run_it(*words, "--keys", self.folder + "/kyes", code=USAGE, says=f"kyes/{key.name} is missing")
            for content, says in ("0" * 64, "is not the key that set 1"), (right[1:], "expected 64 hex"):
                key.write_text(content)
                self.run_it(*words, "--keys", self.keys, code=USAGE, says=f"{key.name}.* {says}")
            key.write_text(right)
        self.run_it("backup", self.place, "--full", code=USAGE, says="is encrypted")
        self.assertEqual(self.files(), before)
        self.assertFalse(os.path.exists(self.folder + "/none") or os.path.exists(self.folder + "/kyes"))

        key.unlink()
        self.run_it("backup", self.place, "--keys", self.keys, code=USAGE, says="begin a new set with --full")
        self.take("--keys", self.keys, "--full")
        self.assertEqual(self.restored_events("--keys", self.keys), all_events(self.client))

    def test_a_key_is_read_as_editors_save_it(self) -> None:
        self.place += ".backup"
        for _ in range(2):
            self.take("--keys", self.keys)
        key, = Path(self.keys).iterdir()
        digits = key.read_text().strip()
        for content in (digits.encode(), f"\ufeff {digits.upper()}\r\n".encode(), f'"{digits}"\n\n'.encode(),
                        f"{digits}\r\n".encode("utf-16")):
            key.write_bytes(content)
            self.run_it("backup", "verify", self.place, "--keys", self.keys + "/")

    def test_keys_that_would_protect_nothing_are_refused(self) -> None:
        os.symlink(self.place, self.folder + "/link")
        for exists in False, True:
            for keys in ["shop", "shop/keys", "none/../shop/./keys/"] + ["link/keys"] * exists:
                self.run_it("backup", self.place, "--keys", f"{self.folder}/{keys}", code=USAGE,
                            says="inside the backup")
            self.take()
        self.run_it("backup", self.place, "--keys", self.clock.name, code=USAGE, says="is not a directory")
        self.take("--keys", self.place + "-keys")
        self.backup(self.folder + "/plain.backup")
        self.run_it("backup", self.folder + "/plain.backup", "--keys", self.keys, code=USAGE, says="is not encrypted")


@unittest.skipUnless(shutil.which("rclone"), "needs rclone")
class ObjectStore(Days):
    def shell(self, script: str) -> None:
        environment = dict(os.environ, TROUPE_URL=self.node.url, RCLONE_CONFIG=os.devnull,
                           RCLONE_CONFIG_REMOTE_TYPE="alias", RCLONE_CONFIG_REMOTE_REMOTE=self.folder + "/remote",
                           PATH=os.path.dirname(troupe()) + os.pathsep + os.environ["PATH"])
        done = subprocess.run(["bash", "-o", "pipefail", "-c", script.replace("/backup/", self.folder + "/")],
                              env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_job_of_the_manual_keeps_one_file_here_and_the_period_there(self) -> None:
        job, check = [text for _, text, _ in Page("docs/backup.md").blocks if "rclone" in text and "--keys" in text]
        remote = self.folder + "/remote/bucket/shop"
        os.makedirs(remote + "/other")
        Path(remote, "other/000001.backup").write_text("of another backup")
        for number, (day, oldest) in enumerate(((0, 1), (1, 1), (7, 1), (41, 1), (42, 3), (43, 3)), 1):
            self.set_day(day)
            self.do(self.ann, "Deposit", amount=1)
            self.shell(job if number > 1 else job.replace(" --moved", ""))
            self.assertEqual((numbers(self.place), numbers(remote)), ([number], [*range(oldest, number + 1)]))
        self.assertEqual((numbers(self.keys, ".key"), numbers(remote + "/other")), ([3, 4], [1]))
        self.shell(check)
        self.assertEqual(self.restored_events("--keys", self.keys, place=self.folder + "/fetched"),
                         all_events(self.client))


if __name__ == "__main__":
    unittest.main()
