// Checks that a projection's stored position belongs to the cluster's current event history. `View.reached` takes no
// client, so the check asks the clusters for which this process has created a client.
import { Gone } from "./errors.js";
import type { Client } from "./client.js";
import { isDenial } from "./wire.js";

const CLUSTERS_MAX = 4;
const TIMEOUT_MS = 1000;

interface Cluster {
  open: () => Client;
  client?: Client;
}

/** By their addresses; the last one is asked first. */
const clusters = new Map<string, Cluster>();
let isOpening = false;

/** @internal Each client says how to make one like it. */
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

/** @internal The reason; "" if a cluster knows the position, and undefined if none answers. */
export async function whyGone(types: string[], position: string): Promise<string | undefined> {
  let why: string | undefined;
  for (const [key, cluster] of [...clusters].reverse()) {
    try {
      isOpening = true;
      cluster.client ??= cluster.open();
      isOpening = false;
      await cluster.client.page(types, { from: position, timeoutMs: TIMEOUT_MS }, 0);
      return "";
    } catch (error) {
      isOpening = false;
      if (error instanceof Gone) why ??= error.message;
      if (!isDenial(error)) continue;
      cluster.client?.close();
      clusters.delete(key);
    }
  }
  return why;
}
