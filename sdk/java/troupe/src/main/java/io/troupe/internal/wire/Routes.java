package io.troupe.internal.wire;

import io.troupe.internal.Environment;
import io.troupe.internal.Threads;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;

/**
 * Learns which node leads each shard, so that calls skip the forward (docs/protocol.md, "Calling the leader").
 */
final class Routes {
    private static final int FORWARDED_MIN = 32;
    private static final int LEADERS_MAX = 64;
    private static final int SLOTS = 1 << 14;
    private static final long REDIAL_MS = 2000;
    private static final long FACTOR = 0xc6a4a7935bd1e995L;

    private final Cluster cluster;
    private final boolean isOff = Environment.get("TROUPE_ROUTING").equalsIgnoreCase("off");
    private final Map<ByteBuffer, Leader> leaders = new HashMap<>();
    private final Map<Integer, Leader> byShard = new HashMap<>();
    // By the hash of an entity: its unanswered calls and their way. Later calls follow them, to keep the order.
    private final int[] unanswered = new int[SLOTS];
    private final Leader[] ways = new Leader[SLOTS];
    private long forwarded;
    private int shards = 1;

    private static final class Leader {
        Lane lane;
        long dialedMs = Threads.nowMs() - REDIAL_MS;

        /** The connection on which the node has confirmed its route. */
        volatile Link confirmed;

        boolean isUsable() {
            return confirmed != null && confirmed == lane.link();
        }
    }

    Routes(Cluster cluster) {
        this.cluster = cluster;
    }

    /** Returns the lane for a call's first attempt, or null. */
    synchronized Lane begin(Call call) {
        Leader leader = byShard.isEmpty() ? null : byShard.get(shardOf(call));
        if (call.isRouted) {
            int slot = (int) call.entityHash & SLOTS - 1;
            if (unanswered[slot]++ == 0) {
                ways[slot] = leader != null && leader.isUsable() ? leader : null;
            }
            leader = ways[slot];
        }
        return leader != null && leader.isUsable() ? leader.lane : null;
    }

    synchronized void end(Call call) {
        unanswered[(int) call.entityHash & SLOTS - 1]--;
    }

    synchronized void learn(Call call, byte[] route) {
        Message fields = new Message(route);
        if (isOff || ++forwarded < FORWARDED_MIN || !fields.has(2)) {
            return;
        }
        Leader leader = leaders.computeIfAbsent(ByteBuffer.wrap(route), key -> leaderAt(fields.text(1)));
        if (leader == null) {
            return;
        }
        shards = fields.integer(2);
        byShard.put(shardOf(call), leader);
        if (!leader.isUsable() && Threads.nowMs() - leader.dialedMs >= REDIAL_MS) {
            leader.dialedMs = Threads.nowMs();
            leader.lane
                    .askRoute()
                    .thenAccept(answer -> leader.confirmed =
                            Arrays.equals(answer.fields().bytes(14), route) ? leader.lane.link() : null);
        }
    }

    private Leader leaderAt(String url) {
        try {
            Address node = cluster.endpoint.follow(url);
            if (node.port() == 0 || leaders.size() >= LEADERS_MAX) {
                return null;
            }
            Leader leader = new Leader();
            leader.lane = cluster.lane(node);
            return leader;
        } catch (IllegalArgumentException unusable) {
            return null;
        }
    }

    synchronized void forget(Lane lane) {
        byShard.values().removeIf(leader -> leader.lane == lane);
    }

    private int shardOf(Call call) {
        return call.isRouted ? (int) Long.remainderUnsigned(call.entityHash, shards) : call.shard;
    }

    /** Returns MurmurHash64A with seed 0, by which a node finds an entity's shard. */
    static long hash(byte[] data) {
        ByteBuffer words = ByteBuffer.wrap(data).order(ByteOrder.LITTLE_ENDIAN);
        long hash = data.length * FACTOR;
        while (words.remaining() >= 8) {
            long word = words.getLong() * FACTOR;
            hash = (hash ^ (word ^ word >>> 47) * FACTOR) * FACTOR;
        }
        if (words.hasRemaining()) {
            for (int shift = 0; words.hasRemaining(); shift += 8) {
                hash ^= (words.get() & 0xffL) << shift;
            }
            hash *= FACTOR;
        }
        hash = (hash ^ hash >>> 47) * FACTOR;
        return hash ^ hash >>> 47;
    }
}
