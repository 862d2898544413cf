/* sweep_model.c - follows the tallies in the truth, and checks what sweeps remove against it. */
#include "cmd/examples/account/account.pb-c.h"
#include "persistence/sweep/sweep_range.h"
#include "persistence/timer.h"
#include "runtime/base/array.h"
#include "tests/clustersim/sweeps.h"

struct cs_tally *cs_tally_of(const struct cs *cs, struct rt_bytes pid)
{
	char id[12];
	if (cs->sweeps == NULL || !rt_bytes_has_prefix(pid, CS_TALLY "|")) {
		return NULL;
	}
	snprintf(id, sizeof(id), "%.*s", (int)(pid.size - sizeof(CS_TALLY)),
		(const char *)pid.data + sizeof(CS_TALLY));
	return &cs->sweeps->tallies[strtoul(id, NULL, 10)];
}

static struct ps_record model_decode(struct rt_bytes bytes)
{
	struct ps_record record;
	const rt_err err = ps_record_decode(bytes, &record);
	RT_ASSERT(err == RT_OK);
	return record;
}

static struct ps_record model_record(const struct cs_truth *truth, uint64_t offset)
{
	const struct cs_record *stored = &truth->records[offset - 1];
	return model_decode(rt_bytes_of(stored->bytes, stored->size));
}

/* ---- tallies ---- */

/* Returns the balance after the event, as the leader has computed it. */
static int64_t model_take_event(
	struct cs *cs, struct cs_tally *tally, const struct ps_event *event, int64_t *balance)
{
	int64_t computed = *balance;
	if (rt_bytes_is(event->manifest, "Added")) {
		Account__MoneyDeposited *added =
			CS_UNPACK(cs, account__money_deposited, event->payload);
		const bool rings = strcmp(added->ref, CS_TALLY_RINGS) == 0;
		CS_CHECK(cs, !rings || tally->has_timer, "THE TIMER OF A TALLY RINGS TWICE");
		const bool armed = strcmp(added->ref, CS_TALLY_ARMED) == 0;
		CS_CHECK(cs, !armed || tally->is_armed,
			"A TIMER OF A TALLY OUTLIVES IT, or rings twice");
		tally->is_armed = tally->is_armed && !armed;
		tally->has_timer =
			strcmp(added->ref, CS_TALLY_SETS) == 0 || (tally->has_timer && !rings);
		*balance += cs_tally_worth(added->amount, added->ref);
		computed = added->balance;
		CS_FREE(added);
	} else if (rt_bytes_is(event->manifest, "Carried")) {
		Account__Standing *carried = CS_UNPACK(cs, account__standing, event->payload);
		computed = carried->balance;
		CS_FREE(carried);
	}
	return computed;
}

static void model_take_tally(
	struct cs *cs, struct cs_tally *tally, uint64_t offset, const struct ps_record *record)
{
	const struct cs_tally_step *last = &tally->steps[tally->count - 1];
	struct cs_tally_step step = {last->deleted ? 1 : last->seq + 1, offset,
		last->deleted ? 0 : last->balance, record->boundary == PS_BOUNDARY_ENDS};
	struct rt_bytes events = record->events;
	struct ps_event event;
	(void)ps_record_next_event(&events, &event);
	CS_CHECK(cs, !last->deleted || tally->count == 1 || tally->freed,
		"%.*s IS DELETED, and has a new event at %" PRIu64, RT_BYTES_ARG(record->pid),
		offset);
	const int64_t computed = model_take_event(cs, tally, &event, &step.balance);
	CS_CHECK(cs, record->first_seq == step.seq && computed == step.balance,
		"%.*s HAS ANOTHER STATE at %" PRIu64 ": event %" PRIu64 " with %" PRId64
		", not %" PRIu64 " with %" PRId64,
		RT_BYTES_ARG(record->pid), offset, record->first_seq, computed, step.seq,
		step.balance);
	CS_CHECK(cs,
		record->by.size == 0 || !step.deleted ||
			record->time_ms + cs_wall_slack_ms(cs) >=
				tally->last_ms + cs->sweeps->idle_ms ||
			cs->wall.victim != 0,
		"%.*s is deleted at %" PRIu64 " although it is not idle", RT_BYTES_ARG(record->pid),
		offset);
	if (step.deleted || rt_bytes_is(event.manifest, "Carried") || step.balance == 0) {
		tally->cut = offset + step.deleted;
	}
	tally->last_ms = record->boundary == PS_BOUNDARY_BEGINS ? tally->last_ms : record->time_ms;
	tally->has_timer = tally->has_timer && !step.deleted;
	tally->is_armed = tally->is_armed && !step.deleted;
	tally->freed = false;
	cs->stats->deleted += step.deleted;
	RT_ARRAY_GROW(tally->steps, tally->cap, tally->count + 1);
	tally->steps[tally->count++] = step;
}

/* ---- sweeps ---- */

static void model_remove_events(struct cs *cs, uint32_t shard, uint64_t offset, uint64_t end_ms)
{
	struct cs_truth *truth = &cs->truth[shard];
	const struct ps_record record = model_record(truth, offset);
	struct cs_tally *tally = cs_tally_of(cs, record.pid);
	CS_CHECK(cs, tally != NULL && offset < tally->cut,
		"A SWEEP REMOVES AN EVENT of %.*s at %u:%" PRIu64, RT_BYTES_ARG(record.pid), shard,
		offset);
	if (record.boundary == PS_BOUNDARY_ENDS) {
		CS_CHECK(cs, end_ms >= record.time_ms + 34 * CS_DAY_MS || record.by.size > 0,
			"a sweep removes a young tombstone at %u:%" PRIu64, shard, offset);
		tally->freed = tally->freed || offset == tally->steps[tally->count - 1].offset;
		cs->stats->freed++;
	}
	cs->stats->expired++;
}

/* A sweep's own ranges say what it does, so this reads them with the product's code. */
static void model_take_range(struct cs *cs, struct cs_node *node, uint32_t shard, uint64_t range_at)
{
	struct cs_truth *truth = &cs->truth[shard];
	const uint64_t end_ms = model_record(truth, truth->count).time_ms;
	struct ps_sweep_record part = {.offset = range_at};
	const struct cs_record *stored = &truth->records[range_at - 1];
	CS_CHECK(cs, ps_sweep_record_unpack(rt_bytes_of(stored->bytes, stored->size), &part),
		"n%u writes a malformed sweep", node->id);
	for (uint64_t at = part.range.from;
		part.kind == PS_KIND_SWEEP_RANGE && at <= part.range.upto; at++) {
		const struct ps_record record = model_record(truth, at);
		const enum ps_sweep_effect effect = ps_sweep_range_effect(&part.range, at, &record);
		const struct cs_tally *tally = cs_tally_of(cs, record.pid);
		struct cs_record *known = &truth->records[at - 1];
		CS_CHECK(cs, effect >= known->effect, "a sweep brings back %u:%" PRIu64, shard, at);
		if (record.event_count > 0 && effect >= PS_SWEEP_REDUCES &&
			known->effect < PS_SWEEP_REDUCES) {
			model_remove_events(cs, shard, at, end_ms);
		}
		CS_CHECK(cs,
			effect < PS_SWEEP_REDUCES || record.event_count > 0 ||
				record.command_id.size == 0 ||
				rt_bytes_has_prefix(record.command_id, "timer:") ||
				(tally != NULL && at < tally->cut),
			"a sweep removes the command id at %u:%" PRIu64, shard, at);
		if (record.kind == PS_KIND_PATCH && effect != PS_SWEEP_KEEPS) {
			cs_patch_model_check_removal(cs, shard, &record);
		}
		CS_CHECK(cs,
			effect != PS_SWEEP_CLEARS || record.timers.size > 0 ||
				(tally != NULL && tally->is_named),
			"a sweep strips the record at %u:%" PRIu64, shard, at);
		if (effect >= PS_SWEEP_REDUCES && known->effect < PS_SWEEP_REDUCES) {
			cs_removal_model_check_entry(cs, shard, at);
		}
		cs->stats->removed += effect == PS_SWEEP_REMOVES && known->effect != effect;
		known->effect = (uint8_t)effect;
		known->range = range_at;
		known->end = truth->count;
	}
	ps_sweep_range_done(&part.range);
}

/* A replica that was away learns of a change only from the records that later sweeps have left. */
static void model_check_descriptions(struct cs *cs, uint32_t shard)
{
	const struct cs_truth *truth = &cs->truth[shard];
	for (const struct cs_record *known = truth->records; known < truth->records + truth->count;
		known++) {
		CS_CHECK(cs,
			known->effect == PS_SWEEP_KEEPS ||
				(truth->records[known->range - 1].effect == PS_SWEEP_KEEPS &&
					truth->records[known->end - 1].effect == PS_SWEEP_KEEPS),
			"NO SWEEP DESCRIBES %u:%" PRIu64 " any more", shard,
			(uint64_t)(known - truth->records) + 1);
	}
}

/* A node that stops in order abandons its sweeps while it still leads. */
static void model_stop_node(struct cs *cs, struct cs_event *event)
{
	struct cs_node *node = &cs->nodes[event->node];
	if (node->up && node->boot == event->boot && !cs->healed) {
		cs_node_leave(node);
	}
}

void cs_sweeps_record(struct cs_node *node, uint32_t shard, const struct ps_record *record)
{
	struct cs *cs = node->cs;
	struct cs_truth *truth = &cs->truth[shard];
	struct cs_tally *tally = cs_tally_of(cs, record->pid);
	if (tally != NULL && record->event_count > 0) {
		cs_manager_take(cs, record);
		model_take_tally(cs, tally, truth->count, record);
	}
	struct rt_bytes timers = record->timers, packed;
	struct ps_timer timer;
	if (tally != NULL && ps_timers_next(&timers, &packed, &timer) && timer.due_ms != 0 &&
		record->event_count == 0) {
		tally->is_armed = true;
	}
	if (record->kind == PS_KIND_PATCH) {
		cs_patch_model_take(cs, shard, record);
		if (cs->faults && cs->shape.every[CS_EV_LEAVE] != 0 && cs_chance(cs, 25)) {
			cs_at(cs, cs->now + cs_below(cs, CS_MS(30)),
				(struct cs_event){.run = model_stop_node,
					.node = node->id,
					.boot = node->boot});
		}
		cs_kill_by(cs, node, cs->shape.crash_install, CS_MS(200));
	}
	if (record->kind == PS_KIND_SWEEP_END) {
		const struct cs_record *stored = &truth->records[truth->count - 1];
		struct ps_sweep_record end = {.offset = truth->count};
		CS_CHECK(cs, ps_sweep_record_unpack(rt_bytes_of(stored->bytes, stored->size), &end),
			"n%u writes a malformed sweep", node->id);
		for (uint64_t at = end.first; at < truth->count; at++) {
			model_take_range(cs, node, shard, at);
		}
		model_check_descriptions(cs, shard);
		CS_TRACE(cs, "g%u has a sweep at %" PRIu64, shard, truth->count);
		truth->sweep = truth->count;
		cs->stats->sweeps++;
		cs_kill_by(cs, node, cs->shape.crash_install, CS_MS(200));
	}
}

bool cs_sweeps_allow(const struct cs_truth *truth, uint64_t offset, struct rt_bytes bytes)
{
	const struct cs_record *known = &truth->records[offset - 1];
	struct ps_record record;
	return ps_record_decode(bytes, &record) == RT_OK &&
	       (known->is_erased || ((known->effect != PS_SWEEP_KEEPS || record.patches > 0) &&
					    record.needs_sweep > offset)) &&
	       record.term == known->term &&
	       (record.kind != PS_KIND_REMOVED || known->effect == PS_SWEEP_REMOVES);
}

/* ---- in the end ---- */

static void model_check_read(struct cs *cs, const struct cs_tally_read *read)
{
	const struct cs_tally *tally = &cs->sweeps->tallies[read->tally];
	bool fits = !read->answered;
	for (const struct cs_tally_step *step = tally->steps + read->least;
		step < tally->steps + tally->count; step++) {
		fits = fits || (read->found ? !step->deleted && step->seq == read->seq &&
						       step->balance == read->balance
					    : step->deleted);
	}
	CS_CHECK(cs, fits, "A READ of tally %u shows event %" PRIu64 " with %" PRId64 ", found %d",
		read->tally, read->seq, read->balance, read->found);
}

/* Returns true if the record is from a deleted tally's history, which the last sweep had to remove. */
static bool model_is_due(
	const struct cs *cs, uint32_t shard, uint64_t offset, const struct ps_record *record)
{
	const struct cs_tally *tally = cs_tally_of(cs, record->pid);
	for (size_t i = 1; tally != NULL && !cs->sweeps->holds && i < tally->count; i++) {
		const struct cs_tally_step *step = &tally->steps[i];
		if (step->deleted && offset < step->offset &&
			step->offset <= cs->sweeps->final_upto[shard] && record->event_count > 0) {
			return record->boundary != PS_BOUNDARY_ENDS;
		}
	}
	return false;
}

static void model_check_replica(
	struct cs *cs, const struct cs_node *node, const struct cs_node *leader, uint32_t shard)
{
	const struct cs_truth *truth = &cs->truth[shard];
	for (uint64_t at = 1; at <= truth->count; at++) {
		const struct rt_bytes bytes = mem_disk_record(node->disk, shard, at);
		const struct ps_record record = model_decode(bytes);
		CS_CHECK(cs,
			ps_sweep_hash(bytes) ==
				ps_sweep_hash(mem_disk_record(leader->disk, shard, at)),
			"n%u and n%u DIFFER at %u:%" PRIu64, node->id, leader->id, shard, at);
		CS_CHECK(cs,
			(truth->records[at - 1].effect == PS_SWEEP_REMOVES) ==
					(record.kind == PS_KIND_REMOVED) &&
				!model_is_due(cs, shard, at, &record),
			"n%u KEEPS %u:%" PRIu64, node->id, shard, at);
		cs_patch_model_check_record(cs, shard, at, &record);
	}
	cs_removal_model_check_replica(cs, node, shard);
	CS_CHECK(cs,
		mem_disk_timer_sum(node->disk, shard) == mem_disk_timer_sum(leader->disk, shard),
		"n%u and n%u have other timers in shard %u", node->id, leader->id, shard);
	for (uint32_t i = 0; i < cs->sweeps->tally_count; i++) {
		const struct cs_tally *tally = &cs->sweeps->tallies[i];
		const struct cs_tally_step *last = &tally->steps[tally->count - 1];
		char pid[24];
		struct ps_snapshot snapshot;
		snprintf(pid, sizeof(pid), CS_TALLY "|%u", i);
		CS_CHECK(cs,
			tally->shard != shard || !last->deleted || cs->sweeps->holds ||
				last->offset > cs->sweeps->final_upto[shard] ||
				ps_store_snapshot_get(node->store, shard, rt_bytes_str(pid),
					UINT64_MAX, &snapshot, NULL) != RT_OK,
			"n%u KEEPS A SNAPSHOT of the deleted %s", node->id, pid);
	}
}

static void model_check_reads(struct cs *cs)
{
	while (cs->sweeps->reads_checked < cs->sweeps->read_count) {
		model_check_read(cs, &cs->sweeps->reads[cs->sweeps->reads_checked++]);
	}
}

void cs_sweep_model_forget(struct cs *cs)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	model_check_reads(cs);
	for (struct cs_tally *tally = sweeps->tallies;
		tally < sweeps->tallies + sweeps->tally_count; tally++) {
		*tally = (struct cs_tally){.shard = tally->shard,
			.steps = tally->steps,
			.count = 1,
			.cap = tally->cap,
			.is_named = tally->is_named};
	}
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		ps_patches_done(&sweeps->patches[shard]);
		sweeps->patches[shard] = (struct ps_patches){0};
	}
}

void cs_sweep_model_check(struct cs *cs)
{
	model_check_reads(cs);
	for (uint32_t shard = 0; shard < cs->shape.shards; shard++) {
		const struct cs_node *leader = cs_check_leader(cs, shard);
		const struct sh_raft_set *set =
			sh_raft_members(sh_replica_raft(cs_node_replica(leader, shard)));
		for (uint32_t i = 0; i < set->members.count; i++) {
			model_check_replica(cs, &cs->nodes[set->members.node[i]], leader, shard);
		}
	}
}

void cs_sweeps_skipped(struct cs *cs, uint32_t reader, uint32_t shard, uint64_t offset)
{
	const struct ps_record record = model_record(&cs->truth[shard], offset);
	CS_CHECK(cs, reader != 0 || !cs->sweeps->holds,
		"A PROCESS MANAGER LOSES THE EVENT at %u:%" PRIu64, shard, offset);
	cs_tally_of(cs, record.pid)->skipped[reader] |= record.kind != PS_KIND_PATCH;
}

/* A reader that changes nodes may go from a replica that has swept to one that has not. */
void cs_sweeps_shown(struct cs *cs, uint32_t reader, uint32_t shard, uint64_t offset)
{
	const struct ps_record record = model_record(&cs->truth[shard], offset);
	struct cs_tally *tally = cs_tally_of(cs, record.pid);
	if (tally != NULL && record.kind != PS_KIND_PATCH) {
		CS_CHECK(cs,
			!tally->skipped[reader] || record.boundary != PS_BOUNDARY_NONE ||
				record.first_seq == 1 || cs->nodes[2].exists,
			"reader %u SEES A HOLE before %u:%" PRIu64, reader, shard, offset);
		tally->skipped[reader] = false;
		if (reader == 0 && cs->sweeps->holds) {
			cs_manager_handle(cs, shard, offset);
		}
	}
}
