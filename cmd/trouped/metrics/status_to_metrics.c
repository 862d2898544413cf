/* status_to_metrics.c - the table that maps fields of a node's status to metrics. A metric that the
 * node does not have, because it lacks the role or is still joining, is left out; an unknown value
 * is never reported as 0. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/metrics/metrics_core.h"
#include "persistence/store.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"
#include "runtime/base/version.h"

#define LABEL_CHARS 24u

/* A metric family. Its value is the sum of `field` over the JSON objects that `place` selects in
 * the status. A boolean counts as 0 or 1, an array as its length, and a string as 1 unless it is
 * empty. A field whose name ends with Ms is converted to seconds. */
struct family {
	const char *name, *help;
	const struct place *place;
	const char *field;
	/* a second location in the status to read values from, with the same label; or NULL */
	const struct place *also;
	const char *also_field;
	const char *is; /* If set, a string counts as 1 only if it equals this text. */
	bool most;      /* Take the maximum instead of the sum. */
	bool least;     /* Take the minimum instead of the sum. */
	bool positive;  /* A value of 0 or less means unknown, and is left out. */
};

struct place {
	const char *path[3]; /* JSON keys from the root; an array selects all its elements */
	/* The name of the metric's label, and the JSON field that holds the label's value; or
	 * NULL. */
	const char *label, *key;
};

static const struct place top = {{NULL}, NULL, NULL};
static const struct place store = {{PR_FIELD(store)}, NULL, NULL};
static const struct place memory = {{PR_FIELD(memory)}, NULL, NULL};
static const struct place tls = {{PR_FIELD(tls)}, NULL, NULL};
static const struct place tokens = {{PR_FIELD(tokens)}, NULL, NULL};
static const struct place scrub = {{PR_FIELD(scrub)}, NULL, NULL};
static const struct place backup = {{PR_FIELD(backup)}, NULL, NULL};
static const struct place catalog = {{PR_FIELD(catalog)}, NULL, NULL};
static const struct place features = {{PR_FIELD(features)}, NULL, NULL};
static const struct place feeds = {{PR_FIELD(feeds)}, NULL, NULL};
static const struct place peers = {{PR_FIELD(nodes)}, "peer", PR_FIELD(node)};
static const struct place clocks = {{PR_FIELD(peers)}, "peer", PR_FIELD(node)};
static const struct place threads = {{PR_FIELD(threads)}, NULL, NULL};
static const struct place groups = {{PR_FIELD(threads), PR_FIELD(groups)}, NULL, NULL};
static const struct place followers = {
	{PR_FIELD(threads), PR_FIELD(followers)}, "peer", PR_FIELD(node)};
static const struct place processes = {
	{PR_FIELD(threads), PR_FIELD(processes)}, "process", PR_FIELD(name)};
static const struct place together = {{PR_FIELD(threads), PR_FIELD(together)}, NULL, NULL};
static const struct place timers = {{PR_FIELD(threads), PR_FIELD(timers)}, NULL, NULL};
static const struct place projections = {{PR_FIELD(projections)}, "projection", PR_FIELD(name)};
static const struct place types = {{PR_FIELD(workerTypes)}, "type", PR_FIELD(name)};
/* metrics.c derives the next five lists from the status field "consumers". */
static const struct place all_processes = {{PR_FIELD(allProcesses)}, "process", PR_FIELD(name)};
static const struct place worker_processes = {
	{PR_FIELD(workerProcesses)}, "process", PR_FIELD(name)};
static const struct place fed_processes = {{PR_FIELD(fedProcesses)}, "process", PR_FIELD(name)};
static const struct place worker_projections = {
	{PR_FIELD(workerProjections)}, "projection", PR_FIELD(name)};
static const struct place outlets = {{PR_FIELD(outlets)}, "outlet", PR_FIELD(name)};
static const struct place inlets = {{PR_FIELD(inlets)}, "inlet", PR_FIELD(name)};
static const struct place effects = {{PR_FIELD(effects)}, NULL, NULL};
static const struct place tries = {
	{PR_FIELD(effects), PR_FIELD(tries)}, "verdict", PR_FIELD(verdict)};

#define FAMILY(called, at, what, about) \
	.name = "troupe_" called, .place = &(at), .field = PR_FIELD(what), .help = (about)
#define ALSO(at, what) .also = &(at), .also_field = PR_FIELD(what)

static const struct family families[] = {
	{FAMILY("serving", top, serving, "1 if the node accepts calls for entities.")},
	{FAMILY("worker_silence_seconds", top, silentMs,
		"How long the most overdue shard thread has been unresponsive.")},
	{FAMILY("workers_late", top, late,
		"1 if a shard thread did not respond for this scrape, so the threads' values are "
		"stale.")},
	{FAMILY("requests_in_flight", top, callsUnderWay,
		"Calls in flight in this node, including those forwarded by other nodes.")},
	{FAMILY("damaged_frames_total", top, damagedFrames,
		"Frames from other nodes whose checksum was wrong.")},
	{FAMILY("features_off", features, off,
		"Features of this version that wait for troupe cluster upgrade.")},
	{FAMILY("catalog_bytes", catalog, bytes,
		"Bytes of workers' releases that count toward the catalog's budget.")},
	{FAMILY("catalog_max_bytes", catalog, bytesMax, "The catalog's budget on this node.")},
	{FAMILY("catalog_used_percent", catalog, usedPercent,
		"Use of the catalog's fullest limit: a type's share, a token's share or the "
		"total.")},
	{FAMILY("requests_held", groups, held, "Calls that wait for a shard to have a leader.")},
	{FAMILY("feed_readers_waiting", feeds, waiting, "Reads that wait for the next event.")},
	{FAMILY("sessions", top, sessions, "Old name of troupe_workers_connected.")},
	{FAMILY("workers_connected", top, sessions, "Workers that are connected to this node.")},

	{FAMILY("type_workers", types, workers, "Workers of the type that are connected here.")},
	{FAMILY("type_releases", types, releases, "Releases of the type that the cluster knows.")},
	{FAMILY("type_waiting_calls", types, waitingCalls,
		"Calls that wait here for a worker that can read them.")},
	{FAMILY("type_queued_calls", types, queuedCalls,
		"Calls of this node that workers have yet to finish.")},
	{FAMILY("type_oldest_queued_seconds", types, oldestQueuedMs,
		"Age of the oldest of the queued calls.")},
	{FAMILY("type_busy_percent", types, busyPercent,
		"Share of the time in which the type's workers have calls of this node.")},
	{FAMILY("type_unserved_calls_total", types, unservedCalls,
		"Calls that failed here because no worker could read them.")},
	{FAMILY("type_differences_total", types, differences,
		"Sampled states that differed from a replay of their events.")},
	{FAMILY("type_defects_total", types, defects,
		"Calls that failed because of a bug in a worker.")},

	{FAMILY("entities", threads, entities, "Entities in memory.")},
	{FAMILY("entities_quarantined", threads, quarantined,
		"Entities that are quarantined, such as for events that cannot be replayed.")},
	{FAMILY("entity_loads_total", threads, recoveries, "Entities that were loaded.")},
	{FAMILY("entity_cached_loads_total", threads, cachedLoads,
		"Entities that were loaded from the state cache.")},
	{FAMILY("state_cache_entities", threads, cachedStates, "States in the state cache.")},
	{FAMILY("state_cache_bytes", threads, stateCacheBytes, "Size of the state cache's files.")},
	{FAMILY("entity_passivations_total", threads, passivated,
		"Entities that were unloaded from memory.")},
	{FAMILY("entity_snapshots_total", threads, snapshots, "Snapshots that were written.")},
	{FAMILY("events_total", threads, events, "Events that entities emitted on this node.")},

	{FAMILY("commits_total", groups, commits,
		"Records that were committed in shards while this node led them.")},
	{FAMILY("elections_total", groups, elections,
		"Elections that this node won, excluding leadership transfers.")},
	{FAMILY("handovers_total", groups, handOvers,
		"Leadership transfers that this node completed.")},
	{FAMILY("handover_failures_total", groups, handOversFailed,
		"Leadership transfers that this node abandoned.")},
	{FAMILY("shards", groups, count, "Shards of the cluster, including the meta group.")},
	{FAMILY("shards_led", groups, led, "Shards that this node leads.")},
	{FAMILY("shards_leaderless", threads, leaderless,
		"Shards whose leader this node does not know.")},
	{FAMILY("shards_under_replicated", groups, underReplicated,
		"Shards led here that have fewer responsive voters than required.")},
	{FAMILY("shards_short_of_replicas", groups, shortOfReplicas,
		"Shards with fewer replicas than configured, as the coordinator counts them.")},
	{FAMILY("shards_zone_bound", groups, zoneBound,
		"Shards with a majority in one zone, as the coordinator counts them.")},
	{FAMILY("shards_unreadable", groups, unreadable,
		"Shards with events that only a newer build can read.")},
	{FAMILY("replica_lag_records", followers, lagRecords,
		"Committed records that the peer lacks in the shards led here.")},
	{FAMILY("replicas_behind", followers, behindShards,
		"Shards led here in which the peer is a voter and is over a second behind.")},
	{FAMILY("replica_silence_seconds", followers, silentMs,
		 "The longest time that the peer has not responded in a shard led here."),
		.most = true},
	{FAMILY("peer_connected", peers, linked, "1 if this node is connected to the peer.")},
	{FAMILY("peer_dead", peers, state, "1 if the cluster has declared the peer dead."),
		.is = "dead"},
	{FAMILY("peer_clock_offset_seconds", clocks, clockOffsetMs,
		"How far the clock of the peer is ahead.")},

	{FAMILY("projection_running", projections, state,
		 "1 if the projection is processing events."),
		ALSO(worker_projections, state), .is = "running", .least = true},
	{FAMILY("projection_paused", projections, state, "1 if an operator has paused it."),
		ALSO(worker_projections, state), .is = "paused", .most = true},
	{FAMILY("projection_lag_records", projections, lagEvents,
		 "Records of the log that the projection has not seen."),
		ALSO(worker_projections, lagEvents), .most = true},
	{FAMILY("projection_lag_seconds", projections, lagMs,
		 "Age of the oldest event that the projection has not processed."),
		ALSO(worker_projections, lagMs), .most = true},
	{FAMILY("projection_parked_events", projections, parked,
		 "Events that the projection could not apply and has parked."),
		ALSO(worker_projections, parked)},
	{FAMILY("projection_damaged_total", projections, failedReads,
		"Times that the projection's view was found damaged.")},
	{FAMILY("projection_size_bytes", projections, bytes,
		"Size of the projection's live view.")},
	{FAMILY("projection_old_size_bytes", projections, oldBytes,
		"The size of the view from before its last rebuild.")},
	{FAMILY("projection_rebuild_size_bytes", projections, rebuildBytes,
		"The size of the view that is being built, or whose build was aborted.")},
	{FAMILY("projection_other_size_bytes", projections, otherBytes,
		"Size of other clusters' copies of the view in the same database.")},
	{FAMILY("projection_workers", worker_projections, owners, "Workers that run it.")},

	{FAMILY("outlet_running", outlets, state, "1 if the outlet is publishing events."),
		.is = "running"},
	{FAMILY("outlet_paused", outlets, state, "1 if an operator has paused it."),
		.is = "paused"},
	{FAMILY("outlet_lag_events", outlets, lagEvents,
		"Events known to be waiting for the outlet.")},
	{FAMILY("outlet_lag_seconds", outlets, lagMs,
		"Age of the oldest event that the outlet has not published.")},
	{FAMILY("outlet_events_total", outlets, done,
		"Events that the outlet has handled since its home shard last changed leader.")},

	{FAMILY("inlet_running", inlets, state, "1 if the inlet is taking messages."),
		.is = "running"},
	{FAMILY("inlet_paused", inlets, state, "1 if an operator has paused it."), .is = "paused"},
	{FAMILY("inlet_lag_messages", inlets, lagEvents, "Offsets up to the end of its topic.")},
	{FAMILY("inlet_lag_seconds", inlets, lagMs,
		"Age of the oldest message that it has read and not handled.")},
	{FAMILY("inlet_parked_messages", inlets, parked, "Messages that became no command.")},
	{FAMILY("inlet_refused_total", inlets, refused, "Messages whose command was refused.")},
	{FAMILY("inlet_rejected_total", inlets, rejected, "Requests without a valid signature.")},
	{FAMILY("inlet_messages_total", inlets, done,
		"Messages that it has handled since shard 0 last changed leader.")},

	{FAMILY("process_manager_running", all_processes, state,
		 "1 if the process manager is processing events."),
		.is = "running", .least = true},
	{FAMILY("process_manager_paused", all_processes, state, "1 if an operator has paused it."),
		.is = "paused", .most = true},
	{FAMILY("process_manager_workers", worker_processes, owners, "Workers that run it.")},
	{FAMILY("process_manager_lag_events", worker_processes, lagEvents,
		"Events known to be waiting for the process manager's workers.")},
	{FAMILY("process_manager_runs_waiting", worker_processes, waiting,
		"Runs that sleep or wait for an event.")},
	{FAMILY("process_manager_runs_halted", worker_processes, halted, "Runs that have halted.")},
	{FAMILY("process_manager_runs_retrying", worker_processes, retrying,
		"Runs of which a step or a command has been failing for over 5 s.")},
	{FAMILY("process_manager_events_total", processes, events,
		 "Events that the process manager has processed here."),
		ALSO(fed_processes, done)},
	{FAMILY("process_manager_commands_total", processes, orders,
		 "Commands that the process manager has sent."),
		ALSO(fed_processes, commands)},
	{FAMILY("process_manager_refusals_total", processes, refused,
		"Commands of the process manager that were refused.")},
	{FAMILY("process_manager_commands_in_flight", processes, underWay,
		 "Commands of the process manager that are in flight."),
		ALSO(fed_processes, inFlight)},
	{FAMILY("process_manager_lag_seconds", processes, behindMs,
		 "The age of the oldest event whose commands are not done."),
		ALSO(worker_processes, lagMs), .most = true},
	{FAMILY("process_manager_halted_shards", processes, haltedAt,
		 "Shards in which the process manager has halted."),
		ALSO(worker_processes, state), .is = "stopped"},

	{FAMILY("effect_tries_total", tries, count,
		"Attempts to send effects that have finished on this node.")},
	{FAMILY("effect_requests_in_flight", effects, underWay,
		"HTTP requests of effects in flight from this node.")},
	{FAMILY("effect_breakers_open", effects, breakersOpen,
		"Destinations whose circuit breaker is open on this node.")},
	{FAMILY("effects_waiting_for_capacity", effects, waitingForCapacity,
		"Effects that wait for a connection or a name lookup of this node.")},
	{FAMILY("effects_held_bytes", effects, heldBytes,
		"Memory of the effects that this node holds.")},
	{FAMILY("effects_memory_full", effects, memoryFull,
		"1 while effects wait because the memory for them is used up.")},

	{FAMILY("transactions_committed_total", together, committed,
		"Transactions that began here, and took effect.")},
	{FAMILY("transactions_failed_total", together, failed,
		"Transactions that began here, of which a part failed.")},
	{FAMILY("entities_locked", together, locked, "Entities that transactions have locked.")},
	{FAMILY("entities_locked_seconds", together, lockedMs,
		 "The age of the oldest lock, if that is a second or more."),
		.most = true},

	{FAMILY("timers_fired_total", timers, fired, "Timers that have fired here.")},
	{FAMILY("timers_failing", timers, failing, "Timers whose commands keep failing.")},
	{FAMILY("timers_late_seconds", timers, lateMs,
		 "How overdue the oldest timer is that has not fired."),
		.most = true},
	{FAMILY("timers_in_memory", timers, inMemory, "Timers that are due soon, and in memory.")},
	{FAMILY("effects_parked_shards", timers, parked, "Shards that have parked effects.")},
	{FAMILY("effects_unsent_shards", timers, unsent,
		"Shards with due effects that no node has tried to lease.")},

	{FAMILY("syncs_total", store, syncs, "Syncs of the journal.")},
	{FAMILY("sync_pending_seconds", store, syncingMs,
		"How long the sync in progress has taken so far.")},
	{FAMILY("written_records_total", store, records, "Records that were written here.")},
	{FAMILY("written_bytes_total", store, recordBytes,
		"Bytes of the records that were written here.")},
	{FAMILY("write_stall_seconds_total", store, stalledMs,
		"Time that writes waited for indexing or checkpoints.")},
	{FAMILY("index_backlog_records", store, indexBacklog, "Records that wait for the index.")},
	{FAMILY("sweeping_replicas", store, sweeping,
		"Replicas that have a sweep to apply, or files to purge.")},
	{FAMILY("sweep_missed_entities", threads, sweepsMissed,
		"Entities that the last sweeps could not remove, carry or delete.")},
	{FAMILY("disk_used_bytes", store, diskBytes,
		 "The size of the store, and of views in SQLite."),
		ALSO(top, viewBytes)},
	{FAMILY("disk_view_bytes", top, viewBytes,
		"Size of the views in SQLite, with all generations.")},
	{FAMILY("disk_sick", store, sick,
		"1 if the disk hangs, fails, is slow or has damaged data.")},
	{FAMILY("unfilled_groups", store, unfilled,
		"Raft groups that the other nodes have yet to refill after a loss of data.")},
	{FAMILY("diverged_groups", store, diverged,
		"Raft groups in which a peer has other committed records than this node.")},
	{FAMILY("disk_failed_reads_total", store, failedReads,
		"Reads of the store that ended with an I/O error or a failed checksum.")},
	{FAMILY("repairs_total", store, repairs,
		"Table files that were replaced, and rebuilds of derived data, after damage.")},
	{FAMILY("repair_fetched_bytes_total", store, repairBytes,
		"Bytes of records that repairs have taken from other nodes.")},
	{FAMILY("disk_free_bytes", store, freeBytes, "Free space on the disk of the store.")},
	{FAMILY("disk_reserve_bytes", store, lowBytes,
		"Free space below which the node rejects commands.")},
	{FAMILY("scrub_timestamp_seconds", scrub, lastMs,
		"When the last complete scrub ended; 0 if none has.")},
	{FAMILY("scrub_progress_percent", scrub, percent,
		"How far the current or last scrub has come.")},
	{FAMILY("scrub_findings", scrub, findings,
		"Damaged files and differing replicas that this scrub has found.")},
	{FAMILY("scrub_skipped", scrub, skipped,
		"Files and replicas that this scrub could not check.")},

	{FAMILY("memory_budget_bytes", memory, budgetBytes, "The sum of all memory budgets.")},
	{FAMILY("memory_limit_bytes", memory, limitBytes,
		"The memory of the container or the machine.")},
	{FAMILY("memory_entities_bytes", threads, entityBytes, "Memory of entities.")},
	{FAMILY("memory_memtables_bytes", store, memtableBytes, "Write buffers of the store.")},
	{FAMILY("memory_block_cache_bytes", store, blockCacheBytes, "The cache of the store.")},

	{FAMILY("certificate_expiry_timestamp_seconds", tls, expiresMs,
		 "When this node's certificate expires, or one of its CAs if that is earlier."),
		.positive = true},
	{FAMILY("certificate_renewal_failed", tls, renewalError,
		"1 if a new certificate was rejected or could not be issued.")},
	{FAMILY("token_expiry_timestamp_seconds", tokens, expiresMs,
		 "When the first of the currently valid tokens expires."),
		.positive = true},
	{FAMILY("backup_last_timestamp_seconds", backup, lastMs,
		"When the cluster's last completed backup began, or 0 if there is none.")},
};
#define FAMILIES (sizeof(families) / sizeof(families[0]))

/* ---- from the status ---- */
static double families_number(const struct family *family, const char *field, const json_t *object)
{
	const json_t *value = json_object_get(object, field);
	if (json_is_string(value)) {
		const char *text = json_string_value(value);
		return family->is != NULL ? strcmp(text, family->is) == 0 : text[0] != '\0';
	}
	if (json_is_number(value)) {
		return json_number_value(value) /
		       (rt_bytes_has_suffix(rt_bytes_str(field), "Ms") ? 1000 : 1);
	}
	return json_is_array(value)     ? (double)json_array_size(value)
	       : json_is_boolean(value) ? json_is_true(value)
					: (double)NAN;
}

/* Merges `field` of one JSON object of the status into `values`, which maps each label value of the
 * metric to its number. Merging takes the sum, maximum or minimum, as `family` says. */
static void families_add(
	const struct family *family, const char *field, const json_t *object, json_t *values)
{
	char number[LABEL_CHARS] = "";
	const char *label = number;
	double value = families_number(family, field, object);
	const json_t *key =
		family->place->key == NULL ? NULL : json_object_get(object, family->place->key);
	if (json_is_string(key)) {
		label = json_string_value(key);
	} else if (key != NULL) {
		snprintf(number, sizeof(number), "%.0f", json_number_value(key));
	}
	if (isnan(value) || (family->positive && value <= 0)) {
		return;
	}
	const json_t *before = json_object_get(values, label);
	if (before != NULL) {
		double had = json_real_value(before);
		value = family->most    ? fmax(had, value)
			: family->least ? fmin(had, value)
					: had + value;
	}
	(void)json_object_set_new(values, label, json_real(value));
}

static void families_add_place(const struct family *family, const struct place *place,
	const char *field, json_t *status, json_t *values)
{
	json_t *level = RT_MUST(json_pack("[O]", status)), *each;
	size_t i;
	for (const char *const *member = place->path; *member != NULL; member++) {
		json_t *next = RT_MUST(json_array());
		json_array_foreach(level, i, each)
		{
			json_t *inner = json_object_get(each, *member);
			(void)(json_is_array(inner) ? json_array_extend(next, inner)
						    : json_array_append(next, inner));
		}
		json_decref(level);
		level = next;
	}
	json_array_foreach(level, i, each)
	{
		families_add(family, field, each, values);
	}
	json_decref(level);
}

/* Returns a JSON object that maps each label value to its number. The caller owns the object. */
static json_t *families_values(const struct family *family, json_t *status)
{
	json_t *values = RT_MUST(json_object());
	families_add_place(family, family->place, family->field, status, values);
	if (family->also != NULL) {
		families_add_place(family, family->also, family->also_field, status, values);
	}
	return values;
}

double td_families_max(const struct td_metrics_sample *sample, const char *name)
{
	size_t i = 0;
	while (strcmp(families[i].name, name) != 0) {
		i++;
		RT_ASSERT(i < FAMILIES);
	}
	json_t *values = families_values(&families[i], sample->status), *value;
	const char *label;
	double most = (double)NAN;
	json_object_foreach(values, label, value)
	{
		most = fmax(most, json_real_value(value));
	}
	json_decref(values);
	return most;
}

struct rt_latency_snapshot td_families_syncs(const struct td_metrics_sample *sample)
{
	const json_t *said = json_object_get(sample->status, PR_FIELD(store));
	const json_t *steps = json_object_get(said, PR_FIELD(syncSteps));
	struct rt_latency_snapshot times = {
		.sum_ns = (uint64_t)json_number_value(json_object_get(said, PR_FIELD(syncNs)))};
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		times.steps[i] = (uint64_t)json_number_value(json_array_get(steps, i));
		times.count += times.steps[i];
	}
	return times;
}

/* ---- as metrics ---- */
static enum td_metric_type families_type_of(const char *name)
{
	return rt_bytes_has_suffix(rt_bytes_str(name), "_total") ? TD_COUNTER : TD_GAUGE;
}

static void families_expose_one(
	const struct family *family, json_t *status, struct td_exposition *out)
{
	json_t *values = families_values(family, status), *value;
	const char *label;
	if (json_object_size(values) > 0) {
		td_exposition_family(
			out, families_type_of(family->name), family->name, family->help);
	}
	json_object_foreach(values, label, value)
	{
		if (family->place->label != NULL) {
			td_exposition_label(out, family->place->label, label);
		}
		td_exposition_value(out, json_real_value(value));
	}
	json_decref(values);
}

static void families_expose_node(const json_t *status, struct td_exposition *out)
{
	char number[LABEL_CHARS] = "";
	const json_t *node = json_object_get(status, PR_FIELD(node));
	if (node != NULL) {
		snprintf(number, sizeof(number), "%.0f", json_number_value(node));
	}
	char format[LABEL_CHARS];
	snprintf(format, sizeof(format), "%u", PS_STORE_FORMAT);
	td_exposition_family(
		out, TD_INFO, "troupe_node_info", "The version and identity of this node.");
	td_exposition_label(out, "version", rt_version());
	td_exposition_label(out, "commit", rt_version_commit());
	td_exposition_label(out, "store_format", format);
	td_exposition_label(out, "cluster_id", cmd_text_of(status, PR_FIELD(cluster)));
	td_exposition_label(out, "node_id", number);
	td_exposition_value(out, 1);
}

static void families_expose_alerts(const json_t *status, struct td_exposition *out)
{
	const json_t *alerts = json_object_get(status, PR_FIELD(troubles));
	td_exposition_family(out, TD_GAUGE, "troupe_trouble",
		"1 while an alert of this kind is active; troupe status says what to do.");
	for (size_t kind = 0; kind < TD_ALERT_KINDS; kind++) {
		bool there = false;
		for (size_t i = 0; i < json_array_size(alerts); i++) {
			there |= strcmp(cmd_text_of(json_array_get(alerts, i), PR_FIELD(kind)),
					 td_alert_kinds[kind]) == 0;
		}
		td_exposition_label(out, "kind", td_alert_kinds[kind]);
		td_exposition_value(out, there);
	}
}

static void families_expose_connections(
	const struct td_server_stats *server_stats, struct td_exposition *out)
{
	const struct {
		const char *name, *help;
		uint64_t rpc, http;
	} numbers[] = {
		{"troupe_connections", "Connections of clients.", server_stats->rpc.connections,
			server_stats->http.connections},
		{"troupe_connections_max", "The maximum number of client connections.",
			server_stats->rpc.connections_max, server_stats->http.connections_max},
		{"troupe_connections_refused_total",
			"Connections that were rejected because the limit was reached.",
			server_stats->rpc.refused_connections,
			server_stats->http.refused_connections},
	};
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
		td_exposition_family(
			out, families_type_of(numbers[i].name), numbers[i].name, numbers[i].help);
		td_exposition_label(out, "door", "http");
		td_exposition_value(out, (double)numbers[i].http);
		td_exposition_label(out, "door", "rpc");
		td_exposition_value(out, (double)numbers[i].rpc);
	}
}

static void families_expose_process(
	const struct td_metrics_sample *sample, struct td_exposition *out)
{
	const struct td_usage *usage = &sample->usage;
	const struct {
		const char *name, *help;
		double value;
	} numbers[] = {
		{"troupe_http_streams", "HTTP requests that follow events or wait for them.",
			(double)sample->server_stats.streams},
		{"troupe_malformed_messages_total", "RPC messages that could not be parsed.",
			(double)sample->server_stats.malformed},
		{"troupe_time_seconds", "The clock of this node.", (double)sample->wall_ms / 1000},
		{"process_start_time_seconds", "When the process has started.",
			(double)sample->started_ms / 1000},
		{"process_cpu_seconds_total", "User and system CPU time.", usage->cpu_s},
		{"process_resident_memory_bytes", "Resident memory.", usage->resident_bytes},
		{"process_virtual_memory_bytes", "Virtual memory.", usage->virtual_bytes},
		{"process_threads", "Threads.", usage->threads},
		{"process_open_fds", "Open file descriptors.", usage->descriptors},
		{"process_max_fds", "The limit of open file descriptors.", usage->descriptors_max},
	};
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
		if (!isnan(numbers[i].value)) {
			td_exposition_family(out, families_type_of(numbers[i].name),
				numbers[i].name, numbers[i].help);
			td_exposition_value(out, numbers[i].value);
		}
	}
}

void td_families_expose(const struct td_metrics_sample *sample, struct td_exposition *out)
{
	families_expose_node(sample->status, out);
	families_expose_alerts(sample->status, out);
	for (size_t i = 0; i < FAMILIES; i++) {
		families_expose_one(&families[i], sample->status, out);
	}
	if (json_object_get(sample->status, PR_FIELD(store)) != NULL) {
		const struct rt_latency_snapshot syncs = td_families_syncs(sample);
		td_exposition_family(
			out, TD_HISTOGRAM, "troupe_sync_duration_seconds", "How long syncs took.");
		td_exposition_histogram(out, &syncs);
	}
	families_expose_connections(&sample->server_stats, out);
	families_expose_process(sample, out);
}
