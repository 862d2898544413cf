// Both clients at the last node of three, which has the events of cluster.test.ts and knows no leader.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "troupe";
import * as browser from "troupe/browser";
import { all, setting } from "./bed.js";

for (const [name, feed] of [
  ["Node.js", () => all(new Client().feed())],
  ["browser", () => all(new browser.Client(setting("NODE_HTTP")).feed())],
] as const) {
  void test(`the ${name} client warns at the end of a feed that may be short`, async () => {
    const write = process.stderr.write;
    let logged = "";
    process.stderr.write = (text: string) => Boolean((logged += text));
    try {
      assert.ok((await feed()).length > 0);
    } finally {
      process.stderr.write = write;
    }
    assert.match(logged, /^\S+ warn the end of the feed may be out of date[^\n]*\n$/);
  });
}
