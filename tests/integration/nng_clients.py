#!/usr/bin/env python3
"""Stock clients as a newcomer uses them: the README's section with nngcat, and what each first wrong try shows.

tests/interop/readme_pynng.py goes on from that section with pynng.
"""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from cli import run_troupe
from manual import ROOT, Page, Reader, commands
from node import Node, troupe, until, well_known_ports
from safe import SafeNode
from troupe_worker import Counter, Worker
from web import Web

HOW = "; send a troupe.Batch of calls in binary protobuf (`troupe proto` prints the messages"


def bash_blocks(page: str) -> list[str]:
    return [content for language, content, _ in Page(page).blocks if language == "bash"]


def type_block(test: unittest.TestCase, reader: Reader, page: str) -> str:
    """Types the page's blocks in `bash`, which manuals.py leaves out, and returns what they have printed."""
    shown = []
    for command in commands("\n".join(bash_blocks(page))):
        code, lines = reader.type(command.text)
        shown += lines
        test.assertEqual(code, 0, "\n".join([*shown, "$ " + command.text]))
    return "\n".join(shown)


def new_reader(test: unittest.TestCase) -> Reader:
    """A shell in an empty directory, which has nothing of Troupe but the command `troupe`."""
    well_known_ports(test)
    home = test.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
    reader = Reader(test, home, home, [os.path.dirname(os.path.abspath(troupe()))])
    test.addCleanup(reader.close)
    reader.type("set -o pipefail")
    return reader


class Readme(unittest.TestCase):
    def test_its_section_runs_a_cluster_an_nng_call_and_a_load_test(self) -> None:
        reader = new_reader(self)
        shown = type_block(self, reader, "README.md")
        self.assertRegex(shown, r"(?m)^ready (tcp://[\d.:]+,){2}tcp://")
        self.assertEqual(re.findall(r"(?m)^  (seq: \d+|payload: .*|code: .*)", shown),
                         ["seq: 1", "seq: 2", r'payload: "{\"balance\":5}"'], shown)
        self.assertRegex(shown, r"(?m)^Deposit +[1-9]")
        self.assertIn("  troupe bench", Path(reader.home, "cluster.log").read_text())
        self.assertEqual(Path(reader.home, "troupe.proto").read_text(), Path(ROOT, "proto/troupe.proto").read_text())
        self.assertEqual(reader.type("git init -q && git status --short cluster/"), (0, []))
        _, (first,) = reader.type("echo $!")
        again = [line for command in commands(bash_blocks("README.md")[0]) for line in reader.type(command.text)[1]]
        self.assertEqual(again, ["troupe: the cluster in ./cluster is already running; use it, or stop it with: kill "
                                 + first])
        self.assertEqual(reader.type(f"kill {first} && wait {first}")[0], 0)


def protoc(option: str, message: str, data: bytes) -> bytes:
    return subprocess.run(["protoc", option, "troupe." + message, "troupe.proto"], cwd=ROOT + "/proto", input=data,
                          stdout=subprocess.PIPE, check=True).stdout


def nngcat(protocol: str, url: str, request: bytes) -> subprocess.CompletedProcess[bytes]:
    raw = ["--raw"] * (protocol == "--req")
    return subprocess.run(["nngcat", protocol, "--dial", url, "--file", "-", *raw], input=request,
                          capture_output=True, timeout=30)


class WrongTries(unittest.TestCase):
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "1"]))

    def ask(self, request: bytes, url: str = "") -> str:
        """Returns the response in protobuf's text format."""
        return protoc("--decode", "Answers", nngcat("--req", url or self.node.url, request).stdout).decode()

    def call(self, fields: str, url: str = "") -> str:
        return self.ask(protoc("--encode", "Batch", b"calls { %s }" % fields.encode()), url)

    def assert_bad(self, response: str, text: str) -> None:
        self.assertIn("code: CODE_BAD_REQUEST", response)
        self.assertIn(text, response)

    def test_a_request_that_is_no_batch_is_told_what_it_is_and_what_to_send(self) -> None:
        call = b'type: "account" id: "bob" name: "Open"'
        for request, what in ((b'{"type":"account","id":"bob","name":"Open"}', "is JSON"),
                              (b'\n  [{"type":"account"}]\n', "is JSON"),
                              (b"calls { %s }\n" % call, "is text"),
                              (b"hello", "is text"),
                              (b"hi", "is text"),  # valid protobuf, with an unknown field
                              (protoc("--encode", "Call", call), "is a Call without a Batch"),
                              (protoc("--encode", "Call", b"call_id: 1 " + call), "is a Call without a Batch"),
                              (protoc("--encode", "Call", b"kind: KIND_PING"), "is a Call without a Batch"),
                              (b"", "is empty"),
                              (protoc("--encode", "Batch", b'token: "t"'), "has no calls"),
                              (protoc("--encode", "Batch", b"calls { %s }" % call)[:-1], "cut off")):
            with self.subTest(request):
                response = self.ask(request)
                self.assert_bad(response, what)
                self.assertIn(HOW, response)

    def test_a_payload_in_the_other_encoding_is_told_of_the_field_json(self) -> None:
        deposit = 'type: "account" id: "ann" name: "Deposit" '
        self.assert_bad(self.call(deposit + """payload: '{"amount": 5}'"""), "field json to true")
        self.assert_bad(self.call(deposit + r'json: true payload: "\010\005"'), "field json to false")
        self.assert_bad(self.call(deposit + 'payload: "five"'), "must be protobuf of the message")
        self.assertNotIn("protobuf", self.call(deposit + """json: true payload: '{"amount": '"""))
        self.assert_bad(self.call('kind: KIND_FEED json: true payload: "{}"'), "always protobuf")

    def test_a_request_for_events_is_told_the_message_that_the_proto_names(self) -> None:
        self.assert_bad(self.call('kind: KIND_EVENTS type: "account" id: "a" payload: "{}"'), "is not a ReadEvents,")

    def test_a_wrong_kind_or_a_near_miss_is_told_what_was_meant(self) -> None:
        self.addCleanup(Worker(self.node.url, Counter()).close)
        for fields, hint in (('type: "account" name: "Balance"', "that is a query, .* KIND_QUERY"),
                             ('kind: KIND_QUERY type: "account" name: "Open"', "that is a command, .* KIND_COMMAND"),
                             ('kind: KIND_QUERY type: "counter" name: "Add"', "that is a command"),
                             ('type: "account" name: "deposit"', "did you mean Deposit"),
                             ('type: "counter" name: "add"', "did you mean Add"),
                             ('kind: KIND_QUERY type: "account" name: "Balanse"', "did you mean Balance"),
                             ('type: "Account" name: "Open"', "did you mean account"),
                             ('type: "countr" name: "Add"', "did you mean counter"),
                             ('type: "clustr" name: "Add"', 'here"')):  # An internal type is not suggested.
            with self.subTest(fields):
                self.assertRegex(self.call('id: "a" json: true payload: "{}" ' + fields), "(?s)NOT_FOUND.*" + hint)
        with Web(self.node) as web:
            self.assertIn("that is a query", str(web.post("/v1/account/a/Balance", {}).body))
            self.assertIn("did you mean account?", str(web.post("/v1/acount/a/Open", {}).body))

    def test_protobuf_for_a_type_of_workers_is_told_that_it_takes_json(self) -> None:
        self.addCleanup(Worker(self.node.url, Counter()).close)
        self.assert_bad(self.call(r'type: "counter" id: "a" name: "Add" json: true payload: "\010\005"'),
                        "payloads of this type are JSON")

    def test_kinds_and_codes_have_names_and_an_unknown_kind_still_reaches_the_node(self) -> None:
        self.assertIn("code: CODE_NOT_FOUND", self.call('kind: KIND_QUERY type: "account" id: "no" name: "Balance"'))
        self.assert_bad(self.call("kind: 99"), "no such kind")
        self.assert_bad(self.call("kind: -1"), "no such kind")
        self.assertIn("code: 99", protoc("--decode", "Answers", b"\x0a\x02\x10\x63").decode())

    def test_another_socket_than_req_cannot_dial_and_the_log_says_why(self) -> None:
        for protocol in "--push", "--pub", "--pair0":
            self.assertIn(b"Protocol error", nngcat(protocol, self.node.url, b"hello").stderr, protocol)
        until(self, lambda: "protocol is PUSH; it must use a REQ socket" in self.node.log())
        self.assertEqual(self.node.log().count("REQ socket"), 1)

    def test_http_at_the_rpc_port_is_told_where_http_is(self) -> None:
        """The node greets a client that has been silent for a while, which a busy machine can make of curl."""
        curl = ["curl", "-si", "--noproxy", "*", "http://%s:%d/v1/types" % (self.node.host, self.node.port)]
        shown = until(self, lambda: subprocess.run(curl, capture_output=True, text=True).stdout)
        self.assertRegex(shown, r"(?s)^HTTP/1.1 400 .*this is the RPC port.* --http ")

    def test_nng_at_the_http_port_is_told_where_rpc_is(self) -> None:
        url = "tcp://%s:%d" % self.node.http
        for payload in "", "x" * 100_000:
            self.assertRegex(self.call(f'kind: KIND_PING payload: "{payload}"', url), "this is the HTTP port.* --rpc ")
        self.assertIn("this is the HTTP port", run_troupe("types", "--timeout", "2", url=url).err)

    def test_any_request_without_tls_at_a_port_with_tls_is_told_so(self) -> None:
        node = self.enterContext(SafeNode(args=["--shards", "1"]))
        self.assertIn("use tls+tcp://", self.ask(b"{}", node.url.removeprefix("tls+")))

    def test_bench_at_a_node_without_the_examples_names_its_options(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1", "--examples", "no"]))
        self.assertRegex(run_troupe("bench", url=node.url).err, "troupe cluster up.*--type.*--command")


if __name__ == "__main__":
    unittest.main(verbosity=2)
