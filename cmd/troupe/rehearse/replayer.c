/* replayer.c - schedules the entities' reads of events and states, within limits on memory and on
 * the load on the cluster. */
#include <stddef.h>

#include "actors/catalog/schema.h"
#include "cmd/troupe/rehearse/replay_core.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define BUFFERED_MAX     (8u << 20)
#define LONG_MAX_AT_ONCE 4u

/* Limits on the calls in flight. States are requested in batches. While the cluster is busy with
 * commands, each batch is followed by a pause REST_FACTOR times as long as the batch took. */
#define READS_MIN        4u
#define READS_MAX        128u
#define READS_BYTES      (1u << 20) /* for all reads in flight; estimated from recent pages */
#define READS_BUSY_SHARE 4u
#define ASKS             64u
#define ASKS_BUSY        8u
#define REST_FACTOR      4u
#define REST_MAX_MS      1000u

static struct tr_replay *replay_list_take(struct tr_replay_list *list)
{
	struct tr_replay *replay = STAILQ_FIRST(list);
	if (replay != NULL) {
		STAILQ_REMOVE_HEAD(list, next);
	}
	return replay;
}

static bool replayer_holds_back(const struct tr_replayer *replayer)
{
	return replayer->rehearsal->source.busy &&
	       !replayer->rehearsal->options->backup.no_throttle;
}

static void replayer_call(
	struct tr_replay *replay, struct tr_request *request, enum troupe_kind kind, uint64_t seq)
{
	/* holds `seq` as protobuf field 1: ReadEvents.from_seq or ReadState.at_seq */
	uint8_t payload[TR_FIELD_HEAD];
	const struct pr_call call = {.kind = kind,
		.type = rt_bytes_str(replay->replayer->plan.name),
		.id = rt_bytes_str(replay->id),
		.payload =
			rt_bytes_of(payload, (size_t)(pr_number_put(payload, 1, seq) - payload))};
	tr_source_call(&replay->replayer->rehearsal->source, request, &call);
}

/* ---- pages ---- */
static void replayer_has_read(struct tr_request *request)
{
	struct tr_replay *replay = RT_CONTAINER(request, struct tr_replay, read);
	struct tr_replayer *replayer = replay->replayer;
	replayer->reads--;
	replayer->buffered += request->answer.size - replay->page_bytes;
	replay->page_bytes = request->answer.size;
	replayer->recent_bytes -= replayer->recent_bytes / 16;
	replayer->recent_bytes = replay->page_bytes > replayer->recent_bytes
					 ? replay->page_bytes
					 : replayer->recent_bytes;
	tr_replay_take_page(replay);
}

/* Starts the replay of the next entity. Returns NULL if no entity can start now. */
static struct tr_replay *replayer_start_next(struct tr_replayer *replayer)
{
	const char *id = NULL;
	struct tr_replay *replay = STAILQ_FIRST(&replayer->idle);
	if (replay == NULL || replayer->buffered >= BUFFERED_MAX) {
		return NULL;
	}
	do {
		id = tr_listing_next(&replayer->rehearsal->listing);
	} while (id != NULL && !tr_sample_takes(&replayer->plan.sample, id));
	if (id == NULL) {
		return NULL;
	}
	STAILQ_REMOVE_HEAD(&replayer->idle, next);
	memset(replay->id, 0, sizeof(*replay) - offsetof(struct tr_replay, id));
	snprintf(replay->id, sizeof(replay->id), "%s", id);
	replay->compares = replayer->plan.reference != TR_REFERENCE_NONE;
	replayer->active++;
	return replay;
}

static uint32_t replayer_reads_allowed(const struct tr_replayer *replayer)
{
	const size_t fitting = READS_BYTES / (replayer->recent_bytes + 1);
	const uint32_t reads = fitting < READS_MIN   ? READS_MIN
			       : fitting < READS_MAX ? (uint32_t)fitting
						     : READS_MAX;
	return replayer_holds_back(replayer) ? reads / READS_BUSY_SHARE : reads;
}

static void replayer_read(struct tr_replayer *replayer)
{
	struct tr_replay *replay;
	while (replayer->long_count < LONG_MAX_AT_ONCE &&
		(replay = replay_list_take(&replayer->waiting_long)) != NULL) {
		replay->is_long = true;
		replayer->long_count++;
		tr_replay_send_turn(replay);
	}
	while (replayer->reads < replayer_reads_allowed(replayer) &&
		((replay = replay_list_take(&replayer->to_read)) != NULL ||
			(replay = replayer_start_next(replayer)) != NULL)) {
		replayer->reads++;
		replayer_call(replay, &replay->read, TROUPE_EVENTS, replay->event.seq + 1);
	}
}

/* ---- the cluster's states ---- */
static void replayer_has_asked(struct tr_request *request)
{
	struct tr_replay *replay = RT_CONTAINER(request, struct tr_replay, state);
	struct tr_replayer *replayer = replay->replayer;
	if (--replayer->asks == 0 && replayer_holds_back(replayer)) {
		const uint64_t now_ns = rt_clock_now_ns();
		const uint64_t rest_ns = REST_FACTOR * (now_ns - replayer->asked_ns);
		replayer->ask_again_ns = now_ns + (rest_ns < REST_MAX_MS * RT_NS_PER_MS
								  ? rest_ns
								  : REST_MAX_MS * RT_NS_PER_MS);
	}
	tr_replay_take_state(replay);
}

/* Requests the next batch of states from the cluster, if one is due. Returns the longest time, in
 * milliseconds, that the caller may wait before it calls again. */
static uint32_t replayer_ask(struct tr_replayer *replayer)
{
	const uint64_t now_ns = rt_clock_now_ns();
	struct tr_replay *replay;
	if (replayer->asks > 0 || STAILQ_EMPTY(&replayer->to_ask)) {
		return UINT32_MAX;
	}
	if (now_ns < replayer->ask_again_ns) {
		return (uint32_t)((replayer->ask_again_ns - now_ns) / RT_NS_PER_MS) + 1;
	}
	replayer->asked_ns = now_ns;
	while (replayer->asks < (replayer_holds_back(replayer) ? ASKS_BUSY : ASKS) &&
		(replay = replay_list_take(&replayer->to_ask)) != NULL) {
		if (replayer->plan.reference == TR_REFERENCE_CLUSTER) {
			replayer->asks++;
			replayer_call(replay, &replay->state, TROUPE_STATE, replay->event.seq);
		} else {
			/* Do not ask for this state: the cluster has already failed to return
			 * another entity's. */
			replay->state.code = TROUPE_UNAVAILABLE;
			tr_replay_take_state(replay);
		}
	}
	return replayer->asks > 0 ? UINT32_MAX : 0;
}

/* ---- all entities ---- */
static void buffer_release(struct tr_buffer *buffer)
{
	free(buffer->data);
	*buffer = (struct tr_buffer){0};
}

static void replay_release_memory(struct tr_replay *replay)
{
	buffer_release(&replay->read.answer);
	buffer_release(&replay->state.answer);
	buffer_release(&replay->turns[TR_OLD].text);
	buffer_release(&replay->turns[TR_NEW].text);
	buffer_release(&replay->turn);
	free(replay->search);
	replay->search = NULL;
}

void tr_replayer_release(struct tr_replay *replay)
{
	struct tr_replayer *replayer = replay->replayer;
	replayer->active--;
	replayer->long_count -= replay->is_long ? 1 : 0;
	replayer->buffered -= replay->page_bytes;
	replay->page_bytes = 0;
	replay_release_memory(replay);
	STAILQ_INSERT_HEAD(&replayer->idle, replay, next);
}

void tr_replayer_run(struct tr_replayer *replayer, const struct tr_type_plan *plan)
{
	struct tr_rehearsal *rehearsal = replayer->rehearsal;
	const struct ac_type *old = plan->types[TR_OLD], *new = plan->types[TR_NEW];
	replayer->plan = *plan;
	replayer->recent_bytes = READS_BYTES;
	replayer->told_not_compared = false;
	for (uint32_t i = 0; old != NULL && i < ac_schema_count(old, AC_MESSAGE_EVENT); i++) {
		replayer->covered[i] = ac_schema_covers(new, old, AC_MESSAGE_EVENT, i);
	}
	tr_comparer_init(&replayer->comparer, ac_type_declaration(new),
		&rehearsal->options->rehearse.ignored);
	tr_listing_begin(&rehearsal->listing, &rehearsal->source, plan->name);
	for (uint32_t wait_ms = UINT32_MAX; tr_rehearsal_wait(rehearsal, wait_ms);) {
		wait_ms = replayer_ask(replayer);
		replayer_read(replayer);
		if (rehearsal->listing.ended && replayer->active == 0) {
			break;
		}
	}
	if (rehearsal->listing.ended && rehearsal->listing.request.code != TROUPE_OK) {
		tr_rehearsal_fail_request(rehearsal, &rehearsal->listing.request, "list entities");
	}
	tr_report_fields(&rehearsal->report, plan->name, &replayer->comparer);
	tr_comparer_done(&replayer->comparer);
}

struct tr_replayer *tr_replayer_new(struct tr_rehearsal *rehearsal)
{
	struct tr_replayer *replayer = RT_MUST(calloc(1, sizeof(*replayer)));
	replayer->rehearsal = rehearsal;
	rt_arena_init(&replayer->arena, 0, 0);
	STAILQ_INIT(&replayer->idle);
	STAILQ_INIT(&replayer->to_read);
	STAILQ_INIT(&replayer->to_ask);
	STAILQ_INIT(&replayer->waiting_long);
	for (uint32_t i = 0; i < TR_REPLAYS; i++) {
		struct tr_replay *replay = &replayer->replays[i];
		replay->replayer = replayer;
		replay->read.done = replayer_has_read;
		replay->state.done = replayer_has_asked;
		for (uint32_t side = 0; side < TR_SIDES; side++) {
			replay->turns[side].done = tr_replay_take_result;
			replay->turns[side].owner = replay;
		}
		STAILQ_INSERT_TAIL(&replayer->idle, replay, next);
	}
	return replayer;
}

void tr_replayer_free(struct tr_replayer *replayer)
{
	for (uint32_t i = 0; i < TR_REPLAYS; i++) {
		replay_release_memory(&replayer->replays[i]);
	}
	rt_arena_done(&replayer->arena);
	free(replayer);
}
