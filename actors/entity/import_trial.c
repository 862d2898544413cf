/* import_trial.c - collects the events of a trial, as the records that they would become. */
#include "actors/entity/import_trial.h"

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

#define EXPIRY_MS 60000u

void ac_import_trial_free(struct ac_import_trial *trial)
{
	if (trial != NULL) {
		rt_arena_done(&trial->arena);
		free(trial->records);
		free(trial);
	}
}

static void import_trial_expire(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_import_trial *trial = RT_CONTAINER(timer, struct ac_import_trial, expiry);
	rt_timer_stop(thread, timer);
	LIST_REMOVE(trial, in_shard);
	ac_import_trial_free(trial);
}

void ac_import_trials_drop(struct ac_shard *shard)
{
	for (struct ac_import_trial *trial = LIST_FIRST(&shard->trials), *next; trial != NULL;
		trial = next) {
		next = LIST_NEXT(trial, in_shard);
		import_trial_expire(shard->host->thread, &trial->expiry);
	}
}

/* Removes the trial with this key from the shard and returns it, or returns a new one. */
static struct ac_import_trial *import_trial_of(
	struct ac_shard *shard, uint64_t key, uint64_t first_seq)
{
	struct ac_import_trial *trial;
	LIST_FOREACH (trial, &shard->trials, in_shard) {
		if (trial->key == key) {
			LIST_REMOVE(trial, in_shard);
			rt_timer_stop(shard->host->thread, &trial->expiry);
			return trial;
		}
	}
	trial = RT_MUST(malloc(sizeof(*trial)));
	*trial = (struct ac_import_trial){.key = key, .first_seq = first_seq};
	rt_arena_init(&trial->arena, 2048, 0);
	rt_timer_init(&trial->expiry, import_trial_expire);
	return trial;
}

static bool import_trial_add(
	struct ac_import_trial *trial, struct rt_bytes pid, const struct pr_event *event)
{
	const bool is_carry = rt_bytes_is(event->by, AC_RETENTION_BY);
	const struct ps_event_out stored = {
		.manifest = event->manifest, .version = event->version, .payload = event->payload};
	const struct ps_record head = {.term = 1,
		.kind = PS_KIND_COMMAND,
		.time_ms = event->time_ms,
		.pid = pid,
		.first_seq = event->seq,
		.event_count = 1,
		.boundary = is_carry ? PS_BOUNDARY_BEGINS : PS_BOUNDARY_NONE};
	trial->bytes += pr_event_body_size(event);
	if (event->seq == 0 || event->seq >= PS_SEQ_MAX || event->version == 0 ||
		event->manifest.size == 0 || event->manifest.size > PR_NAME_MAX ||
		trial->bytes > AC_IMPORT_TRIAL_BYTES + PR_PAYLOAD_MAX) {
		return false;
	}
	const size_t size = ps_record_size(&head, &stored);
	uint8_t *record = RT_MUST(rt_arena_alloc(&trial->arena, size));
	ps_record_encode(record, &head, &stored);
	trial->is_whole |= trial->count == 0 && (event->seq == 1 || is_carry);
	RT_ARRAY_GROW(trial->records, trial->cap, trial->count + 1);
	trial->records[trial->count++] = rt_bytes_of(record, size);
	return true;
}

struct ac_import_trial *ac_import_trial_take(struct ac_shard *shard, struct ac_call *call)
{
	struct rt_bytes rest = call->in.payload;
	struct pr_page page;
	struct pr_event event;
	uint8_t pid[PS_PID_MAX];
	bool is_valid = pr_page_read(rest, &page), has_gap = false;
	struct ac_import_trial *trial = import_trial_of(shard,
		call->hash ^ rt_hash(rt_bytes_chars(page.position), page.position.size),
		page.next_seq);
	for (uint32_t i = 0; is_valid && !has_gap && i < page.events; i++) {
		const uint64_t next_seq = trial->first_seq + trial->count;
		/* An event before next_seq is that of a repeated call. */
		is_valid = pr_page_next(&rest, &event) == 1 &&
			   (event.seq != next_seq ||
				   import_trial_add(trial, ac_call_pid(call, pid), &event));
		has_gap = is_valid && event.seq > next_seq;
	}
	if (!is_valid) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field payload: is not a page of events to try out");
	} else if (has_gap) {
		ac_call_fail(call, TROUPE__CODE__CODE_CONFLICT,
			"the trial of its events was interrupted; run the import again, with a "
			"longer --timeout");
	} else if (page.more) {
		LIST_INSERT_HEAD(&shard->trials, trial, in_shard);
		rt_timer_start(shard->host->thread, &trial->expiry, EXPIRY_MS);
		return NULL;
	} else {
		return trial;
	}
	ac_import_trial_free(trial);
	return NULL;
}

const char *ac_import_forbids_replacing(const struct ps_record *record)
{
	if (record->event_count > 0 &&
		(!ac_copy_is_record(record) || record->command_id.size > 0)) {
		return "it has events that were not imported";
	}
	return record->patches > 0
		       ? "its events were erased or redacted, which the import would undo"
		       : NULL;
}
