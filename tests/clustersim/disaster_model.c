/* disaster_model.c - takes the truth back to what a recovery or a restore has left, and checks that. */
#include "actors/call/sweep_calls.h"
#include "actors/system/consumer_table.h"
#include "persistence/sweep/sweep_range.h"
#include "tests/clustersim/disasters.h"

#define REMOVALS_PID AC_CONSUMER_TABLE_TYPE "|" AC_REMOVALS_ID

static struct rt_bytes truth_bytes(const struct cs_truth *truth, uint64_t offset)
{
	return rt_bytes_of(truth->records[offset - 1].bytes, truth->records[offset - 1].size);
}

static struct ps_record decoded(struct rt_bytes bytes)
{
	struct ps_record record;
	const rt_err err = ps_record_decode(bytes, &record);
	RT_ASSERT(err == RT_OK);
	return record;
}

/* Returns how many records the disk has in common with the truth. */
uint64_t cs_disaster_model_common(const struct cs *cs, uint32_t shard)
{
	const struct mem_disk *disk = cs->nodes[1].disk;
	uint64_t count = 0;
	while (count < cs->truth[shard].count && count < mem_disk_last(disk, shard) &&
		cs_check_is_true(
			&cs->truth[shard], count + 1, mem_disk_record(disk, shard, count + 1))) {
		count++;
	}
	return count;
}

/* ---- what happened after the restore point ---- */

/* Collects the patches, and checks that each deletion is named. A held timer does not ring. */
static void rewind_take_later(struct cs *cs, uint32_t shard, const struct cs_truth *old,
	const struct cs_restored *restored, struct ps_patches *patches)
{
	for (uint64_t at = 1; at <= restored->backed_up[shard]; at++) {
		const struct ps_record record = decoded(truth_bytes(old, at));
		struct cs_tally *tally = cs_tally_of(cs, record.pid);
		const bool is_later = tally != NULL && at > restored->ends[shard];
		char name[24];
		if (record.kind == PS_KIND_PATCH) {
			(void)ps_patches_add(patches, truth_bytes(old, at));
		}
		if (is_later && record.kind == PS_KIND_PATCH) {
			tally->has_timer = tally->is_armed = false;
		} else if (is_later && record.boundary == PS_BOUNDARY_ENDS && record.by.size == 0) {
			snprintf(name, sizeof(name), "\"" CS_TALLY "/%u\"",
				(unsigned)(tally - cs->sweeps->tallies));
			CS_CHECK(cs,
				tally->steps[tally->count - 1].deleted ||
					strstr(restored->report, name) != NULL,
				"THE DELETED %s IS BACK, and the restore says %s", name,
				restored->report);
		}
	}
}

/* The truth gets the later patches as if its records had been written so. */
static void rewind_erase_again(struct cs *cs, uint32_t shard, const struct cs_truth *old,
	const struct cs_restored *restored)
{
	struct cs_truth *truth = &cs->truth[shard];
	struct ps_patches patches = {0};
	rewind_take_later(cs, shard, old, restored, &patches);
	for (uint64_t at = 1; at <= restored->ends[shard]; at++) {
		struct cs_record *known = &truth->records[at - 1];
		const struct rt_bytes bytes = mem_disk_record(cs->nodes[1].disk, shard, at);
		struct rt_bytes changed = {0},
				pending = {0}; /* by the patches that were restored too */
		CS_CHECK(cs,
			ps_patches_apply(&patches, at, truth_bytes(truth, at), &changed, NULL) ==
					RT_OK &&
				ps_patches_apply(&cs->sweeps->patches[shard], at, bytes, &pending,
					NULL) == RT_OK,
			"a patch does not fit %u:%" PRIu64, shard, at);
		const struct ps_record stored = decoded(pending.size > 0 ? pending : bytes);
		if (changed.size > 0) {
			free(known->bytes);
			known->bytes = (uint8_t *)(uintptr_t)changed.data;
			known->size = (uint32_t)changed.size;
			cs->stats->erased_again++;
		}
		const struct ps_record wanted = decoded(truth_bytes(truth, at));
		CS_CHECK(cs,
			known->effect >= PS_SWEEP_REDUCES ||
				(stored.kind == wanted.kind &&
					rt_bytes_equal(stored.events, wanted.events)),
			"A RESTORE LOSES %u:%" PRIu64 ", OR BRINGS ITS ERASED VALUES BACK", shard,
			at);
		known->is_erased = stored.patches > 0 || stored.stripped != PS_STRIPPED_NOT;
		rt_bytes_free(pending);
	}
	ps_patches_done(&patches);
}

/* ---- the logs ---- */

static bool rewind_has_removals(const struct cs_truth *meta, uint64_t upto)
{
	bool has = false;
	for (uint64_t at = 1; !has && at <= upto; at++) {
		has = rt_bytes_is(decoded(truth_bytes(meta, at)).pid, REMOVALS_PID);
	}
	return has;
}

static void rewind_group(
	struct cs *cs, uint32_t group, uint64_t kept, const struct cs_restored *restored)
{
	struct cs_node *node = &cs->nodes[1];
	struct cs_truth old = cs->truth[group];
	const struct cs_stats counted = *cs->stats;
	cs->truth[group] = (struct cs_truth){0};
	for (uint64_t at = 1; at <= kept; at++) {
		cs_check_add_truth(node, group, truth_bytes(&old, at));
	}
	*cs->stats = counted;
	if (restored != NULL && group < cs->shape.shards) {
		rewind_erase_again(cs, group, &old, restored);
	}
	for (uint64_t at = kept + 1; at <= mem_disk_last(node->disk, group); at++) {
		cs_check_add_truth(node, group, mem_disk_record(node->disk, group, at));
	}
	CS_CHECK(cs,
		restored == NULL || group < cs->shape.shards ||
			!rewind_has_removals(&old, restored->meta_end) ||
			rewind_has_removals(&cs->truth[group], cs->truth[group].count),
		"A RESTORE FORGETS WHICH TYPES HAD REMOVALS");
	cs_check_truth_done(&old);
}

void cs_disaster_model_rewind(struct cs *cs, const struct cs_restored *restored)
{
	uint64_t kept[CS_GROUPS] = {0};
	const bool had_faults = cs->faults;
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		kept[shard] = restored != NULL ? restored->ends[shard]
					       : cs_disaster_model_common(cs, shard);
	}
	cs_reader_lose(cs, kept);
	cs_sweep_model_forget(cs);
	cs->faults = false;
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		rewind_group(cs, group, kept[group], restored);
	}
	for (uint32_t i = 0; restored != NULL && i < cs->sweeps->tally_count; i++) {
		cs_patch_model_replay(cs, &cs->sweeps->tallies[i]);
	}
	cs->faults = had_faults;
}
