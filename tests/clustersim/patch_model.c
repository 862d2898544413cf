/* patch_model.c - replays the tallies of the truth with its patches, and checks what those change. */
#include "cmd/examples/account/account.pb-c.h"
#include "persistence/sweep/sweep_range.h"
#include "runtime/base/array.h"
#include "tests/clustersim/sweeps.h"

/* A record of the truth, with all patches so far. */
struct patched {
	struct rt_bytes changed;
	struct ps_record record;
	struct ps_event event;
	Account__MoneyDeposited *added; /* NULL for other events */
};

static struct patched patched_get(struct cs *cs, uint32_t shard, uint64_t offset)
{
	const struct cs_record *stored = &cs->truth[shard].records[offset - 1];
	const struct rt_bytes bytes = rt_bytes_of(stored->bytes, stored->size);
	struct patched out = {0};
	CS_CHECK(cs,
		ps_patches_apply(&cs->sweeps->patches[shard], offset, bytes, &out.changed, NULL) ==
				RT_OK &&
			ps_record_decode(out.changed.size > 0 ? out.changed : bytes, &out.record) ==
				RT_OK,
		"a patch does not fit %u:%" PRIu64, shard, offset);
	struct rt_bytes events = out.record.events;
	if (ps_record_next_event(&events, &out.event) && cs_tally_of(cs, out.record.pid) != NULL &&
		rt_bytes_is(out.event.manifest, "Added")) {
		out.added = CS_UNPACK(cs, account__money_deposited, out.event.payload);
	}
	return out;
}

static void patched_done(struct patched *patched)
{
	account__money_deposited__free_unpacked(patched->added, NULL);
	rt_bytes_free(patched->changed);
}

/* Returns the balance of the tally's present life. */
static int64_t patch_model_balance(struct cs *cs, const struct cs_tally *tally)
{
	int64_t balance = 0;
	size_t first = tally->count;
	while (!tally->steps[first - 1].deleted) {
		first--;
	}
	for (size_t i = first; i < tally->count; i++) {
		if (i > first && tally->steps[i].offset == tally->steps[i - 1].offset) {
			continue; /* the step of a patch */
		}
		struct patched one = patched_get(cs, tally->shard, tally->steps[i].offset);
		if (one.added != NULL) {
			CS_CHECK(cs, strcmp(one.added->ref, CS_TALLY_POISON) != 0,
				"A PATCH BREAKS THE HISTORY of %.*s", RT_BYTES_ARG(one.record.pid));
			balance += cs_tally_worth(one.added->amount, one.added->ref);
		} else if (rt_bytes_is(one.event.manifest, "Carried")) {
			Account__Standing *carried =
				CS_UNPACK(cs, account__standing, one.event.payload);
			balance = carried->balance;
			CS_FREE(carried);
		}
		patched_done(&one);
	}
	return balance;
}

void cs_patch_model_replay(struct cs *cs, struct cs_tally *tally)
{
	struct cs_tally_step step = tally->steps[tally->count - 1];
	if (!step.deleted) {
		step.balance = patch_model_balance(cs, tally);
		RT_ARRAY_GROW(tally->steps, tally->cap, tally->count + 1);
		tally->steps[tally->count++] = step;
	}
}

void cs_patch_model_take(struct cs *cs, uint32_t shard, const struct ps_record *record)
{
	const struct cs_record *stored = &cs->truth[shard].records[cs->truth[shard].count - 1];
	struct cs_tally *tally = cs_tally_of(cs, record->pid);
	Troupe__Patch *patch = ps_patch_unpack(record);
	CS_CHECK(cs, patch != NULL && tally != NULL && tally->is_named,
		"NOBODY ASKED FOR THE PATCH of %.*s", RT_BYTES_ARG(record->pid));
	struct patched *before = RT_MUST(calloc(patch->n_records + 1, sizeof(*before)));
	for (size_t i = 0; i < patch->n_records; i++) {
		before[i] = patched_get(cs, shard, patch->records[i]->offset);
	}
	(void)ps_patches_add(&cs->sweeps->patches[shard], rt_bytes_of(stored->bytes, stored->size));
	for (size_t i = 0; i < patch->n_records; i++) {
		const uint64_t offset = patch->records[i]->offset;
		struct patched after = patched_get(cs, shard, offset);
		CS_CHECK(cs,
			after.added != NULL && after.added->amount == before[i].added->amount &&
				after.added->balance == before[i].added->balance &&
				strcmp(after.added->ref, before[i].added->ref) != 0,
			"a patch changes more or less than the `ref` at %u:%" PRIu64, shard,
			offset);
		CS_CHECK(cs,
			!cs->sweeps->holds || cs->quiet || offset <= cs->readers[0].seen[shard],
			"A PROCESS MANAGER WILL GET THE CHANGED EVENT at %u:%" PRIu64, shard,
			offset);
		patched_done(&before[i]);
		patched_done(&after);
	}
	free(before);
	CS_FREE(patch);
	cs_patch_model_replay(cs, tally);
	const struct cs_tally_step step = tally->steps[tally->count - 1];
	CS_TRACE(cs, "%.*s is patched after its event %" PRIu64 ", and has %" PRId64,
		RT_BYTES_ARG(record->pid), step.seq, step.balance);
	cs->stats->patches++;
}

void cs_patch_model_check_removal(struct cs *cs, uint32_t shard, const struct ps_record *record)
{
	Troupe__Patch *patch = ps_patch_unpack(record);
	for (size_t i = 0; i < patch->n_records; i++) {
		CS_CHECK(cs,
			cs->truth[shard].records[patch->records[i]->offset - 1].effect >=
				PS_SWEEP_REDUCES,
			"A SWEEP REMOVES THE PATCH of %u:%" PRIu64, shard,
			patch->records[i]->offset);
	}
	CS_FREE(patch);
}

void cs_patch_model_check_record(
	struct cs *cs, uint32_t shard, uint64_t offset, const struct ps_record *stored)
{
	const struct cs_tally *tally = cs_tally_of(cs, stored->pid);
	if (stored->event_count == 0) {
		return;
	}
	struct patched model = patched_get(cs, shard, offset);
	CS_CHECK(cs, rt_bytes_equal(stored->events, model.record.events),
		"A REPLICA HAS OTHER EVENTS at %u:%" PRIu64, shard, offset);
	CS_CHECK(cs,
		model.added == NULL || !cs->sweeps->is_erased ||
			(tally - cs->sweeps->tallies) % 2 != 0 || model.added->ref[0] == '\0' ||
			(strncmp(model.added->ref, "erased-", 7) == 0 && stored->answer.size == 0),
		"THE ERASURE HAS MISSED %u:%" PRIu64, shard, offset);
	patched_done(&model);
}
