#!/usr/bin/env python3
"""TLS at the door for nng clients: what `openssl s_client` gets and is refused, and what strangers cannot take
from those with a token. How long the others wait meanwhile is measured by bench/siege.py.

    python3 tests/integration/encryption.py        TROUPED names the program, else build/release
"""
import contextlib
import os
import resource
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
import unittest
from typing import Iterator

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import trouped, until  # noqa: E402
from safe import SafeNode, has_ended, hello, new_token, wire  # noqa: E402

HANDSHAKES = 1024  # RT_HANDSHAKES_MAX
WEAK = {"TLS 1.0": ("-tls1", "ALL", "alert protocol version"),
        "TLS 1.1": ("-tls1_1", "ALL", "alert protocol version"),
        "CBC": ("-tls1_2", "ECDHE+AES:!AESGCM:!AESCCM", "alert handshake failure"),
        "RSA key exchange": ("-tls1_2", "kRSA", "alert handshake failure"),
        "no encryption": ("-tls1_2", "eNULL", "alert handshake failure"),
        "no certificate": ("-tls1_2", "aNULL", "alert handshake failure")}


def certificates(folder: str) -> tuple[str, str, str]:
    """With a key of RSA, without which the weakest ciphers could not be had anyway."""
    def make(name: str, *words: str) -> None:
        subprocess.run(["openssl", "req", "-x509", "-noenc", "-subj", "/CN=" + name, "-keyout", name + ".key",
                        "-out", name + ".pem", *words], cwd=folder, check=True, capture_output=True)

    make("ca", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-addext", "keyUsage=critical,keyCertSign")
    make("node", "-newkey", "rsa:2048", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
         "-addext", "subjectAltName=IP:127.0.0.1")
    return f"{folder}/node.pem", f"{folder}/node.key", f"{folder}/ca.pem"


class WithCertificates(unittest.TestCase):
    files: tuple[str, str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.files = certificates(cls.enterClassContext(tempfile.TemporaryDirectory()))


class Protocols(WithCertificates):
    node: SafeNode

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.node = cls.enterClassContext(SafeNode(tls=cls.files))

    def s_client(self, port: int, *words: str) -> tuple[int, str]:
        done = subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", self.files[2],
                               "-verify_ip", "127.0.0.1", "-verify_return_error", "-brief", *words],
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False)
        return done.returncode, done.stderr.decode()

    @contextlib.contextmanager
    def careless_server(self) -> Iterator[int]:
        """Takes anything, once: the proof that a client has offered what the node refuses."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
        context.set_ciphers("ALL:eNULL:@SECLEVEL=0")
        context.load_cert_chain(*self.files[:2])

        def serve() -> None:
            with context.wrap_socket(server.accept()[0], server_side=True) as client:
                client.recv(1)

        with socket.create_server(("127.0.0.1", 0)) as server:
            thread = threading.Thread(target=serve, daemon=True)
            thread.start()
            yield server.getsockname()[1]
            thread.join(60)

    def test_versions_1_2_and_1_3_are_spoken(self) -> None:
        for option, version, cipher in (("-tls1_2", "TLSv1.2", "ECDHE-RSA-"), ("-tls1_3", "TLSv1.3", "TLS_")):
            code, said = self.s_client(self.node.port, option)
            self.assertEqual(code, 0, said)
            self.assertRegex(said, f"version: {version}\nCiphersuite: {cipher}(AES_?128.GCM|CHACHA20)")
            self.assertIn("Verification: OK", said)

    def test_old_versions_and_weak_ciphers_are_refused(self) -> None:
        for name, (version, ciphers, alert) in WEAK.items():
            with self.subTest(name):
                words = version, "-cipher", ciphers + ":@SECLEVEL=0"
                with self.careless_server() as port:
                    self.assertIn("CONNECTION ESTABLISHED", self.s_client(port, *words)[1])
                code, said = self.s_client(self.node.port, *words)
                self.assertEqual(code, 1, said)
                self.assertIn(alert, said)

    def test_ssl_3_is_refused(self) -> None:
        """Debian's OpenSSL cannot speak it. The same hello with the number of TLS 1.2 is answered."""
        for version, answer in ((b"\3\0", 0x15), (b"\3\3", 0x16)):
            body = version + bytes(32) + b"\0" + b"\0\6\xc0\x2f\0\x2f\0\x0a" + b"\1\0" + \
                b"\0\x10" + b"\0\x0a\0\4\0\2\0\x17" + b"\0\x0d\0\4\0\2\4\1"
            with socket.create_connection(("127.0.0.1", self.node.port), 60) as sock:
                sock.sendall(b"\x16" + version + struct.pack(">HI", 4 + len(body), 1 << 24 | len(body)) + body)
                self.assertEqual(sock.recv(1)[0], answer)

    def test_renegotiation_is_refused(self) -> None:
        with subprocess.Popen(["openssl", "s_client", "-connect", f"127.0.0.1:{self.node.port}", "-tls1_2"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
            assert client.stdin and client.stdout and client.stderr
            self.addCleanup(client.kill)
            shown = b""
            while wire.HANDSHAKE_OF_NODE not in shown:
                shown += (more := os.read(client.stdout.fileno(), 65536))
                self.assertTrue(more, shown)
            os.write(client.stdin.fileno(), b"R\n")
            client.wait(60)
            self.assertRegex(client.stderr.read(), b"RENEGOTIATING\n.*no renegotiation")

    def test_a_plain_client_is_told_what_to_dial(self) -> None:
        with wire.TroupeClient("127.0.0.1", self.node.port, token=self.node.token("plain", "admin")) as client:
            answers = client.send_batch([wire.command("account", "ann", "Open", {})] * 2)
        for answer in answers:
            self.assertEqual(answer.code, wire.UNAUTHENTICATED)
            self.assertIn("use tls+tcp://", answer.error)

    def test_an_address_that_cannot_be_encrypted_says_what_can(self) -> None:
        for url, words in (("wss://127.0.0.1:0", "use tls+tcp"), ("tls+tcp://127.0.0.1:0", "--tls")):
            with tempfile.TemporaryDirectory() as folder:
                done = subprocess.run([trouped(), "--data", folder, "--rpc", url, "--http", "none", "--cluster",
                                       "tcp://127.0.0.1:0"], capture_output=True, text=True, timeout=60, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(words, done.stderr)


class Strangers(WithCertificates):
    def setUp(self) -> None:
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))

    def connect(self, node: SafeNode, source: str = "127.0.0.1") -> socket.socket:
        return self.enterContext(socket.create_connection((node.host, node.port), 60, (source, 0)))

    def test_open_handshakes_are_limited_and_the_address_with_most_gives_way(self) -> None:
        with SafeNode(tls=self.files) as node:
            half = hello()[:100]
            slow = self.connect(node, "127.0.0.2"), self.connect(node, "127.0.0.3")
            for sock in slow:
                sock.sendall(half)
            crowd = [self.connect(node) for _ in range(HANDSHAKES + 98)]
            for sock in crowd:
                sock.sendall(half)
            until(self, lambda: sum(map(has_ended, [*slow, *crowd])) == 100)
            self.assertFalse(all(map(has_ended, slow)))  # One in 256 addresses is taken for the crowd's.
            with node.client(node.token("shop", "write")) as client:
                self.assertEqual(client.command("account", "ann", "Open").code, wire.OK)

    def test_who_has_shown_no_good_token_gives_its_place_to_one_who_does(self) -> None:
        with SafeNode(tls=self.files, args=["--connections", "8"]) as node:
            token = node.token("shop", "write")

            def gets_in(name: str) -> wire.TroupeClient:
                client: wire.TroupeClient = self.enterContext(node.client(node.token(name, "write")))
                until(self, lambda: client.command("account", name, "Open").code == wire.OK)
                return client

            first = gets_in("first")
            for wrong in None, None, new_token(), new_token():
                stranger = self.enterContext(node.client(wrong))
                self.assertEqual(stranger.command("account", "first", "Open").code, wire.UNAUTHENTICATED)
                stranger.send_batch([wire._call(wire.PING)])
            for _ in range(3):
                self.connect(node).sendall(hello())
            clients = [first] + [gets_in(f"later{i}") for i in range(7)]
            with node.client(token) as ninth:
                self.assertIn("at most 8 connections", ninth.query("account", "first", "Balance").error)
            for client in clients:
                self.assertEqual(client.query("account", "first", "Balance").code, wire.OK)


if __name__ == "__main__":
    unittest.main()
