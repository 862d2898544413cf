// The choice of a call's route. tests/integration/routing.py has the tests with clusters.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Connection } from "../node_modules/troupe/dist/connection.js";
import { Credentials } from "../node_modules/troupe/dist/credentials.js";
import { addressesOf } from "../node_modules/troupe/dist/options.js";
import { Routes } from "../node_modules/troupe/dist/routes.js";
import { Kind } from "../node_modules/troupe/dist/wire.js";
import { range, until } from "./bed.js";

test("a call follows the unanswered calls of its entity", async () => {
  const nodes = addressesOf();
  const credentials = new Credentials(nodes, {});
  const connection = new Connection(nodes[0], credentials, 60_000, false);
  const routes = new Routes(credentials);
  const begin = (id: string) => routes.begin({ kind: Kind.command, type: "account", id }) ?? assert.fail(id);
  const hasRoute = (id: string) => {
    const trail = begin(id);
    routes.end(trail);
    return trail.route !== undefined;
  };
  const keepAlive = setTimeout(() => undefined, 60_000); // Connections do not keep the process running.
  try {
    assert.ok(await connection.opened);
    const askRoute = async () => (await connection.call({ kind: Kind.ping, name: "route" })).route;
    await until(async () => (await askRoute()).length > 0); // The cluster first has to learn the node's address.
    const route = await askRoute();
    const ann = begin("ann");
    range(32).forEach(() => routes.learn(ann, route));
    await until(() => range(100).some((i) => hasRoute(`${i}`)));
    assert.equal(hasRoute("ann"), false);
    routes.end(ann);
    assert.equal(hasRoute("ann"), true);
  } finally {
    clearTimeout(keepAlive);
    connection.close();
    routes.close();
  }
});
