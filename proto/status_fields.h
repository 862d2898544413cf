/*
 * status_fields.h - the field names of a node's JSON status, for its writers and its readers.
 *
 * Many modules write parts of the status, and the alerts, metrics, health probes and command line
 * read them by name. A reader takes a missing field as 0, so a misspelt name would silence an
 * alert. Both sides therefore write PR_FIELD(lagMs) instead of "lagMs", and a name that is not
 * listed here does not compile.
 *
 * The names are public: add new ones, but never rename one. The value of a new string field is
 * hidden from restricted tokens unless cmd/trouped/auth/redact_status.c lists the field.
 */
#ifndef PROTO_STATUS_FIELDS_H
#define PROTO_STATUS_FIELDS_H

#include <stddef.h>

/* Only the member names matter. Each is listed once, under the first object that has it. */
struct pr_status_fields {
	/* The top level: values, then objects and lists. "workers" is the old name of "threads". */
	char version, commit, storeFormat, cluster, node, uptimeMs, callsUnderWay, silentMs,
		serving, why, stranded, roles, instance, commandsAt, ready, viewBytes, offsets,
		metaOffset, replication, damagedFrames, lastDamagedFrom, lastDamagedAgoMs;
	char attention, troubles, peers, nodes, otherVersions, features, store, shards, feeds,
		memory, backup, tls, tokens, traces, effects, rpc, catalog, sessions, workerTypes,
		threads, workers, projections, consumers;
	/* Field names inside the status's JSON members troubles (the alerts), peers, nodes and
	 * features */
	char kind, text, name, state, linked, clockOffsetMs, level, supported, off;
	/* store and feeds */
	char id, diskBytes, freeBytes, lowBytes, memtableBytes, blockCacheBytes, syncs, syncNs,
		syncSteps, syncingMs, stalledMs, records, recordBytes, indexBacklog, sweeping,
		sweepStall, spaceLow, failed, failure, waiting, reads, spotPages, threadPages,
		woken, repairs, repairBytes, repairStall, sick, ailment, damage, failedReads,
		refilling, unfilled;
	char diverged, divergences;
	/* Field names inside the status's JSON members memory, backup, tls, tokens and traces */
	char residentBytes, budgetBytes, limitBytes, budgets, lastMs, fingerprint, expiresMs,
		expiring, renewalError, lenient, expiringSoon, expired, issuers, sent, dropped,
		failing;
	/* scrub */
	char scrub, running, percent, passes, findings, lastFinding, skipped, overdue;
	/* effects */
	char underWay, held, breakersOpen, heldBytes, memoryFull, waitingForCapacity, tries,
		verdict, count, error, secretsError, secretsWarning, destinations, destination,
		breaker, lastError, lastErrorMs;
	/* rpc */
	char connections, connectionsMax, messagesUnderWay, messages, calls, malformed, busy,
		refusedConnections, sendFailures;
	/* Fields inside the status's JSON members "catalog", "sessions" and "workerTypes" */
	char bytes, bytesMax, types, typesMax, usedPercent, fullest, memoryBytes, releases,
		connectedMs, forwardedBy, entities, turns, unfit, lastUnfit, withoutWorkerMs,
		waitingCalls, queuedCalls, oldestQueuedMs, busyPercent, unservedCalls,
		lastUnservedAgoMs, lastUnserved, defects, lastDefect, differences,
		lastDifferenceAgoMs, lastDifference, retirements, release, label, code, firstSeenMs;
	/* threads */
	char entityBytes, commands, queries, refused, repeated, events, recoveries, takenOver,
		cachedLoads, cachedStates, stateCacheBytes, passivated, snapshots, idLookups,
		sweepsMissed, leaderless, groups, followers, quarantined, timers, processes;
	/* The fields inside these JSON members of a thread's status: "groups", "followers",
	 * "quarantined", "timers" and "processes" */
	char led, underReplicated, shortOfReplicas, zoneBound, oldBackup, unreadable, commits,
		elections, handOvers, handOversFailed, lagRecords, voterLagRecords, behindShards,
		entity, reason, fired, lateMs, inMemory, parked, unsent, orders, behindMs,
		triesAgain, halted, haltedAt, hasRuns, retrying;
	/* In a thread's member "together", which describes transactions */
	char together, committed, locked, stalled, verdicts, lockedMs, locks, shard, waitsForShard;
	/* projections, and the detailed status of one projection */
	char lagEvents, lagMs, caughtUp, forgets, changes, createdMs, applied, heldShards,
		rebuilding, waits, oldBytes, rebuildBytes, otherBytes, slot, otherCluster,
		generation, instances, shardCount, position, eventsPerSecond, batches, duplicates,
		rebuild, done, left, leftMs;
	/* Field names inside the status's JSON member `consumers`. Consumers that run in workers
	 * have the fields of the message Consumer in consumers.proto. */
	char runsIn, tag, stateMs, owners, worker, inFlight, stoppedAt, stoppedEvent, differs,
		database, fedBy, copyOf;
	char inlets, rejected; /* An inlet also has the fields of a consumer that apply. */
	/* Added by cmd/trouped/metrics/metrics.c to its own copy of the status */
	char late, allProcesses, workerProcesses, fedProcesses, workerProjections, outlets;
};

/* The field's name as a string literal, usable in static initializers. */
#define PR_FIELD(field) _Generic(offsetof(struct pr_status_fields, field), size_t: #field)

#endif
