#!/usr/bin/env python3
"""Backups in an S3 bucket, and master keys.

    python3 tests/integration/backup_bucket.py        WEED=program runs them against SeaweedFS
"""
import base64
import itertools
import os
import random
import secrets
import ssl
import subprocess
import threading
import unittest
from pathlib import Path
from unittest import mock

from backup import Case, all_events, wire
from backup_generations import unpacked
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe
from node import Node
from s3_server import CUT, KEY, LOSE, S3, SECRET, TRUNCATE, error


class Bucket(Case):
    in_memory = False

    def setUp(self):
        super().setUp()
        self.use(S3(self.in_memory))
        self.key = Path(self.folder, "master.key")
        self.key.write_text(secrets.token_hex(32) + "\n")
        self.master = "--master-key", str(self.key)
        self.open()
        self.ann, = self.accounts(1)

    def use(self, server):
        self.s3 = self.enterContext(server)
        self.enterContext(mock.patch.dict(os.environ, server.environment()))
        self.place = f"s3://{server.bucket}/shop"

    def take(self, *flags):
        self.do(self.ann, "Deposit", amount=1)
        return self.run_it("backup", self.place, "--json", "--no-throttle", *flags).answer

    def events(self, *flags, place=""):
        with Node(data=self.restore(*flags, place=place)[0]) as node, wire.RetryingClient(node.url) as client:
            return all_events(client)

    def assert_whole(self, *flags):
        self.run_it("backup", "verify", self.place, *flags)
        self.assertEqual(self.events(*flags), all_events(self.client))

    def download(self):
        copy = Path(self.folder, "copy")
        copy.mkdir()
        for name in self.s3.names():
            (copy / name).write_bytes(self.s3.call("GET", "shop/" + name))
        return copy

    def meanwhile(self, name, action):
        """Runs the action once, while the upload of this file waits."""
        first = threading.Lock()

        def fault(request):
            if request.method == "PUT" and request.key.endswith(name) and first.acquire(blocking=False):
                action()
        self.s3.fault = fault


class Objects(Bucket):
    def test_every_run_restores_from_the_bucket_and_from_a_download(self):
        self.s3.call("PUT", "shop/other/000099.backup", b"of another backup")
        self.s3.call("PUT", "shop000099.backup", b"of another backup")
        runs = [self.take() for _ in range(23)]
        self.assertEqual(self.run_it("backup", "list", self.place + "/", "--json").lines, runs)
        self.assert_whole()
        self.assertEqual(self.events("--backup", "20"), all_events(self.client)[:-3])
        self.s3.call("DELETE", "shop/other/000099.backup")
        self.assertEqual(self.events(place=str(self.download())), all_events(self.client))
        self.assertEqual(self.take("--keep", "latest", "--dry-run")["removedFiles"], 23)
        self.take("--keep", "latest")
        self.assertEqual(self.s3.names(), ["000024.backup"])

    def test_a_prefix_is_taken_literally(self):
        for prefix in "", "a b/day=1+2&<3>/Zürich%20#/":
            self.place = f"s3://{self.s3.bucket}/{prefix}"
            self.assertEqual([self.take()["backup"] for _ in range(2)], [1, 2])
            self.assertEqual(self.s3.names(prefix), ["000001.backup", "000002.backup"])
            self.assert_whole()

    def fail_each_request_once(self, faults):
        turns = itertools.cycle([item for fault in faults for item in (fault, None)])
        self.s3.fault = lambda request: next(turns)

    def test_a_request_that_fails_is_repeated_and_adds_one_file(self):
        faults = CUT, LOSE, error(503, "SlowDown"), error(409, "ConditionalRequestConflict")
        for number, fault in enumerate(faults, 1):
            self.fail_each_request_once([fault])
            self.assertEqual(self.take()["backup"], number)
        self.fail_each_request_once([TRUNCATE, error(500, "InternalError")])
        self.assert_whole()

    def test_a_large_file_arrives_whole_or_not_at_all(self):
        dice = random.Random(1)
        for _ in range(230):
            answers = self.client.send_batch([wire.command("account", self.ann, "Deposit", {
                "amount": 1, "ref": base64.b64encode(dice.randbytes(750)).decode()}) for _ in range(200)])
            self.assertEqual({answer.code for answer in answers}, {wire.OK})

        def on_completion(faults):
            self.s3.fault = lambda request: (next(faults, None) if request.method == "POST"
                                             and ".backup?uploadId" in request.target else None)
        os.environ["AWS_MAX_ATTEMPTS"] = "3"
        on_completion(itertools.repeat(error(200, "InternalError")))
        self.run_it("backup", self.place, "--no-throttle", code=UNAVAILABLE, says="InternalError")
        self.assertEqual((self.s3.names(), self.s3.counts["DELETE"]), ([], 2))  # One abort is that of `lock`.
        on_completion(iter([error(200, "InternalError"), LOSE]))
        self.assertGreater(self.take(*self.master)["bytes"], 32 << 20)
        self.run_it("backup", "verify", self.place, *self.master)
        self.s3.counts.clear()
        self.assertEqual(self.balance(self.restored(*self.master)[0], self.ann), self.balance(self.client, self.ann))
        self.assertLess(self.s3.counts["GET"], 12)

    def test_the_second_writer_of_a_number_fails_and_spoils_nothing(self):
        self.take()
        self.meanwhile("000002.backup", self.take)
        self.run_it("backup", self.place, code=UNAVAILABLE, says="has written this file first")
        self.assert_whole()

    def test_a_writer_that_was_paused_while_its_number_expired_fails(self):
        self.take()
        self.meanwhile("000002.backup", lambda: [self.take("--keep", "latest") for _ in range(2)])
        self.run_it("backup", self.place, code=UNAVAILABLE, says="another troupe backup is writing")
        self.assert_whole()

    def test_one_file_of_a_backup_is_no_destination(self):
        for self.place in self.place, self.folder + "/shop":
            self.run_it("backup", self.take()["file"], code=USAGE, says="names one file of a backup")
            self.assert_whole()
        self.assertEqual([self.backup(self.folder + "/20270101.backup")["backup"] for _ in range(2)], [1, 2])

    def test_another_cluster_is_refused(self):
        self.take()
        self.open()
        self.run_it("backup", self.place, "--full", "--keep", "latest", code=USAGE, says="belongs to cluster")
        self.assertEqual(self.s3.names(), ["000001.backup"])

    def test_a_lost_file_stops_the_backups_until_a_full_one(self):
        for _ in range(3):
            self.take()
        self.s3.call("DELETE", "shop/000002.backup")
        self.run_it("backup", self.place, code=REFUSED, says="000002.backup is missing.*--full")
        self.take("--full")
        self.assertEqual(self.events(), all_events(self.client))

    def test_a_backup_that_has_not_arrived_is_not_recorded(self):
        arrived = self.take()["timeMs"]
        self.s3.fault = lambda request: error(403, "AccessDenied") if request.key.endswith("2.backup") else None
        self.run_it("backup", self.place, code=UNAVAILABLE, says="PUT .*000002.backup: HTTP 403 AccessDenied")
        self.assertEqual(self.client.query("troupe.backup", "last", "Last").payload["time_ms"], arrived)

    def test_a_restore_fails_if_it_cannot_fetch_the_later_erasures(self):
        self.take()
        self.take()
        os.environ["AWS_MAX_ATTEMPTS"] = "1"
        self.s3.fault = lambda request: error(503, "SlowDown") if request.key.endswith("2.backup") else None
        self.run_it("restore", self.place, "--backup", "1", "--data", self.folder + "/new", code=UNAVAILABLE,
                    says="503")
        self.assertFalse(os.path.exists(self.folder + "/new"))


class MasterKeys(Bucket):
    def test_the_master_key_is_needed_and_is_enough(self):
        self.take()
        self.take("--keys", self.folder + "/keys")
        self.assertEqual([self.take(*self.master)["generation"] for _ in range(2)], [3, 3])
        self.assertEqual([b"Deposited" in unpacked(path) for path in sorted(self.download().iterdir())],
                         [True, False, False, False])
        self.assertEqual(self.events(*self.master), all_events(self.client))
        self.assert_whole(*self.master, "--keys", self.folder + "/keys")
        for flags in (), ("--full",), ("--keys", self.folder + "/keys"):
            self.run_it("backup", self.place, *flags, code=USAGE, says="is encrypted.*--master-key")
        self.run_it("restore", self.place, "--data", self.folder + "/new", code=USAGE, says="--master-key")

    def test_a_new_first_key_begins_a_set_but_a_wrong_file_does_not(self):
        self.take(*self.master)
        old, new = self.key.read_text(), secrets.token_hex(32)
        self.key.write_text(new)
        self.run_it("backup", self.place, *self.master, code=USAGE, says="lacks the key that set 1 .*--full")
        self.key.write_text(f'# since May\r\n "{new.upper()}"\r\n\r\n{old}', encoding="utf-16")
        self.assertEqual(self.take(*self.master)["generation"], 2)
        self.assert_whole(*self.master)
        self.key.write_text(new)
        self.assertEqual(self.events(*self.master), all_events(self.client))
        for text, says in ("\n", "has no key"), (f"{new}\nsecret", "master.key:2: expected"):
            self.key.write_text(text)
            self.assertNotIn("secret", self.run_it("backup", self.place, *self.master, code=USAGE, says=says).err)

    def test_an_old_key_alone_undoes_no_redaction(self):
        self.do(self.ann, "Deposit", amount=1, ref="a secret")
        self.take(*self.master)
        self.run_it("redact", "account/" + self.ann, "3", "--set", "ref=gone", "--why", "a test", says=".*")
        self.take(*self.master)
        Path(self.folder, "new.key").write_text(secrets.token_hex(32))
        self.take("--full", "--master-key", self.folder + "/new.key")
        restore = "restore", self.place, *self.master, "--backup", "1", "--data", self.folder + "/new"
        self.run_it(*restore, code=UNAVAILABLE, says="needs the newest set")
        self.run_it(*restore, "--accept-loss", says="after backup 2 are undone")
        with Node(data=self.folder + "/new") as node, wire.RetryingClient(node.url) as client:
            self.assertEqual(all_events(client)[2].payload["ref"], "gone")

    def test_a_key_is_neither_printed_nor_kept_in_the_backup(self):
        key = self.key.read_text().strip()
        self.assertNotIn(key, self.run_it("backup", self.place, "--master-key", key, code=USAGE, says="a file").err)
        self.run_it("backup", self.folder, *self.master, code=USAGE, says="inside the backup")

    def test_a_single_file_takes_its_key_from_a_pipe(self):
        self.place = self.folder + "/shop.backup"
        self.take(*self.master)
        done = run_troupe("backup", self.place, "--master-key", "/dev/stdin", url=self.node.url,
                          stdin=self.key.read_text())
        self.assertEqual(done.code, DONE, done.err)
        self.assert_whole(*self.master)


class Settings(Bucket):
    in_memory = True

    def test_a_profile_is_read_as_editors_save_it(self):
        config, credentials = Path(self.folder, "config"), Path(self.folder, "credentials")
        os.environ.update(AWS_CONFIG_FILE=str(config), AWS_SHARED_CREDENTIALS_FILE=str(credentials), AWS_PROFILE="ops",
                          AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="")
        self.run_it("backup", self.place, code=USAGE, says='has the profile "ops"')
        for encoding, newline in ("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r"):
            config.write_text(f"[profile ops] # ours\nAWS_ACCESS_KEY_ID={KEY}\naws_secret_access_key = old\n"
                              "[default]\nregion = eu-west-1\n", encoding, newline=newline)
            credentials.write_text(f"[ops]\n; new\naws_secret_access_key = {SECRET} \n", encoding, newline=newline)
            self.take()
        credentials.write_text(f"[ops]\n{SECRET}\n")
        self.assertNotIn(SECRET, self.run_it("backup", self.place, code=USAGE, says="credentials:2: expected").err)

    def test_a_web_identity_is_exchanged_again_when_its_credentials_expire(self):
        token = Path(self.folder, "token")
        token.write_text("first+token\n")
        os.environ.update(AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="", AWS_ROLE_ARN="arn:aws:iam::1:role/backup",
                          AWS_WEB_IDENTITY_TOKEN_FILE=str(token))
        self.meanwhile("000001.backup", lambda: (self.s3.users.clear(), token.write_text("second")))
        self.take()
        self.assertEqual([(form["RoleArn"], form["WebIdentityToken"]) for form in self.s3.identities],
                         [(os.environ["AWS_ROLE_ARN"], token) for token in ("first+token", "second")])

    def test_a_mistake_is_named_without_its_secret(self):
        for settings, code, says in (
                ({"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}, USAGE, "no credentials"),
                ({"AWS_SECRET_ACCESS_KEY": ""}, USAGE, "AWS_SECRET_ACCESS_KEY is not set"),
                ({"AWS_SECRET_ACCESS_KEY": "hunter2"}, UNAVAILABLE, "SignatureDoesNotMatch"),
                ({"AWS_SESSION_TOKEN": "hunter2\nx"}, USAGE, "line break"),
                ({"AWS_ENDPOINT_URL_S3": self.s3.url.removeprefix("http://")}, USAGE, "expected https://"),
                ({"AWS_REGION": "US East"}, USAGE, "expected a region"), ({"AWS_MAX_ATTEMPTS": "0"}, USAGE, "1 to")):
            with mock.patch.dict(os.environ, settings):
                self.assertNotIn("hunter2", self.run_it("backup", self.place, code=code, says=says).err)
        for place, says in (("s3://", "expected s3://"), ("s3://me:hunter2@b/x", "expected s3://"),
                            ("s3://absent/shop", "NoSuchBucket"),
                            *((self.place + end, "not a name") for end in ("/../x", "//x", "/$ENV", "?k=hunter2"))):
            self.assertNotIn("hunter2", self.run_it("backup", place, code=USAGE, says=says).err)
        self.s3.fault = lambda request: error(301, "PermanentRedirect", {"x-amz-bucket-region": "eu-west-1"})
        self.run_it("backup", self.place, code=UNAVAILABLE, says="set AWS_REGION=eu-west-1")
        self.s3.fault = lambda request: (200, {}, b"<html>Sign in</html>")
        self.run_it("backup", "list", self.place, code=UNAVAILABLE, says="not a list of S3 objects")
        self.run_it("backup", self.place, code=USAGE, says="does not support conditional writes")
        self.s3.fault = lambda request: (200, {}, b"") if request.method == "POST" and request.query.get(
            "uploadId") else None
        self.run_it("backup", self.place, code=USAGE, says="does not support conditional writes")
        self.assertEqual(self.s3.names(""), [])

    def test_a_server_needs_a_trusted_certificate(self):
        certificate, key = self.folder + "/cert.pem", self.folder + "/key.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=s3", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key],
                       check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self.use(S3(in_memory=True, tls=tls))
        self.run_it("backup", self.place, code=UNAVAILABLE, says="AWS_CA_BUNDLE")
        os.environ["AWS_CA_BUNDLE"] = certificate
        self.take()
        self.assert_whole()


if __name__ == "__main__":
    unittest.main()
