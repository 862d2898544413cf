/* sustained_rules.c - raises alerts for lost quorum, slow disks, stuck threads, overload, stalled
 * views, failing timers and unsent effects, once they have lasted. */
#include "cmd/trouped/alerts/sustained_rules.h"

#include <stdio.h>
#include <string.h>

#include "cmd/text.h"
#include "proto/status_fields.h"
#include "runtime/base/text.h"

/* Consecutive checks (one a second) before an alert fires: enough to ignore elections, restarts and
 * bursts, and few enough for every node to know of the alert within 10 s. */
#define NO_QUORUM_CHECKS  4u
#define LEADERLESS_CHECKS 7u
/* Replaces the two limits above until all shards have had a leader, because the nodes of a cluster
 * do not start at the same moment. */
#define STARTING_CHECKS   30u
#define SLOW_CHECKS       4u
/* Two checks, not one: a shard thread also seems silent right after the whole process was
 * suspended. */
#define SILENT_CHECKS     2u
#define BUSY_CHECKS       4u
#define LARGE_CHECKS      5u
#define STILL_CHECKS      6u
#define CAPACITY_CHECKS   30u
#define TIMER_CHECKS      6u
#define BLIND_CHECKS      2u
/* Checks, one a second, before an alert about too few replicas. There are many, because the nodes
 * of a new cluster join one by one. */
#define PLACED_CHECKS     120u
#define PAUSED_CHECKS     600u
/* Consecutive checks without the symptom before an alert ends. */
#define IDLE_CHECKS       30u
#define CALM_CHECKS       3u

/* alert on a transaction's lock of this age, which is longer than an election takes */
#define LOCKED_MS    5000u
#define SLOW_SYNC_MS 500u
#define SILENT_MS    4000u
#define LATE_MS      60000u

/* ---- shards without a leader ---- */

static void sustained_leaders(struct td_sustained_rules *rules, const json_t *status,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const json_t *threads = json_object_get(status, PR_FIELD(threads));
	uint64_t shards = cmd_sum_of(threads, PR_FIELD(leaderless));
	rules->led = rules->led || (threads != NULL && shards == 0);
	bool missing = subject->cut_off[0] != '\0';
	uint32_t checks = !rules->led ? STARTING_CHECKS
			  : missing   ? NO_QUORUM_CHECKS
				      : LEADERLESS_CHECKS;
	bool lost = td_sustained_for(
		&rules->leaderless, threads != NULL ? shards > 0 : rules->leaderless > 0, checks);
	if (lost && missing) {
		td_alert_list_add(out, TD_MAJORITY_LOST,
			"%sShards have no majority (quorum) and serve no calls, since %s cannot be "
			"reached; no data is lost (only if those nodes are gone for good, stop "
			"this node and run troupe cluster recover %s), so fix the network, or run "
			"on their machines: systemctl start trouped",
			subject->on, subject->cut_off, subject->data.text);
	} else if (lost) {
		td_alert_list_add(out, TD_MAJORITY_LOST,
			"%sShards have no leader and serve no calls, though all nodes can be "
			"reached; fix the other alerts first, and look for the cause in the log: "
			"journalctl -e -u trouped",
			subject->on);
	}
}

/* ---- redundancy ---- */

/* These alerts are suppressed while a node is unreachable, because the alert about that node
 * already says what to do. */
static void sustained_redundancy(struct td_sustained_rules *rules, const json_t *threads,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	unsigned long long few = 0, bound = 0;
	for (size_t i = 0; subject->cut_off[0] == '\0' && i < json_array_size(threads); i++) {
		const json_t *groups =
			json_object_get(json_array_get(threads, i), PR_FIELD(groups));
		few += td_count_of(groups, PR_FIELD(shortOfReplicas));
		bound += td_count_of(groups, PR_FIELD(zoneBound));
	}
	if (td_sustained_for(&rules->short_of_replicas, few > 0, PLACED_CHECKS)) {
		td_alert_list_add(out, TD_REDUNDANCY_LOW,
			"Shards have fewer replicas than configured, so one failure may stop them "
			"or "
			"lose data; let further nodes join, or if the cluster is to stay this "
			"small: "
			"troupe cluster configure --replication %u",
			subject->nodes);
	}
	if (td_sustained_for(&rules->zone_bound, bound > 0, PLACED_CHECKS)) {
		td_alert_list_add(out, TD_REDUNDANCY_LOW,
			"Shards would lose their majority with one zone; add nodes so that there "
			"are "
			"three zones; to see the nodes' zones: troupe cluster status");
	}
}

/* Adds an alert if an old troupe command takes the backups. The alert names no node, because the
 * fix is on the machine that runs that command. */
static void sustained_old_backup(const json_t *threads, struct td_alert_list *out)
{
	for (size_t i = 0; i < json_array_size(threads); i++) {
		if (cmd_flag_of(json_object_get(json_array_get(threads, i), PR_FIELD(groups)),
			    PR_FIELD(oldBackup))) {
			td_alert_list_add(out, TD_VERSIONS_DIFFER,
				"Backups are taken with a troupe older than 0.12.0, which fails "
				"once a "
				"sweep has removed anything; upgrade it on the machine that takes "
				"them, "
				"and check there: troupe --version");
		}
	}
}

/* ---- slow disk or thread ---- */

/* Adds an alert if the journal's disk syncs are slow in SLOW_CHECKS consecutive checks. A check
 * with no sync since the previous one neither extends nor ends that series, but IDLE_CHECKS such
 * checks in a row end it. */
static void sustained_syncs(struct td_sustained_rules *rules, const json_t *store,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	unsigned long long syncs = td_count_of(store, PR_FIELD(syncs)),
			   ns = td_count_of(store, PR_FIELD(syncNs));
	unsigned long long ms = td_count_of(store, PR_FIELD(syncingMs));
	bool ended = syncs > rules->syncs && ns >= rules->sync_ns;
	if (ended) {
		unsigned long long mean_ms =
			(ns - rules->sync_ns) / (syncs - rules->syncs) / 1000000;
		ms = mean_ms > ms ? mean_ms : ms;
	}
	rules->syncs = syncs;
	rules->sync_ns = ns;
	bool slow = ms >= SLOW_SYNC_MS;
	rules->sync_ms = slow ? ms : rules->sync_ms;
	if (td_sustained_for(&rules->idle, !ended && !slow, IDLE_CHECKS) || ended || slow) {
		(void)td_sustained_for(&rules->slow, slow, SLOW_CHECKS);
	}
	if (rules->slow < SLOW_CHECKS) {
		return;
	}
	char cure[200] =
		"or move the data to a faster disk; to see what uses the disk: pidstat -d 1";
	if (subject->nodes > 1) {
		snprintf(cure, sizeof(cure), TD_DRAIN "%s", subject->word);
	}
	td_alert_list_add(out, TD_NODE_SLOW,
		"%sThe disk takes %llu ms for a sync, which delays commands; stop other programs "
		"that use the disk, %s",
		subject->on, rules->sync_ms, cure);
}

static void sustained_threads(struct td_sustained_rules *rules, const json_t *status,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	unsigned long long ms = td_count_of(status, PR_FIELD(silentMs));
	if (td_sustained_for(&rules->silent, ms >= SILENT_MS, SILENT_CHECKS)) {
		td_alert_list_add(out, TD_NODE_SLOW,
			"%sA shard thread has not responded for %llu s, most likely because of an "
			"endless loop in a module, so this node does not serve that thread's "
			"shards; run on that machine: " TD_RESTART,
			subject->on, ms / 1000);
	}
}

/* ---- overload ---- */

static void sustained_busy(struct td_sustained_rules *rules, uint64_t busy,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	bool more = busy > rules->turned_away;
	rules->busy_rate = more ? busy - rules->turned_away : rules->busy_rate;
	rules->turned_away = busy;
	if (td_sustained_for(&rules->calm, !more, CALM_CHECKS) || more ||
		rules->busy < BUSY_CHECKS) {
		(void)td_sustained_for(&rules->busy, more, BUSY_CHECKS);
	}
	if (rules->busy >= BUSY_CHECKS) {
		td_alert_list_add(out, TD_OVERLOADED,
			"%sCalls are rejected as BUSY, %llu in a second, and the errors name the "
			"limit that was reached; reduce the callers' concurrency, or add a node; "
			"to see how many shards each node leads: troupe cluster status",
			subject->on, rules->busy_rate);
	}
}

static void sustained_memory(struct td_sustained_rules *rules, const json_t *memory,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	unsigned long long resident = td_count_of(memory, PR_FIELD(residentBytes));
	unsigned long long limit = td_count_of(memory, PR_FIELD(limitBytes));
	if (td_sustained_for(&rules->large, limit > 0 && resident > limit / 10 * 9, LARGE_CHECKS)) {
		td_alert_list_add(out, TD_OVERLOADED,
			"%sThe node holds %llu MiB of memory, with a budget of %llu MiB, and risks "
			"being killed at %llu MiB; give it more memory or a smaller --memory, "
			"then: " TD_RESTART,
			subject->on, resident >> 20,
			td_count_of(memory, PR_FIELD(budgetBytes)) >> 20, limit >> 20);
	}
}

/* ---- views ---- */

/* Adds an alert for a view that makes no progress. If its database hangs, the view's state stays
 * "running" until a statement times out. */
static void sustained_view_waits(struct td_view_streaks *streaks, const json_t *view, bool served,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *name = cmd_text_of(view, PR_FIELD(name)),
		   *state = cmd_text_of(view, PR_FIELD(state));
	unsigned long long lag = td_count_of(view, PR_FIELD(lagEvents)),
			   offsets = td_count_of(view, PR_FIELD(offsets));
	bool database = strcmp(state, "waiting for the database") == 0;
	bool feed = served && strcmp(state, "waiting for the feed") == 0;
	bool unmoved = served && lag > 0 && offsets == streaks->offsets &&
		       strcmp(state, "running") == 0 &&
		       td_count_of(view, PR_FIELD(heldShards)) == 0;
	streaks->offsets = offsets;
	/* Detect a node without the write role that cannot reach its feed. The lag becomes unknown
	 * after five seconds without a response, whereas a view that waits for events notices the
	 * outage only after ten. */
	bool blind = subject->node == 0 &&
		     json_is_null(json_object_get(view, PR_FIELD(lagEvents))) &&
		     (feed || strcmp(state, "running") == 0);
	blind = td_sustained_for(&streaks->blind, blind && streaks->sighted, BLIND_CHECKS);
	streaks->sighted =
		streaks->sighted || json_is_integer(json_object_get(view, PR_FIELD(lagEvents)));
	if (!td_sustained_for(&streaks->still, database || feed || unmoved, STILL_CHECKS) &&
		!blind) {
		return;
	}
	const char *error = cmd_text_of(view, PR_FIELD(error));
	if (unmoved) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s makes no progress and is %llu events behind, because its "
			"database or its projection function hangs; if the database is "
			"healthy: " TD_RESTART,
			subject->on, name, lag);
	} else {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s is stalled, waiting for the %s (%s); it resumes "
			"automatically when %s back; to watch its state: troupe projection list%s",
			subject->on, name, database ? "database" : "feed",
			error[0] != '\0' ? error : "no response",
			database ? "the database is" : "the nodes with the events are",
			subject->url);
	}
}

static void sustained_view(struct td_view_streaks *streaks, const json_t *view, bool served,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *name = cmd_text_of(view, PR_FIELD(name)),
		   *state = cmd_text_of(view, PR_FIELD(state));
	unsigned long long lag = td_count_of(view, PR_FIELD(lagEvents));
	bool foreign =
		strcmp(state, "another history") == 0 && !cmd_flag_of(view, PR_FIELD(rebuilding));
	sustained_view_waits(streaks, view, served, subject, out);
	if (td_sustained_for(
		    &streaks->paused, lag > 0 && strcmp(state, "paused") == 0, PAUSED_CHECKS)) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s is paused and is %llu events behind; resume it: troupe "
			"projection resume %s%s",
			subject->on, name, lag, name, subject->url);
	}
	if (td_sustained_for(&streaks->foreign, foreign, STILL_CHECKS)) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s was built from another history than the store's, as after a "
			"restore, and serves no queries; rebuild it: troupe projection rebuild "
			"%s%s",
			subject->on, name, name, subject->url);
	}
}

/* ---- transactions ---- */

static void sustained_locks(
	const json_t *threads, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const json_t *oldest = NULL;
	unsigned long long count = 0;
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *together =
			json_object_get(json_array_get(threads, i), PR_FIELD(together));
		const json_t *lock = json_array_get(json_object_get(together, PR_FIELD(locks)), 0);
		count += td_count_of(together, PR_FIELD(stalled));
		if (td_count_of(lock, PR_FIELD(lockedMs)) >
			td_count_of(oldest, PR_FIELD(lockedMs))) {
			oldest = lock;
		}
	}
	if (td_count_of(oldest, PR_FIELD(lockedMs)) >= LOCKED_MS) {
		td_alert_list_add(out, TD_ENTITIES_LOCKED,
			"%sEntities are locked by transactions, %llu of them; %s waits for shard "
			"%llu "
			"(%s); the locks end by themselves when that shard serves again; to see "
			"its "
			"nodes: troupe cluster status --shards",
			subject->on, count, cmd_text_of(oldest, PR_FIELD(entity)),
			td_count_of(oldest, PR_FIELD(waitsForShard)),
			cmd_text_of(oldest, PR_FIELD(error)));
	}
}

/* ---- timers and effects ---- */

static struct td_timer_totals sustained_timer_totals(const json_t *threads)
{
	struct td_timer_totals totals = {0};
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *timers =
			json_object_get(json_array_get(threads, i), PR_FIELD(timers));
		unsigned long long late_ms = td_count_of(timers, PR_FIELD(lateMs));
		const char *error = cmd_text_of(timers, PR_FIELD(error));
		totals.failing += td_count_of(timers, PR_FIELD(failing));
		totals.parked += td_count_of(timers, PR_FIELD(parked));
		totals.unsent += td_count_of(timers, PR_FIELD(unsent));
		totals.late_ms = late_ms > totals.late_ms ? late_ms : totals.late_ms;
		if (totals.error[0] == '\0') {
			rt_bytes_put(totals.error,
				rt_text_truncate(rt_bytes_str(error), sizeof(totals.error) - 1));
		}
	}
	return totals;
}

static void sustained_timers(struct td_sustained_rules *rules,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const struct td_timer_totals *totals = &rules->timers;
	bool late = td_sustained_for(&rules->late, totals->late_ms >= LATE_MS, TIMER_CHECKS);
	if (td_sustained_for(&rules->failing, totals->failing > 0, TIMER_CHECKS)) {
		td_alert_list_add(out, TD_TIMERS_STUCK,
			"%sTimers or schedules keep failing to run their commands, %llu of them "
			"(%s); none is lost, and they are retried until the cause is fixed; to "
			"list them: troupe timers --due 1s; troupe schedule list",
			subject->on, totals->failing, totals->error);
	} else if (late) {
		td_alert_list_add(out, TD_TIMERS_STUCK,
			"%sTimers fire %llu s late; they catch up automatically, unless they fall "
			"due faster than this node can fire them, in which case add a node; to "
			"list overdue timers: troupe timers --due 1s --limit 20",
			subject->on, totals->late_ms / 1000);
	}
}

/* The fix is the same on every node, so these alerts name no node and appear once per cluster. */
static void sustained_effects(const struct td_timer_totals *totals, struct td_alert_list *out)
{
	if (totals->unsent > 0) {
		td_alert_list_add(out, TD_EFFECTS_UNSENT,
			"Effects are due, but no node sends them; start a node with the role "
			"effects and --effects-allow HOST,...; to see which hosts to allow: troupe "
			"effects list");
	}
	if (totals->parked > 0) {
		td_alert_list_add(out, TD_EFFECTS_PARKED,
			"Effects have failed for good and are parked as dead letters (troupe "
			"effects list --parked shows the errors, troupe effects drop discards the "
			"effects); once the cause is fixed: troupe effects retry --all");
	}
}

static void sustained_effect_capacity(struct td_sustained_rules *rules, const json_t *effects,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	bool full = cmd_flag_of(effects, PR_FIELD(memoryFull));
	if (td_sustained_for(&rules->effects_wait,
		    full || td_count_of(effects, PR_FIELD(waitingForCapacity)) > 0,
		    CAPACITY_CHECKS)) {
		td_alert_list_add(out, TD_EFFECTS_UNSENT,
			"%sEffects are delayed, because receivers that hang or fail use up the "
			"node's %s; fix the receivers that the status lists in "
			"effects.destinations, or %sadd a node with the role effects",
			subject->on, full ? "memory for effects" : "connections or name lookups",
			full ? "" : "raise ulimit -n, or ");
	}
}

void td_sustained_rules_check(struct td_sustained_rules *rules, const json_t *status, uint64_t busy,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const json_t *views = json_object_get(status, PR_FIELD(projections));
	sustained_leaders(rules, status, subject, out);
	sustained_redundancy(rules, json_object_get(status, PR_FIELD(threads)), subject, out);
	sustained_old_backup(json_object_get(status, PR_FIELD(threads)), out);
	sustained_syncs(rules, json_object_get(status, PR_FIELD(store)), subject, out);
	sustained_threads(rules, status, subject, out);
	sustained_busy(rules, busy, subject, out);
	sustained_memory(rules, json_object_get(status, PR_FIELD(memory)), subject, out);
	if (json_object_get(status, PR_FIELD(threads)) != NULL) {
		rules->timers = sustained_timer_totals(json_object_get(status, PR_FIELD(threads)));
	}
	sustained_locks(json_object_get(status, PR_FIELD(threads)), subject, out);
	sustained_timers(rules, subject, out);
	sustained_effects(&rules->timers, out);
	sustained_effect_capacity(rules, json_object_get(status, PR_FIELD(effects)), subject, out);
	/* Views get no events while shards have no leader. That has its own alert, so waiting for
	 * the feed raises none then. */
	for (size_t i = 0; i < json_array_size(views) && i < TD_SUSTAINED_VIEWS; i++) {
		sustained_view(&rules->views[i], json_array_get(views, i), rules->leaderless == 0,
			subject, out);
	}
}
