/* recover.c - rewrites a store's Raft state in one batch, so that its node becomes the only member
 * of a new cluster. */
#include "sharding/recover/recover.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/inlet_calls.h"
#include "actors/catalog/features.h"
#include "actors/system/run_rows.h"
#include "persistence/record.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "runtime/base/version.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"
#include "sharding/recover/catalog_rows.h"
#include "sharding/recover/recover_access.h"
#include "sharding/recover/recover_inlets.h"
#include "sharding/recover/recover_positions.h"
#include "sharding/recover/recover_settings.h"
#include "sharding/recover/recover_tables.h"
#include "sharding/replica/control_record.h"
#include "sharding/replica/replica.h"
#include "sharding/replica/restart_mark.h"

/* One Raft group during a recovery: where its log ends, and the rows to write so that this node
 * becomes its only member. */
struct group {
	struct ps_store *store;
	uint32_t number;
	uint64_t last, term;
	/* This node's own log lists it as a voter, and it is not refetching lost entries. */
	bool whole;
	bool alone; /* `whole` is true, and this node is the only voter */
	uint8_t hard_key[SH_KEY_BYTES], mark_key[SH_KEY_BYTES], hard[SH_HARD_BYTES];
	uint8_t record[SH_CONTROL_BYTES];
	struct rt_bytes mark; /* malloc'd */
};

struct recovery {
	struct ps_store *store;
	struct sh_self self; /* the node's identity in the new cluster */
	struct group *groups;
	struct ps_log_row *rows;
	struct ps_meta_row *meta;
	uint32_t group_count, row_count, meta_count;
	uint64_t *last; /* for each shard, the last offset that is kept */
	struct sh_positions positions;
	struct sh_runs_recovery runs;
	struct rt_byte_list appended; /* owns the records encoded from runs.rows */
	struct rt_bytes settings;
	/* NULL unless a backup is being restored. In a restore, an empty log does not mean that
	 * records were lost. */
	const struct sh_restored *restored;
	uint32_t paused_inlets;
	struct sh_meta_log kept; /* the meta group's new log */
};

/* ---- inspecting the old state ---- */

static uint64_t recover_first(void *arg)
{
	const struct group *group = arg;
	return ps_store_first_offset(group->store, group->number);
}

static rt_err recover_meta(
	void *arg, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info)
{
	const struct group *group = arg;
	return ps_store_meta_get(group->store, key, out, info);
}

static rt_err recover_scan(
	void *arg, uint64_t from, sh_scan_fn *visit, void *visit_arg, struct rt_errinfo *info)
{
	const struct group *group = arg;
	uint64_t last = ps_store_last_offset(group->store, group->number);
	return from > last ? RT_OK
			   : ps_store_read(group->store, group->number, from, last, visit,
				     visit_arg, info);
}

static rt_err recover_look(struct group *group, uint64_t node, struct rt_errinfo *info)
{
	static const struct sh_replica_port port = {
		.first = recover_first, .meta = recover_meta, .scan = recover_scan};
	const struct sh_replica_options options = {
		.shard = group->number, .raft.node = node, .port = &port, .arg = group};
	struct sh_replica *replica;
	RT_TRY(sh_replica_open(&options, &replica, info));
	const struct sh_raft *raft = sh_replica_raft(replica);
	group->last = raft->last; /* 0 if removed, never stored here, or only partly installed */
	group->term = raft->term + 1;
	/* A replica that was started from an old copy of the data directory has amnesia (raft.h)
	 * until a leader contacts it. A recovery still treats its log as complete. */
	const bool is_filled = sh_raft_has_amnesia(raft) || sh_raft_is_whole(raft);
	group->whole = raft->last > 0 && is_filled &&
		       sh_members_votes(&sh_raft_members(raft)->members, node);
	group->alone = group->whole && sh_members_voter_count(&sh_raft_members(raft)->members) == 1;
	sh_replica_close(replica);
	return RT_OK;
}

static rt_err look_at_all(
	struct recovery *recovery, struct sh_recovered *out, struct rt_errinfo *info)
{
	struct sh_self old;
	RT_TRY(sh_self_open(recovery->store, false, &old, info));
	recovery->self =
		(struct sh_self){.node = 1, .incarnation = old.incarnation, .founder = true};
	for (uint32_t i = 0; i < recovery->group_count; i++) {
		struct group *group = &recovery->groups[i];
		*group = (struct group){.store = recovery->store, .number = i};
		RT_TRY(recover_look(group, old.node, info));
		if (i < out->shard_count) {
			recovery->last[i] = group->last;
			out->records += group->last;
			if (!group->whole) {
				out->missing[out->missing_count++] = i;
			}
		}
	}
	return RT_OK;
}

static bool recover_find_upgrade(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	char *mismatch = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK ||
		!rt_bytes_is(record.pid, SH_CLUSTER_TYPE "|" SH_CLUSTER_TYPE)) {
		return true;
	}
	while (ps_record_next_event(&record.events, &event)) {
		if (rt_bytes_is(event.manifest, SH_UPGRADED_EVENT)) {
			Troupe__Cluster__ClusterUpgraded *upgraded =
				pr_validate_unpack(&troupe__cluster__cluster_upgraded__descriptor,
					NULL, event.payload);
			if (upgraded != NULL && upgraded->feature_level > AC_FEATURE_LEVEL) {
				sh_version_explain(
					upgraded->needed_version, rt_version(), mismatch);
			}
			troupe__cluster__cluster_upgraded__free_unpacked(upgraded, NULL);
		}
	}
	return true;
}

/* Checks that this build supports the data's feature level, since the new cluster gets the build's
 * level. The level is in the meta group's log or, without that log, in the cluster table. */
static rt_err recover_check_features(struct recovery *recovery, struct rt_errinfo *info)
{
	char mismatch[SH_MISMATCH_BYTES] = "";
	struct group *meta = &recovery->groups[recovery->group_count - 1];
	uint32_t level;
	RT_TRY(sh_self_feature_level(recovery->store, &level, info));
	if (meta->last > 0) {
		RT_TRY(sh_meta_log_read(recovery->store, recover_find_upgrade, mismatch, info));
	}
	return mismatch[0] == '\0' ? RT_OK : rt_errinfo_set(info, RT_E_VERSION, "%s", mismatch);
}

/* Lists the transactions of which some parts survive on this node and others are lost. There are
 * none if this node was every shard's only voter. */
static rt_err recover_find_torn(
	const struct recovery *recovery, struct sh_torn *out, struct rt_errinfo *info)
{
	bool may_lag = false;
	for (uint32_t i = 0; i + 1 < recovery->group_count; i++) {
		may_lag = may_lag || !recovery->groups[i].alone;
	}
	return may_lag ? sh_torn_find(recovery->store, recovery->last, out, info) : RT_OK;
}

/* ---- writing the new state ---- */

static void recover_put_meta(struct recovery *recovery, struct rt_bytes key, struct rt_bytes value)
{
	recovery->meta[recovery->meta_count++] = (struct ps_meta_row){key, value};
}

static void recover_put_row(struct recovery *recovery, const struct ps_log_row *row)
{
	recovery->rows[recovery->row_count++] = *row;
}

/* Empties the group's log. The meta group's new log gets only the entities that stored_state.h
 * lists as surviving a recovery, because the old cluster's nodes and shard placements no longer
 * apply. */
static void recover_begin_anew(struct recovery *recovery, struct group *group)
{
	recover_put_row(recovery,
		&(struct ps_log_row){.shard = group->number, .kind = PS_ROW_WIPE, .offset = 1});
	group->last = 0;
	for (uint32_t i = 0;
		group->number == recovery->group_count - 1 && i < recovery->kept.records.count;
		i++) {
		recover_put_row(recovery, &(struct ps_log_row){.shard = group->number,
						  .offset = ++group->last,
						  .record = recovery->kept.records.at[i]});
	}
}

/* Appends the repaired rows of saga runs to the log, after the membership entry up to which the
 * recovery compacts the Raft state. The first leader commits them. */
static void recover_put_runs(struct recovery *recovery, const struct group *group)
{
	const struct rt_byte_list *rows = &recovery->runs.rows[group->number];
	for (uint32_t i = 0; i < rows->count; i++) {
		const struct ps_record record = {.term = group->term,
			.kind = PS_KIND_COMMAND,
			.time_ms = rt_clock_wall_ms(),
			.pid = rt_bytes_str(AC_RUNS_PID),
			.first_seq = 1,
			.timers = rows->at[i]};
		const size_t size = ps_record_size(&record, NULL);
		uint8_t *bytes = RT_MUST(malloc(size));
		(void)ps_record_encode(bytes, &record, NULL);
		rt_byte_list_add(&recovery->appended, rt_bytes_of(bytes, size));
		recover_put_row(recovery, &(struct ps_log_row){.shard = group->number,
						  .offset = group->last + 2 + i,
						  .record = rt_bytes_of(bytes, size)});
	}
}

/* Appends a committed membership entry that makes this node the only member, and compacts the Raft
 * state up to that entry. An empty log stays empty, as if it were new. */
static rt_err recover_take_over(struct recovery *recovery, struct group *group, bool anew)
{
	struct sh_mark mark = {.base.members = {.node = {1}, .count = 1, .voters = 1}};
	if (anew) {
		recover_begin_anew(recovery, group);
	}
	if (group->last > 0) {
		const struct sh_control_record own = {.term = group->term,
			.time_ms = rt_clock_wall_ms(),
			.members = &mark.base.members};
		size_t size = sh_control_encode(&own, group->record);
		recover_put_row(recovery, &(struct ps_log_row){.shard = group->number,
						  .offset = group->last + 1,
						  .record = rt_bytes_of(group->record, size)});
		mark.floor = mark.mark = mark.base.index = group->last + 1;
		mark.floor_term = group->term;
	}
	if (!anew) {
		recover_put_runs(recovery, group);
	}
	sh_mark_hard_encode(group->term, 0, group->hard);
	recover_put_meta(recovery, sh_mark_hard_key(group->number, group->hard_key),
		rt_bytes_of(group->hard, sizeof(group->hard)));
	rt_err err = sh_mark_encode(&mark, &group->mark);
	recover_put_meta(recovery, sh_mark_key(group->number, group->mark_key), group->mark);
	return err;
}

/* Returns the meta group's log from which the tokens and the audit log are taken. A restore prefers
 * the log in the newest backup, so that tokens revoked since the restore point stay revoked. If
 * that log is absent, unreadable or of a newer version, returns the store's own log. */
static struct sh_meta_source recover_access_source(const struct recovery *recovery)
{
	char mismatch[SH_MISMATCH_BYTES] = "";
	struct rt_errinfo ignored = {0};
	const struct sh_meta_source later =
		recovery->restored != NULL ? recovery->restored->later : (struct sh_meta_source){0};
	const bool is_usable =
		later.read != NULL &&
		later.read(later.arg, recover_find_upgrade, mismatch, &ignored) == RT_OK &&
		mismatch[0] == '\0';
	if (later.read != NULL && !is_usable) {
		rt_log(RT_LOG_WARN, "recover",
			"the newest backup cannot be used for the tokens, so those that were "
			"revoked since are valid again");
	}
	return is_usable ? later : sh_meta_source_of(recovery->store);
}

static rt_err keep_positions(struct recovery *recovery, struct rt_errinfo *info)
{
	uint32_t shards = recovery->group_count - 1;
	struct sh_positions *positions = &recovery->positions;
	/* Count on only half the deduplication window: new commands that arrive before the process
	 * managers resend theirs may use up the other half. */
	*positions = (struct sh_positions){.last = recovery->last, .window = PS_DEDUPE_WINDOW / 2};
	for (uint32_t i = 0; recovery->restored == NULL && i < shards; i++) {
		positions->replicated = positions->replicated || !recovery->groups[i].alone;
	}
	RT_TRY(sh_positions_read(recovery->store, positions, info));
	recovery->runs.store = recovery->store;
	recovery->runs.positions = positions;
	RT_TRY(sh_runs_recover(&recovery->runs, info));
	for (uint32_t i = 0; recovery->restored != NULL && i < shards; i++) {
		const struct rt_byte_list *held = &recovery->restored->rows[i];
		for (uint32_t k = 0; k < held->count; k++) {
			rt_byte_list_add(&recovery->runs.rows[i], rt_bytes_dup(held->at[k]));
		}
		recovery->runs.record_count += held->count;
	}
	struct rt_byte_list *inlets = &recovery->runs.rows[AC_INLETS_SHARD];
	const uint32_t before = inlets->count;
	const bool pauses = recovery->restored != NULL && recovery->restored->precedes_erasure;
	if (pauses || positions->replicated) {
		RT_TRY(sh_inlets_recover(recovery->store, recovery->last,
			pauses ? SH_INLETS_PAUSE : SH_INLETS_REWIND, inlets, info));
	}
	recovery->paused_inlets = pauses ? inlets->count - before : 0;
	recovery->runs.record_count += inlets->count - before;
	RT_TRY(sh_settings_find(recovery->store, &recovery->settings, info));
	struct sh_meta_log *kept = &recovery->kept;
	kept->term = recovery->groups[shards].term;
	RT_TRY(sh_catalog_rows_records(recovery->store, kept, info));
	RT_TRY(sh_access_records(recover_access_source(recovery), SH_TRAIL_KEPT_BYTES, kept, info));
	RT_TRY(sh_tables_records(recovery->store, positions,
		recovery->restored != NULL ? recovery->restored->untold : NULL, kept, info));
	for (uint32_t i = 0; i < positions->count; i++) {
		sh_positions_record(positions, i, kept);
	}
	/* The batch has one row for each group, the meta group's records that survive the recovery,
	 * its new membership, and the records that correct the stored runs of sagas. */
	size_t rows = (size_t)recovery->group_count + kept->records.count + 1 +
		      recovery->runs.record_count;
	recovery->rows = RT_MUST(calloc(rows, sizeof(*recovery->rows)));
	return RT_OK;
}

static rt_err recover_write_all(struct recovery *recovery, struct rt_errinfo *info)
{
	uint8_t self[SH_SELF_BYTES];
	uint32_t cluster = recovery->group_count - 1;
	RT_TRY(keep_positions(recovery, info));
	for (uint32_t i = 0; i < recovery->group_count; i++) {
		struct group *group = &recovery->groups[i];
		if (recover_take_over(recovery, group, group->last == 0 || i == cluster) != RT_OK) {
			return rt_errinfo_set(info, RT_E_NOMEM, "recover");
		}
	}
	sh_self_encode(&recovery->self, self);
	recover_put_meta(recovery, rt_bytes_str("self"), rt_bytes_of(self, sizeof(self)));
	recover_put_meta(recovery, rt_bytes_str(SH_TABLE_KEY), rt_bytes_of("", 0));
	recover_put_meta(recovery, rt_bytes_str(SH_SETTINGS_KEY), recovery->settings);
	RT_TRY(ps_store_append(recovery->store, recovery->rows, recovery->row_count, recovery->meta,
		recovery->meta_count, info));
	return ps_store_sync(recovery->store, info);
}

static void recover_done(struct recovery *recovery)
{
	for (uint32_t i = 0; i < recovery->group_count; i++) {
		rt_bytes_free(recovery->groups[i].mark);
	}
	rt_byte_list_done(&recovery->kept.records);
	rt_byte_list_done(&recovery->appended);
	sh_runs_recovery_done(&recovery->runs);
	sh_positions_done(&recovery->positions);
	rt_bytes_free(recovery->settings);
	free(recovery->last);
	free(recovery->groups);
	free(recovery->rows);
	free(recovery->meta);
}

static rt_err recover_run(struct recovery recovery, bool accept_missing, struct sh_recovered *out,
	struct rt_errinfo *info)
{
	struct ps_store *store = recovery.store;
	recovery.group_count = ps_store_log_count(store);
	*out = (struct sh_recovered){.shard_count = ps_store_shard_count(store)};
	out->missing = RT_MUST(calloc(recovery.group_count, sizeof(*out->missing)));
	recovery.groups = RT_MUST(calloc(recovery.group_count, sizeof(*recovery.groups)));
	recovery.last = RT_MUST(calloc(recovery.group_count, sizeof(*recovery.last)));
	recovery.meta = RT_MUST(calloc(2u * recovery.group_count + 3, sizeof(*recovery.meta)));
	rt_err err = look_at_all(&recovery, out, info);
	err = err == RT_OK ? recover_check_features(&recovery, info) : err;
	if (err == RT_OK && out->missing_count > 0 && !accept_missing) {
		err = rt_errinfo_set(info, RT_E_NOTFOUND,
			"this node has no complete replica of %u of %u shards", out->missing_count,
			out->shard_count);
	}
	if (err == RT_OK && recovery.groups[out->shard_count].last == 0 && out->records > 0) {
		rt_log(RT_LOG_WARN, "recover",
			"this node's data lacks the cluster's own log: tokens are lost, and "
			"process managers that keep their position there restart at the first "
			"event");
	}
	err = err == RT_OK ? recover_find_torn(&recovery, &out->torn, info) : err;
	if (err == RT_OK) {
		sh_self_random(recovery.self.cluster);
		sh_self_random(recovery.self.key);
		err = recover_write_all(&recovery, info);
	}
	if (err == RT_OK) {
		memcpy(out->cluster, recovery.self.cluster, sizeof(out->cluster));
		out->paused_inlets = recovery.paused_inlets;
		out->runs = recovery.runs.counts;
	}
	recover_done(&recovery);
	return err;
}

rt_err sh_recover(struct ps_store *store, bool accept_missing, struct sh_recovered *out,
	struct rt_errinfo *info)
{
	return recover_run((struct recovery){.store = store}, accept_missing, out, info);
}

rt_err sh_recover_restored(struct ps_store *store, const struct sh_restored *restored,
	struct sh_recovered *out, struct rt_errinfo *info)
{
	return recover_run(
		(struct recovery){.store = store,
			.restored = restored,
			.runs = {.is_erased = restored->is_erased, .arg = restored->arg}},
		true, out, info);
}
