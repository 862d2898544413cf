#!/usr/bin/env python3
"""/openapi.json is a valid document of OpenAPI 3.0, and says what programs need to know. That clients made
of it work is tried by `make interop-clients`."""
import os
import re
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import Node  # noqa: E402
from web import Web  # noqa: E402

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "client"))
from troupe_worker import Counter, Worker  # noqa: E402

TYPES = {"string": {None, "byte", "binary"}, "integer": {"int32", "int64"}, "number": {"float", "double"},
         "boolean": {None}, "object": {None}, "array": {None}, None: {None}}


class OpenApi(unittest.TestCase):
    @classmethod
    def prepare(cls, node: Node) -> None:
        """Before the document is read."""

    @classmethod
    def setUpClass(cls):
        with Node() as node, Web(node) as web:
            cls.prepare(node)
            cls.document = web.get("/openapi.json").body
        cls.operations = {(method, path): operation for path, methods in cls.document["paths"].items()
                          for method, operation in methods.items()}

    def resolve(self, at):
        """What a $ref refers to, which is there."""
        while "$ref" in at:
            found = self.document
            for name in at["$ref"].removeprefix("#/").split("/"):
                found = found[name]
            at = found
        return at

    def check_schema(self, schema):
        if "$ref" in schema:
            self.assertEqual(list(schema), ["$ref"], "what stands beside it is ignored")
            self.resolve(schema)
            return
        self.assertIn(schema.get("format"), TYPES[schema.get("type")], schema)
        self.assertTrue("type" in schema or "nullable" not in schema, schema)
        self.assertEqual(schema.get("type") == "array", "items" in schema, schema)
        self.assertLessEqual(set(schema.get("required", [])), set(schema.get("properties", {})), schema)
        self.assertNotEqual(schema.get("required"), [], schema)
        for part in [*schema.get("properties", {}).values(), *schema.get("oneOf", []), *schema.get("allOf", []),
                     *([schema["items"]] if "items" in schema else [])]:
            self.check_schema(part)

    def check_content(self, at):
        for content in at.get("content", {}).values():
            self.check_schema(content["schema"])

    def test_every_schema_is_one(self):
        for name, schema in self.document["components"]["schemas"].items():
            with self.subTest(name):
                self.assertRegex(name, r"^[A-Za-z0-9._-]+$")
                self.check_schema(schema)

    def test_no_two_paths_are_the_same(self):
        shapes = [re.sub(r"\{[^}]*\}", "{}", path) for path in self.document["paths"]]
        self.assertEqual(len(set(shapes)), len(shapes), sorted(shapes))

    def test_every_operation_has_what_a_generator_needs(self):
        ids = [operation["operationId"] for operation in self.operations.values()]
        self.assertEqual(len(set(ids)), len(ids))
        for (method, path), operation in self.operations.items():
            with self.subTest(method=method, path=path):
                parameters = [self.resolve(parameter) for parameter in operation["parameters"]]
                named = {one["name"] for one in parameters if one["in"] == "path" and one["required"]}
                self.assertEqual(named, set(re.findall(r"\{([^}]*)\}", path)))
                self.assertEqual(len({(one["in"], one["name"]) for one in parameters}), len(parameters))
                self.assertEqual(set(operation["responses"]), {"2XX", "4XX", "5XX"})
                for response in operation["responses"].values():
                    self.assertIn("description", self.resolve(response))
                    self.check_content(self.resolve(response))
                self.check_content(operation.get("requestBody", {}))
                if path.startswith(("/models/", "/admin/", "/.troupe/", "/v1/timers/", "/v1/schedules/",
                                    "/v1/effects/", "/v1/projections/", "/processes/", "/v1/inlets/")):
                    continue
                headers = {one["name"] for one in parameters if one["in"] == "header"}
                self.assertIn("X-Position" if method == "get" else "Idempotency-Key", headers)

    def schema(self, method, path, *way):
        at = self.operations[method, path]
        for name in way:
            at = self.resolve(at[name])
        return self.resolve(next(iter(at["content"].values()))["schema"])

    def test_numbers_say_how_large_they_are(self):
        deposit = self.schema("post", "/accounts/{id}/deposits", "requestBody")
        self.assertEqual(deposit["properties"]["amount"], {"type": "integer", "format": "int64"})
        booked = self.schema("post", "/accounts/{id}/deposits", "responses", "2XX")
        self.assertIn("Integer64", str(booked["properties"]["balance"]))

    def test_what_is_needed_and_what_is_a_refusal(self):
        deposit = self.schema("post", "/accounts/{id}/deposits", "requestBody")
        self.assertEqual(deposit["required"], ["amount"])
        leg = self.schema("post", "/rotations/{id}/legs", "requestBody")
        self.assertIn("carrier", leg["required"])
        self.assertNotIn("suffix", leg["required"])
        refused = self.schema("post", "/rotations/{id}/legs", "responses", "4XX")
        self.assertIn("error", refused["properties"])

    def test_a_workers_formats_defaults_unions_and_nested_lists_are_described(self):
        text, whole = {"type": "string"}, {"type": "int64"}
        aggregate = Counter()
        aggregate.declaration = {**Counter.declaration, "messages": [{"name": "Add", "fields": [
            {"name": "n", "optional": True, "default_json": "1", **whole}, {"name": "on", "format": "date", **text},
            {"name": "size", "constants": ['"S"', '"L"'], **text},
            {"name": "ref", "type": "any", "choices": [text, whole]},
            {"name": "grid", "type": "any", "repeated": True, "item": {"repeated": True, **text}},
            {"name": "pair", "type": "any", "repeated": True, "tuple": [text, whole]}]}]}
        with Node() as node, Web(node) as web:
            self.addCleanup(Worker(node.url, aggregate).close)
            document = web.get("/openapi.json").body
        whole = {"type": "integer", "format": "int64"}
        self.assertEqual(document["components"]["schemas"]["v1.counter.Add"]["properties"], {
            "n": {**whole, "default": 1}, "on": {**text, "format": "date"}, "size": {**text, "enum": ["S", "L"]},
            "ref": {"anyOf": [text, whole]}, "grid": {"type": "array", "items": {"type": "array", "items": text}},
            "pair": {"type": "array", "items": {"anyOf": [text, whole]}, "minItems": 2, "maxItems": 2}})
        self.assertEqual([document["paths"]["/v1/%s/{id}/%s" % call]["post"]["x-troupe-source"]
                          for call in (("counter", "Add"), ("account", "Open"))], ["worker", "example"])

    def test_files_have_bodies(self):
        load = self.schema("post", "/loads", "requestBody")
        self.assertEqual(load["required"], ["ssim", "assignment"])
        self.assertEqual(self.schema("post", "/config/airports", "requestBody")["format"], "binary")


if __name__ == "__main__":
    unittest.main()
