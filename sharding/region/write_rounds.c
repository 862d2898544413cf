/* write_rounds.c - proposes the records that a region's groups wrote in one event loop iteration,
 * and submits them to the journal's writer as one batch, called a round. A struct sh_round_writes
 * lists, for each replica, the newest write that the round makes durable. */
#include <stdlib.h>

#include "persistence/journal/writer.h"
#include "runtime/base/array.h"
#include "sharding/region/region_core.h"

#define WRITES_KEPT 16u

struct sh_round_writes {
	struct sh_region *region;
	struct sh_round_writes *next;
	uint64_t submitted_ms;
	uint32_t count;
	struct {
		struct sh_group *group;
		uint64_t written;
	} part[];
};

/* ---- writes of this turn ---- */
static void rounds_open_writes(struct sh_region *region)
{
	struct sh_rounds *rounds = &region->rounds;
	struct sh_round_writes *writes = rounds->kept;
	if (writes != NULL) {
		rounds->kept = writes->next;
		rounds->kept_count--;
	} else {
		size_t most = sh_region_most_groups(region);
		writes = RT_MUST(malloc(sizeof(*writes) + most * sizeof(writes->part[0])));
	}
	writes->region = region;
	writes->count = 0;
	rounds->open = writes;
}

static void rounds_note(struct sh_group *group)
{
	struct sh_rounds *rounds = &group->region->rounds;
	if (group->in_round) {
		return;
	}
	if (rounds->open == NULL) {
		rounds_open_writes(group->region);
	}
	rounds->open->part[rounds->open->count++].group = group;
	group->in_round = true;
}

struct ps_round *sh_rounds_join(struct sh_group *group)
{
	struct ac_host *host = &group->region->host;
	if (host->round == NULL) {
		host->round = ps_round_acquire(host->writer, host->thread);
	}
	rounds_note(group);
	return host->round;
}

/* Closes the round's list of replicas that wrote, and notes in it the number of each replica's
 * newest write. Returns the list, or NULL if no replica wrote. */
static struct sh_round_writes *rounds_close_writes(struct sh_rounds *rounds)
{
	struct sh_round_writes *writes = rounds->open;
	for (uint32_t i = 0; writes != NULL && i < writes->count; i++) {
		struct sh_group *group = writes->part[i].group;
		writes->part[i].written = sh_replica_written(group->replica);
		group->in_round = false;
	}
	rounds->open = NULL;
	return writes;
}

static void rounds_keep(struct sh_rounds *rounds, struct sh_round_writes *writes)
{
	if (rounds->kept_count == WRITES_KEPT) {
		free(writes);
		return;
	}
	writes->next = rounds->kept;
	rounds->kept = writes;
	rounds->kept_count++;
}

static void rounds_durable(struct ps_round *round, rt_err err)
{
	struct sh_round_writes *writes = round->arg;
	struct sh_region *region = writes->region;
	ps_round_release(round);
	uint64_t now_ms = sh_region_now_ms(region);
	sh_disk_durable(region, writes, writes->submitted_ms);
	for (uint32_t i = 0; i < writes->count && err == RT_OK && !sh_region_is_dropped(region);
		i++) {
		struct sh_group *group = writes->part[i].group;
		err = sh_replica_durable(group->replica, now_ms, writes->part[i].written);
		err = err == RT_E_NOMEM ? RT_OK : err;
		sh_timeouts_changed(group);
	}
	rounds_keep(&region->rounds, writes);
	if (err != RT_OK || sh_region_is_dropped(region)) {
		sh_region_fail(region, err);
	}
}

/* ---- records of entities ---- */
static bool rounds_collect(struct sh_region *region, const struct ac_shard *shard)
{
	struct sh_rounds *rounds = &region->rounds;
	if (!RT_ARRAY_RESERVE(rounds->views, rounds->view_cap, shard->entry_count)) {
		return false;
	}
	const struct ps_round *round = region->host.round;
	uint32_t at = shard->first_entry;
	size_t size = 0;
	for (uint32_t i = 0; i < shard->entry_count; i++) {
		const struct ps_entry *entry = &round->entries[at];
		rounds->views[i] = rt_bytes_of(round->bytes + entry->pos, entry->size);
		size += entry->size;
		at = entry->next;
	}
	/* The coordinator's records do not count as load, because it writes all the time while a
	 * node joins. */
	if (!sh_region_is_meta(region, shard->index)) {
		rounds->records += shard->entry_count;
		rounds->bytes += size;
	}
	return true;
}

/* Removes a shard's records from the write batch after this node has lost the shard's leadership.
 * The callers of those commands have already been told of the failure. */
static void rounds_take_back(struct ps_round *round, const struct ac_shard *shard)
{
	uint32_t at = shard->first_entry;
	for (uint32_t i = 0; i < shard->entry_count; i++) {
		uint32_t next = round->entries[at].next;
		ps_round_drop(round, at);
		at = next;
	}
}

static rt_err rounds_propose(struct sh_region *region, struct ac_shard *shard)
{
	struct sh_group *group = sh_region_group(region, shard->index);
	struct ps_round *round = region->host.round;
	uint64_t first = 0;
	if (!rounds_collect(region, shard)) {
		return RT_E_NOMEM;
	}
	rounds_note(group);
	rt_err err = shard->leading ? sh_replica_propose(group->replica, region->rounds.views,
					      shard->entry_count, &first)
				    : RT_E_FENCED;
	if (err == RT_E_FENCED || err == RT_E_AGAIN) {
		rounds_take_back(round, shard);
		if (shard->leading) {
			sh_serve_refused(group, "the leadership of the shard is moving");
		}
		err = RT_OK;
	} else {
		RT_ASSERT(err != RT_OK || first == round->entries[shard->first_entry].offset);
	}
	shard->entry_count = 0;
	return err;
}

void sh_rounds_discard(struct sh_region *region)
{
	struct ac_host *host = &region->host;
	for (struct ac_shard *shard = host->touched; shard != NULL; shard = shard->touched_next) {
		shard->entry_count = 0;
	}
	host->touched = NULL;
	ps_round_release(host->round);
	host->round = NULL;
}

static rt_err rounds_propose_all(struct sh_region *region)
{
	struct sh_rounds *rounds = &region->rounds;
	struct ac_host *host = &region->host;
	for (struct ac_shard *shard = host->touched; shard != NULL; shard = shard->touched_next) {
		RT_TRY(rounds_propose(region, shard));
		sh_timeouts_changed(sh_region_group(region, shard->index));
	}
	if (rounds->records > 0) {
		sh_pace_credit(region->options.pace, sh_region_now_ns(region), rounds->records,
			rounds->bytes);
	}
	rounds->records = 0;
	rounds->bytes = 0;
	host->touched = NULL;
	return RT_OK;
}

static const struct sh_group *rounds_find_led(const struct sh_round_writes *writes)
{
	for (uint32_t i = 0; i < writes->count; i++) {
		const struct sh_raft *raft = sh_replica_raft(writes->part[i].group->replica);
		if (sh_raft_leads(raft) && raft->commit < raft->last && raft->stored < raft->last) {
			return writes->part[i].group;
		}
	}
	return NULL;
}

void sh_rounds_submit(struct sh_region *region)
{
	struct ac_host *host = &region->host;
	if (host->round == NULL || sh_region_is_dropped(region)) {
		return;
	}
	rt_err err = rounds_propose_all(region);
	if (err != RT_OK) {
		sh_region_fail(region, err);
		return;
	}
	struct sh_round_writes *writes = rounds_close_writes(&region->rounds);
	struct ps_round *round = host->round;
	host->round = NULL;
	if (writes == NULL) {
		ps_round_release(round);
		return;
	}
	writes->submitted_ms = sh_region_now_ms(region);
	sh_disk_submitted(
		region, writes, region->disk.race.round == NULL ? rounds_find_led(writes) : NULL);
	round->done = rounds_durable;
	round->arg = writes;
	ps_writer_submit(host->writer, round);
}

void sh_rounds_done(struct sh_rounds *rounds)
{
	free(rounds->open);
	free(rounds->views);
	while (rounds->kept != NULL) {
		struct sh_round_writes *writes = rounds->kept;
		rounds->kept = writes->next;
		free(writes);
	}
}
