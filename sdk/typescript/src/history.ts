// Asks whether a projection's stored position belongs to the cluster's event history, and why the projection has
// stopped. `View.reached` takes no client, so this asks the clusters for which this process has created a client.
import { Gone } from "./errors.js";
import type { Client } from "./client.js";
import { Kind, isDenial } from "./wire.js";

const CLUSTERS_MAX = 4;
const TIMEOUT_MS = 1000;

interface Cluster {
  open: () => Client;
  client?: Client;
}

/** A Consumer of consumers.proto. */
interface Listed {
  state: string;
  rebuilding?: boolean;
  stopped_at?: string;
  error?: string;
}

/** By their addresses; the last one is asked first. */
const clusters = new Map<string, Cluster>();
let isOpening = false;

/** @internal Remembers a cluster for which a client was created. `open` creates another client for that cluster. */
export function noteCluster(addresses: string, open: () => Client): void {
  if (isOpening) return;
  const cluster = { ...clusters.get(addresses), open };
  clusters.delete(addresses);
  clusters.set(addresses, cluster);
  for (const [key, { client }] of [...clusters].slice(0, -CLUSTERS_MAX)) {
    client?.close();
    clusters.delete(key);
  }
}

function clientOf(cluster: Cluster): Client {
  isOpening = true;
  try {
    return (cluster.client ??= cluster.open());
  } finally {
    isOpening = false;
  }
}

/** @internal Why the position is not in the event history; "" if a cluster has it, undefined if no cluster answers. */
export async function whyGone(types: string[], position: string): Promise<string | undefined> {
  let why: string | undefined;
  for (const [key, cluster] of [...clusters].reverse()) {
    try {
      await clientOf(cluster).page(types, { from: position, timeoutMs: TIMEOUT_MS }, 0);
      return "";
    } catch (error) {
      if (error instanceof Gone) why ??= error.message;
      if (!isDenial(error)) continue;
      cluster.client?.close();
      clusters.delete(key);
    }
  }
  return why;
}

/** @internal Why a projection does not get to `position`, to append to a message; "" if it runs, or no cluster says. */
export async function whyStopped(id: string, database: string, position: string): Promise<string> {
  const payload = JSON.stringify({ kind: "projection", database, position });
  for (const cluster of [...clusters.values()].reverse()) {
    const listed = await clientOf(cluster)
      .call({ kind: Kind.query, type: "$consumers", id, name: "List", payload }, { timeoutMs: TIMEOUT_MS })
      .then((answer) => (JSON.parse(answer.payload.toString()) as { consumers?: Listed[] }).consumers)
      .catch(() => undefined);
    if (listed?.length) return listed.map(showStop).join("");
  }
  return "";
}

function showStop({ state, rebuilding, stopped_at: at, error }: Listed): string {
  if (state === "running") return "";
  const text = `; its ${rebuilding ? "rebuild's " : ""}state is "${state}"`;
  if (state !== "stopped" && state !== "stalled") return text; // The event and the error are of the past.
  return text + (at ? ` at ${at}` : "") + (error ? `, with the error: ${error}` : "");
}
