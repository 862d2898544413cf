// The headers of effects, with the cases that the tests in C and Python read too. HEADER_CASES names their file.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { given } from "troupe/testing";
import { alarm } from "./alarm.js";

test("headers follow the rules of all languages", () => {
  const text = readFileSync(process.env.HEADER_CASES ?? "tests/fixtures/effect_headers.json").toString();
  for (const { name, value, valid } of JSON.parse(text) as { name: string; value: string; valid: boolean }[]) {
    const make = () => given(alarm).andEffect({ url: "https://mail.example/send", headers: { [name]: value } });
    if (valid) make();
    else assert.throws(make, { message: /header/ });
  }
});
