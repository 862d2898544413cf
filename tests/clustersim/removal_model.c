/* removal_model.c - checks the log of removals against the truth: nothing goes without its entry, no entry
 * is lost, and no reader that asks passes over a removed event. */
#include <inttypes.h>

#include "actors/call/owners.h"
#include "actors/system/removal_log.h"
#include "persistence/index/timer_rows.h"
#include "persistence/pid_table.h"
#include "tests/clustersim/sweeps.h"

static struct ps_record removal_record(const struct cs_truth *truth, uint64_t offset)
{
	struct ps_record record;
	const rt_err err = ps_record_decode(
		rt_bytes_of(truth->records[offset - 1].bytes, truth->records[offset - 1].size),
		&record);
	RT_ASSERT(err == RT_OK);
	return record;
}

/* Returns false if the record at this offset sets no row of the log. */
static bool removal_row(const struct cs_truth *truth, uint64_t offset, struct ps_timer *out)
{
	struct ps_record record = removal_record(truth, offset);
	struct rt_bytes packed;
	return rt_bytes_is(record.pid, AC_REMOVAL_LOG_PID) &&
	       ps_timers_next(&record.timers, &packed, out);
}

static bool removal_has_entry(const struct cs_truth *truth, uint64_t offset, uint64_t entity)
{
	bool has = false;
	struct ps_timer row;
	for (uint64_t at = truth->count; !has && at > offset; at--) {
		Troupe__Removals__Entry *entry =
			removal_row(truth, at, &row) ? ac_removal_entry_of(&row) : NULL;
		for (size_t i = 0; entry != NULL && i < entry->n_deleted; i++) {
			has = has || (entry->offsets[i] == offset && entry->deleted[i] == entity);
		}
		for (size_t i = 0; entry != NULL && i < entry->n_patched; i++) {
			has = has || (entry->patched[i]->offset == offset &&
					     entry->patched[i]->entity == entity);
		}
		troupe__removals__entry__free_unpacked(entry, NULL);
	}
	return has;
}

void cs_removal_model_check_entry(struct cs *cs, uint32_t shard, uint64_t offset)
{
	const struct ps_record record = removal_record(&cs->truth[shard], offset);
	const bool needs = record.kind == PS_KIND_PATCH || record.boundary == PS_BOUNDARY_ENDS;
	CS_CHECK(cs, !needs || removal_has_entry(&cs->truth[shard], offset, ac_id_hash(record.pid)),
		"THE LOG OF REMOVALS LACKS %u:%" PRIu64, shard, offset);
}

void cs_removal_model_check_passed(struct cs *cs, uint32_t reader, uint32_t shard, uint64_t offset)
{
	const struct ps_record record = removal_record(&cs->truth[shard], offset);
	const struct cs_tally *tally = cs_tally_of(cs, record.pid);
	bool has_tombstone = false;
	for (size_t i = 1; record.kind != PS_KIND_PATCH && i < tally->count; i++) {
		has_tombstone = has_tombstone ||
				(tally->steps[i].deleted && tally->steps[i].offset > offset);
	}
	CS_CHECK(cs, has_tombstone && record.boundary != PS_BOUNDARY_ENDS,
		"reader %u MISSES %u:%" PRIu64 ", AND IS NOT TOLD", reader, shard, offset);
}

struct removal_search {
	const struct ps_timer *wanted;
	bool found;
};

static bool removal_visit(void *arg, const struct ps_timer_row *row)
{
	struct removal_search *search = arg;
	search->found = rt_bytes_equal(row->timer.name, search->wanted->name) &&
			rt_bytes_equal(row->timer.what, search->wanted->what);
	return false;
}

void cs_removal_model_check_replica(struct cs *cs, const struct cs_node *node, uint32_t shard)
{
	const struct cs_truth *truth = &cs->truth[shard];
	struct ps_pid_table names = {.entry_size = sizeof(struct rt_bytes)};
	struct ps_timer row;
	for (uint64_t at = ps_store_index_watermark(node->store, shard); at > 0; at--) {
		if (!removal_row(truth, at, &row)) {
			continue;
		}
		if (ps_pid_table_find(&names, row.name) != NULL) {
			CS_CHECK(cs, rt_bytes_is(row.name, "horizons"),
				"A LATER ENTRY REPLACES THE REMOVALS of %u:%" PRIu64, shard, at);
			continue;
		}
		(void)ps_pid_table_put(&names, row.name);
		struct removal_search search = {&row, false};
		const struct ps_timer_walk walk = {
			node->store, shard, removal_visit, &search, NULL};
		CS_CHECK(cs,
			ps_timers_named(&walk, rt_bytes_str(AC_REMOVAL_LOG_PID), row.name) ==
					RT_OK &&
				search.found,
			"n%u HAS LOST THE REMOVALS of %u:%" PRIu64, node->id, shard, at);
	}
	ps_pid_table_clear(&names);
}
