/* disasters.c - the operator who takes backups, loses the cluster, and recovers or restores it. */
#include "tests/clustersim/disasters.h"

#include <unistd.h>

#include "cmd/troupe/backup/restore_store.h"
#include "proto/buffer_fields.h"
#include "runtime/base/file.h"

#define BACKUPS_MAX 16u

struct cs_disasters {
	char dir[64];
	uint64_t times_ms[BACKUPS_MAX];
	uint32_t count;
	uint64_t ends[CS_GROUPS]; /* of the newest backup */
	bool is_over;
};

#define MUST_WORK(cs, call, info) CS_CHECK((cs), (call) == RT_OK, "%s: %s", #call, (info)->text)

/* ---- backups ---- */

static bool backup_can_read(const struct cs *cs)
{
	bool can = true;
	for (uint32_t group = 0; can && group < cs_groups(cs); group++) {
		const struct cs_node *leader = cs_check_leader(cs, group);
		can = leader != NULL && leader->seen[group].commit == cs->truth[group].count &&
		      mem_disk_last(leader->disk, group) >= cs->truth[group].count;
	}
	return can;
}

/* All logs are read at one moment, each as its leader stores it. */
static void backup_take(struct cs *cs)
{
	struct cs_disasters *disasters = cs->disasters;
	const struct ps_backup_plan plan = {
		.full = disasters->count == 0 || cs_chance(cs, 40), .oldest_kept = 1};
	struct ps_backup_end ends[CS_GROUPS];
	struct rt_errinfo info = {0};
	struct ps_backup *backup;
	MUST_WORK(cs, ps_backup_lock(disasters->dir, false, &backup, &info), &info);
	MUST_WORK(cs, ps_backup_begin(backup, cs->cluster, cs_groups(cs), &plan, &info), &info);
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		const struct mem_disk *disk = cs_check_leader(cs, group)->disk;
		const uint64_t end = cs->truth[group].count;
		struct pr_buffer page = {0};
		for (uint64_t at = plan.full ? 1 : disasters->ends[group] + 1; at <= end; at++) {
			pr_buffer_bytes(&page, 1, mem_disk_record(disk, group, at));
		}
		MUST_WORK(cs,
			ps_backup_add(backup, group, rt_bytes_of(page.data, page.size), &info),
			&info);
		pr_buffer_clear(&page);
		ends[group] = (struct ps_backup_end){end, end, end, 0};
		disasters->ends[group] = end;
	}
	disasters->times_ms[disasters->count++] = cs_true_ms(cs);
	MUST_WORK(cs, ps_backup_finish(backup, cs_true_ms(cs), ends, &info), &info);
	ps_backup_close(backup);
	CS_TRACE(cs, "backup %u is taken%s", disasters->count, plan.full ? " in full" : "");
}

static void backup_act(struct cs *cs, struct cs_event *event)
{
	(void)event;
	if (cs->disasters->is_over || cs->disasters->count == BACKUPS_MAX) {
		return;
	}
	const bool can = backup_can_read(cs);
	if (can) {
		backup_take(cs);
	}
	cs_at(cs, cs->now + 1 + cs_below(cs, can ? CS_S(2) : CS_MS(100)),
		(struct cs_event){.run = backup_act});
}

/* ---- the new first node ---- */

/* Returns false if the restore refuses the moment, for a reason that its manual has. */
static bool disaster_restore_at(struct cs *cs, uint32_t number, const char *at)
{
	const struct tr_options options = {.backup.number = number};
	struct cs_restored restored = {.backed_up = cs->disasters->ends};
	struct rt_errinfo info = {0};
	struct pr_buffer report = {0};
	struct ps_backup *backup;
	struct tr_point point;
	struct tr_erasures erasures;
	struct tr_restoring restoring;
	CS_TRACE(cs, "backup %u is RESTORED at %s", number, at != NULL ? at : "its end");
	mem_disk_erase(cs->nodes[1].disk);
	MUST_WORK(cs, ps_backup_open(cs->disasters->dir, number, &backup, &info), &info);
	rt_err err = tr_point_read(backup, at, &point, &info);
	if (err == RT_OK) {
		tr_erasures_read(&erasures, &options, backup, &point);
		tr_restoring_init(&restoring, &options,
			(struct tr_cut){.backup = backup, .point = &point}, &erasures);
		err = tr_restoring_fill(&restoring, cs->nodes[1].name, &info);
		if (err == RT_OK) {
			memcpy(restored.ends, restoring.cut.ends,
				cs->shape.shards * sizeof(uint64_t));
			tr_erasures_report(&erasures, restored.ends, true, &report);
			pr_buffer_add(&report, "", 1);
			restored.report = report.data;
			restored.meta_end = ps_backup_last(backup)->ends[cs->shape.shards].offset;
			cs->stats->held += restoring.held.count;
			cs_disaster_model_rewind(cs, &restored);
		}
		tr_restoring_done(&restoring);
		tr_erasures_done(&erasures);
	}
	CS_CHECK(cs,
		err == RT_OK ||
			(at != NULL && (strstr(info.text, "a later sweep") != NULL ||
					       strstr(info.text, "before the first") != NULL)),
		"A RESTORE FAILS: %s", info.text);
	pr_buffer_clear(&report);
	tr_point_done(&point);
	ps_backup_close(backup);
	return err == RT_OK;
}

static void disaster_restore(struct cs *cs)
{
	const uint32_t number = 1 + cs_below(cs, cs->disasters->count);
	char at[24];
	snprintf(at, sizeof(at), "%" PRIu64,
		cs->disasters->times_ms[cs_below(cs, number)] - cs_below(cs, 1000));
	if (cs_chance(cs, 25) || !disaster_restore_at(cs, number, at)) {
		(void)disaster_restore_at(cs, number, NULL);
	}
	cs->stats->restores++;
}

static void disaster_recover(struct cs *cs, struct cs_node *survivor)
{
	const struct sh_self self = {.node = survivor->id};
	uint8_t row[SH_SELF_BYTES];
	struct rt_errinfo info = {0};
	struct sh_recovered recovered;
	struct ps_store *store;
	CS_TRACE(cs, "n%u is RECOVERED", survivor->id);
	mem_disk_swap(survivor->disk, cs->nodes[1].disk);
	MUST_WORK(cs,
		ps_store_open(
			&(struct ps_store_options){.dir = cs->nodes[1].name, .leave_tail = true},
			&store, &info),
		&info);
	sh_self_encode(&self, row);
	const struct ps_meta_row meta = {rt_bytes_str("self"), rt_bytes_of(row, sizeof(row))};
	MUST_WORK(cs, ps_store_append(store, NULL, 0, &meta, 1, &info), &info);
	uint64_t records = 0, committed[CS_GROUPS] = {0};
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		committed[shard] = cs_disaster_model_common(cs, shard);
	}
	MUST_WORK(cs, sh_recover(store, true, &recovered, &info), &info);
	/* A replica that was removed may not have erased its log yet. The operator is told. */
	for (uint32_t i = 0; i < recovered.missing_count; i++) {
		committed[recovered.missing[i]] = 0;
	}
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		records += ps_store_last_offset(store, shard);
		CS_CHECK(cs, cs_disaster_model_common(cs, shard) >= committed[shard],
			"A RECOVERY LOSES RECORDS of shard %u that its node had", shard);
	}
	CS_CHECK(cs, records >= recovered.records, "A RECOVERY LOSES RECORDS that it has counted");
	ps_store_close(store);
	free(recovered.missing);
	pr_buffer_clear(&recovered.torn.listed);
	cs_disaster_model_rewind(cs, NULL);
	cs->stats->recoveries++;
}

/* Returns false for a node that was catching up, and has swept records but not yet their sweep. The
 * model cannot say what is left of its entities. */
static bool disaster_may_survive(const struct cs *cs, const struct cs_node *node)
{
	bool may = node->exists && mem_disk_exists(node->disk);
	for (uint32_t shard = 0; may && shard < cs->shape.shards; shard++) {
		const uint64_t last = mem_disk_last(node->disk, shard);
		struct ps_record record;
		for (uint64_t at = 1; may && at <= last; at++) {
			may = ps_record_decode(mem_disk_record(node->disk, shard, at), &record) ==
				      RT_OK &&
			      record.needs_sweep <= last;
		}
	}
	return may;
}

static void disaster_strike(struct cs *cs, struct cs_event *event)
{
	(void)event;
	struct cs_node *survivor = &cs->nodes[1 + cs_below(cs, cs->shape.nodes)];
	cs_outage(cs, 0);
	cs->disasters->is_over = true;
	cs_clock_node = &cs->nodes[1];
	if (cs->disasters->count > 0 && cs_chance(cs, 60)) {
		disaster_restore(cs);
	} else if (disaster_may_survive(cs, survivor)) {
		disaster_recover(cs, survivor);
	} else {
		cs_clock_node = NULL;
		return;
	}
	for (uint32_t id = 1; id <= CS_NODES; id++) {
		struct cs_node *node = &cs->nodes[id];
		if (id > 1) {
			cs_node_free(node);
		}
		node->boot++; /* It does not start again. */
		node->exists = id == 1;
		node->gone = node->drained = node->left = false;
		node->joined_with = 0;
	}
	cs->cluster[0] = 'f';
	cs->shape.calm = cs->losing = false;
	cs->admin = (struct cs_admin){.wanted = cs->shape.nodes - 1, .is_new = true};
	cs->clients[0].op = 0;
	cs_client_start(cs);
	cs_node_start(&cs->nodes[1]);
}

/* ---- the world ---- */

void cs_disasters_start(struct cs *cs)
{
	struct cs_shape *shape = &cs->shape;
	cs->disasters = RT_MUST(calloc(1, sizeof(*cs->disasters)));
	snprintf(cs->disasters->dir, sizeof(cs->disasters->dir), "%s/troupe-sim-%d",
		access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp", (int)getpid());
	(void)rt_tree_remove(cs->disasters->dir);
	shape->clients = shape->alarms = 0;
	shape->nodes = shape->nodes > 3 ? 3 : shape->nodes;
	shape->shards = 1 + cs_below(cs, 2);
	shape->every[CS_EV_JOIN] = shape->every[CS_EV_DRAIN] = shape->every[CS_EV_LOSE] = 0;
	cs_at(cs, CS_MS(500) + cs_below(cs, CS_S(1)), (struct cs_event){.run = backup_act});
	cs_at(cs, CS_S(3) + cs_below(cs, CS_MS(3900)), (struct cs_event){.run = disaster_strike});
}

void cs_disasters_end(struct cs *cs)
{
	(void)rt_tree_remove(cs->disasters->dir);
	free(cs->disasters);
}
