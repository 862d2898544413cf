/* stream.c - serves reads of one entity from the store: its events (KIND_EVENTS, with long
 * polling), its state (KIND_STATE) and, on a node that does not lead the shard, queries
 * (KIND_QUERY). */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "actors/entity/entity.h"
#include "actors/entity/hold.h"
#include "actors/entity/import_hold.h"
#include "actors/entity/page.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "actors/module/crash_blame.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/instant.h"

#define WAIT_MAX_MS 60000u
#define FUTURE_MS   60000u /* tolerated clock skew for a read as of a time */

/* One read of an entity that is in progress. It is in the shard's list of waiters. */
struct ac_waiter {
	struct ac_read read; /* must be first, for casts */
	struct ac_shard *shard;
	const struct ac_type *type;
	struct ac_call *call;
	struct ac_page page;
	uint64_t from_seq, upto_seq;
	uint32_t wait_ms;
	uint64_t started_ms;
	uint64_t term; /* the shard's term when the read began */
	uint32_t resets;
	bool backwards;     /* KIND_EVENTS: return the last events up to upto_seq, newest first */
	bool stale;         /* served by a replica that is not the shard's leader */
	bool waiting, wake; /* `wake`: an event was committed during the read */
	struct rt_timer timer;
	LIST_ENTRY(ac_waiter) place;
	/* These fields are for KIND_STATE and KIND_QUERY. */
	void *state;
	struct ac_proxy *proxy;        /* replaces `state` for an aggregate that runs in workers */
	struct ac_import_trial *trial; /* the events to try out, or NULL */
	bool checks_imported;          /* the call asks whether an import may replace the entity */
	uint64_t seq;
	uint64_t at_time_ms; /* the time of a past state to read; 0 once upto_seq is known */
	/* time of the first event that the search for at_time_ms saw; for its error message */
	uint64_t first_ms;
	/* the search for the last event before at_time_ms has read at least one record */
	bool looking;
};

static void stream_start(struct ac_waiter *waiter);

static void clear_state(struct ac_waiter *waiter)
{
	uint8_t pid[PS_PID_MAX];
	if (waiter->state != NULL) {
		ac_state_done(ac_type_aggregate(waiter->type), ac_call_pid(waiter->call, pid),
			waiter->state);
	}
	free(waiter->state);
	waiter->state = NULL;
}

static void make_state(struct ac_waiter *waiter)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(waiter->type);
	if (ac_type_declaration(waiter->type) != NULL) {
		return;
	}
	clear_state(waiter);
	waiter->seq = 0;
	waiter->state = RT_MUST(calloc(1, aggregate->state_size));
	char id[PR_ID_MAX + 1] = {0};
	uint8_t pid[PS_PID_MAX];
	rt_bytes_put(id, waiter->call->in.id);
	ac_state_init(aggregate, ac_call_pid(waiter->call, pid), id, waiter->state);
}

/* Frees the waiter and returns its call, which the caller must complete. */
static struct ac_call *stream_end(struct ac_waiter *waiter)
{
	struct ac_call *call = waiter->call;
	LIST_REMOVE(waiter, place);
	rt_timer_stop(waiter->shard->host->thread, &waiter->timer);
	ac_read_done(&waiter->read);
	ac_page_done(&waiter->page);
	clear_state(waiter);
	ac_proxy_free(waiter->proxy);
	ac_import_trial_free(waiter->trial);
	free(waiter);
	return call;
}

static void stream_fail(struct ac_waiter *waiter, uint32_t code, const char *text)
{
	struct ac_host *host = waiter->shard->host;
	ac_call_fail(waiter->call, code, "%s", text);
	ac_answer(host, stream_end(waiter));
}

/* Sends the response: at once for a stale read, otherwise after leadership is confirmed. */
static void stream_finish(struct ac_waiter *waiter)
{
	struct ac_shard *shard = waiter->shard;
	if (waiter->stale) {
		ac_answer(shard->host, stream_end(waiter));
	} else {
		ac_shard_answer(shard, stream_end(waiter));
	}
}

static void finish_events(struct ac_waiter *waiter)
{
	waiter->call->out.code = TROUPE__CODE__CODE_OK;
	ac_page_answer(&waiter->page, waiter->call);
	stream_finish(waiter);
}

/* Returns true, and hands the call back to be routed again, if this node stopped leading the shard
 * during the read. Another leader may have served newer data since, even if this node leads again.
 * A read that allows stale data is handed back only if the log was replaced, because the offset
 * that it had to see may be gone. */
static bool is_overtaken(struct ac_waiter *waiter)
{
	struct ac_shard *shard = waiter->shard;
	bool same = waiter->resets == shard->resets;
	if (waiter->stale ? same : shard->leading && shard->term == waiter->term) {
		return false;
	}
	ac_hand_back(shard->host, stream_end(waiter));
	return true;
}

/* A backward page is read forwards, and then reversed. If the page fills up before it has the
 * newest events, the read restarts with a lower limit. */
static void finish_backwards(struct ac_waiter *waiter, bool is_full)
{
	struct ac_page *page = &waiter->page;
	const uint64_t upto_seq = waiter->read.load.upto_seq;
	if (is_full && page->next_seq <= upto_seq && page->limit > 1) {
		const uint32_t half = page->limit / 2;
		const uint32_t limit = page->count > 0 && page->count < half ? page->count : half;
		ac_page_done(page);
		ac_page_init(page, waiter->call->in.json, limit);
		stream_start(waiter);
		return;
	}
	ac_page_reverse(page, upto_seq);
	finish_events(waiter);
}

static void events_read(struct ac_waiter *waiter)
{
	struct ac_read *read = &waiter->read;
	struct ac_host *host = waiter->shard->host;
	size_t cursor = 0;
	uint64_t offset;
	struct rt_bytes record;
	bool has_space = true;
	if (waiter->backwards && waiter->page.count == 0) {
		waiter->page.next_seq = read->load.from_seq;
	}
	while (has_space && ac_read_next(read, &cursor, &offset, &record)) {
		struct ps_record head;
		if (ps_record_decode(record, &head) != RT_OK) {
			continue; /* The reader thread has validated the record. */
		}
		struct ac_page_row row = {
			.shard = waiter->shard->index, .offset = offset, .record = &head};
		has_space = ac_page_add(&waiter->page, &host->codec, &row,
				    &waiter->page.next_seq) == RT_OK;
	}
	if (has_space && read->load.more) {
		ac_read_from(read, waiter->shard->host, read->load.next_seq);
		return;
	}
	if (waiter->backwards) {
		finish_backwards(waiter, !has_space);
		return;
	}
	waiter->page.more = !has_space;
	uint64_t waited = rt_clock_now_ms() - waiter->started_ms;
	if (waiter->page.count > 0 || waited >= waiter->wait_ms || waiter->stale) {
		finish_events(waiter);
	} else if (waiter->wake) {
		stream_start(waiter);
	} else {
		waiter->waiting = true;
		rt_timer_start(host->thread, &waiter->timer, waiter->wait_ms - waited);
	}
}

static void stream_time_is_up(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	struct ac_waiter *waiter = RT_CONTAINER(timer, struct ac_waiter, timer);
	finish_events(waiter);
}

bool ac_stream_is_reading(const struct ac_shard *shard, struct rt_bytes pid)
{
	const struct ac_waiter *waiter;
	uint8_t at[PS_PID_MAX];
	LIST_FOREACH (waiter, &shard->waiters, place) {
		if (!waiter->waiting && rt_bytes_equal(ac_call_pid(waiter->call, at), pid)) {
			return true;
		}
	}
	return false;
}

void ac_stream_wake(struct ac_shard *shard, const struct ac_entity *entity)
{
	struct ac_waiter *waiter, *next;
	LIST_FOREACH_SAFE (waiter, &shard->waiters, place, next) {
		if (rt_bytes_equal(waiter->read.load.pid, ac_entity_pid(entity))) {
			waiter->wake = true;
			if (waiter->waiting) {
				stream_start(waiter);
			}
		}
	}
}

void ac_stream_drop(struct ac_shard *shard, struct ac_calls *dropped)
{
	struct ac_waiter *waiter, *next;
	LIST_FOREACH_SAFE (waiter, &shard->waiters, place, next) {
		if (waiter->waiting || waiter->proxy != NULL) {
			ac_calls_add(dropped, stream_end(waiter));
		}
	}
	ac_import_trials_drop(shard);
}

void ac_stream_cut(struct ac_shard *shard, const char *why)
{
	struct ac_calls dropped = {0};
	struct ac_call *call;
	ac_stream_drop(shard, &dropped);
	ac_offset_wait_drop(shard, &dropped);
	while ((call = ac_calls_take(&dropped)) != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", why);
		ac_answer(shard->host, call);
	}
}

void ac_stream_show_state(struct ac_call *call, uint64_t seq, struct rt_bytes json)
{
	struct pr_buffer text = {.limit = SIZE_MAX};
	pr_buffer_str(&text, "{");
	pr_json_bytes(&text, "type", call->in.type);
	pr_json_bytes(&text, "id", call->in.id);
	pr_json_uint(&text, "seq", seq);
	pr_json_key(&text, "state");
	pr_buffer_add(&text, (const char *)json.data, json.size);
	pr_buffer_str(&text, "}");
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.seq = seq;
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	if (text.failed) {
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "the state cannot be shown");
	}
}

/* Responds with the state as JSON, converted from the aggregate's snapshot message. */
static void answer_state(struct ac_waiter *waiter)
{
	struct ac_host *host = waiter->shard->host;
	const struct troupe_aggregate *aggregate = ac_type_aggregate(waiter->type);
	struct ac_call *call = waiter->call;
	ac_out_begin_state(&host->out, aggregate);
	uint8_t pid[PS_PID_MAX];
	ac_blame_entity("save", aggregate, ac_call_pid(waiter->call, pid));
	aggregate->save(waiter->state, &host->out);
	rt_crash_leave();
	if (!host->out.has_reply) {
		stream_fail(
			waiter, TROUPE__CODE__CODE_TOO_LARGE, "the state is too large to be shown");
		return;
	}
	struct pr_buffer text = {0};
	rt_err err = pr_json_print(
		aggregate->snapshot, ac_out_piece(&host->out, &host->out.reply), &text, NULL);
	if (err != RT_OK || text.failed) {
		stream_fail(waiter, TROUPE__CODE__CODE_INTERNAL, "the state cannot be shown");
	} else {
		ac_stream_show_state(call, waiter->seq, rt_bytes_of(text.data, text.size));
		stream_finish(waiter);
	}
	pr_buffer_clear(&text);
}

static void answer_query(struct ac_waiter *waiter)
{
	struct ac_host *host = waiter->shard->host;
	(void)ac_query(host, waiter->type, waiter->state, waiter->seq, waiter->call);
	rt_arena_reset(&host->codec.arena);
	stream_finish(waiter);
}

bool ac_stream_has_state(struct ac_call *call, uint64_t seq, uint64_t upto_seq)
{
	call->out.seq = seq;
	if (seq == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "the entity has no events");
	} else if (upto_seq != UINT64_MAX && seq < upto_seq) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no event %" PRIu64 ": the entity is at sequence number %" PRIu64,
			upto_seq, seq);
	} else {
		return true;
	}
	return false;
}

void ac_stream_fail_expired(struct ac_call *call, uint64_t first_seq)
{
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
		"that state is gone: the entity's events before %" PRIu64 " have expired",
		first_seq);
}

static void not_yet(struct ac_waiter *waiter)
{
	char then[RT_INSTANT_CHARS];
	char first[RT_INSTANT_CHARS];
	rt_instant_print(waiter->at_time_ms, then);
	rt_instant_print(waiter->first_ms, first);
	ac_call_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
		"the entity had no events at %s: its first event was written at %s", then, first);
	stream_finish(waiter);
}

/* Restores the state from the snapshot that was read with this page of history, if any. If that
 * fails, rereads from event 1 and returns false. */
static bool use_snapshot(struct ac_waiter *waiter)
{
	struct ac_read *read = &waiter->read;
	if (!read->load.has_snapshot) {
		return true;
	}
	if (ac_restore(&waiter->shard->host->codec, waiter->type, read->load.pid, waiter->state,
		    &read->load.snapshot)) {
		waiter->seq = read->load.snapshot.seq;
		return true;
	}
	make_state(waiter);
	ac_read_from(read, waiter->shard->host, 1);
	return false;
}

static void state_read(struct ac_waiter *waiter)
{
	struct ac_read *read = &waiter->read;
	struct ac_host *host = waiter->shard->host;
	if (!use_snapshot(waiter)) {
		return;
	}
	const uint64_t first_seq = ac_read_skips_to(read, waiter->seq);
	if (first_seq > waiter->upto_seq && waiter->seq < waiter->upto_seq) {
		ac_stream_fail_expired(waiter->call, first_seq);
		stream_finish(waiter);
		return;
	}
	size_t cursor = 0;
	uint64_t offset;
	struct rt_bytes record;
	struct rt_errinfo info = {0};
	rt_err err = RT_OK;
	while (err == RT_OK && ac_read_next(read, &cursor, &offset, &record)) {
		err = ac_replay(&host->codec, waiter->type, waiter->state, &waiter->seq,
			waiter->upto_seq, record, &info);
	}
	rt_arena_reset(&host->codec.arena);
	if (err != RT_OK) {
		stream_fail(waiter, TROUPE__CODE__CODE_QUARANTINED, info.text);
	} else if (read->load.more && waiter->seq < waiter->upto_seq) {
		ac_read_from(read, waiter->shard->host, read->load.next_seq);
	} else if (waiter->call->in.kind == TROUPE__KIND__KIND_QUERY) {
		answer_query(waiter);
	} else if (!ac_stream_has_state(waiter->call, waiter->seq, waiter->upto_seq) ||
		   ac_hold_is_trial(waiter->call) || waiter->trial != NULL) {
		stream_finish(waiter);
	} else {
		answer_state(waiter);
	}
}

/* Sets upto_seq to the last event whose timestamp is at or before at_time_ms. All events are
 * examined, because timestamps need not ascend: the clocks of nodes differ, and may be set back. */
static void look_for_time(struct ac_waiter *waiter)
{
	size_t cursor = 0;
	uint64_t offset;
	struct rt_bytes bytes;
	struct ps_record record;
	if (!waiter->looking) {
		waiter->upto_seq = waiter->read.load.from_seq - 1;
	}
	while (ac_read_next(&waiter->read, &cursor, &offset, &bytes)) {
		if (ps_record_decode(bytes, &record) != RT_OK) {
			/* The reader thread has validated the record; the replay reports any
			 * error. */
			continue;
		}
		if (!waiter->looking) {
			waiter->first_ms = record.time_ms;
			waiter->looking = true;
		}
		if (record.time_ms <= waiter->at_time_ms) {
			waiter->upto_seq = record.first_seq + record.event_count - 1;
		}
	}
}

static void time_read(struct ac_waiter *waiter)
{
	struct ac_read *read = &waiter->read;
	look_for_time(waiter);
	if (read->load.more) {
		ac_read_from(read, waiter->shard->host, read->load.next_seq);
	} else if (waiter->upto_seq > 0) {
		waiter->at_time_ms = 0;
		stream_start(waiter);
	} else if (waiter->looking) {
		not_yet(waiter);
	} else {
		(void)ac_stream_has_state(waiter->call, 0, 0);
		stream_finish(waiter);
	}
}

static void stream_check_imported(struct ac_waiter *waiter)
{
	struct ac_read *read = &waiter->read;
	const char *why = NULL;
	struct ps_record record;
	struct rt_bytes bytes;
	uint64_t offset;
	for (size_t cursor = 0; why == NULL && ac_read_next(read, &cursor, &offset, &bytes);) {
		const bool is_valid = ps_record_decode(bytes, &record) == RT_OK;
		why = is_valid ? ac_import_forbids_replacing(&record) : "a record cannot be read";
		if (is_valid && record.first_seq + record.event_count > waiter->seq + 1) {
			waiter->seq = record.first_seq + record.event_count - 1;
		}
	}
	if (why != NULL) {
		stream_fail(waiter, TROUPE__CODE__CODE_REFUSED, why);
	} else if (read->load.more) {
		ac_read_from(read, waiter->shard->host, read->load.next_seq);
	} else {
		waiter->call->out.seq = waiter->seq;
		stream_finish(waiter);
	}
}

static void stream_page_read(struct ac_read *read)
{
	struct ac_waiter *waiter = (struct ac_waiter *)read;
	if (is_overtaken(waiter)) {
		return;
	}
	if (read->load.err != RT_OK) {
		waiter->call->out.retry_after_ms = 100;
		stream_fail(waiter, TROUPE__CODE__CODE_UNAVAILABLE, read->load.info.text);
	} else if (waiter->checks_imported && read->is_retracted) {
		stream_fail(waiter, TROUPE__CODE__CODE_CONFLICT, "no sweep has freed its id yet");
	} else if (read->deleted.time_ms != 0) {
		ac_deletion_fail(waiter->call, &read->deleted);
		/* Return the tombstone's offset, because a process manager that waits for this
		 * entity's events stores that offset as a cause of the wait's outcome. */
		waiter->call->out.offset = read->deleted.offset;
		stream_finish(waiter);
	} else if (waiter->checks_imported) {
		stream_check_imported(waiter);
	} else if (waiter->at_time_ms != 0) {
		time_read(waiter);
	} else if (waiter->call->in.kind == TROUPE__KIND__KIND_EVENTS) {
		events_read(waiter);
	} else {
		state_read(waiter);
	}
}

static void stream_worker_answered(void *waiter)
{
	if (!is_overtaken(waiter)) {
		stream_finish(waiter);
	}
}

static void stream_ask_worker(struct ac_waiter *waiter)
{
	waiter->proxy = ac_proxy_new(waiter->shard, NULL);
	waiter->proxy->done = stream_worker_answered;
	waiter->proxy->arg = waiter;
	waiter->proxy->trial = waiter->trial;
	waiter->proxy->upto_seq = waiter->upto_seq;
	waiter->proxy->from_seq = waiter->from_seq;
	ac_proxy_add(waiter->proxy, waiter->call);
}

/* Starts or restarts the read at from_seq, including the records that are committed by now. */
static void stream_start(struct ac_waiter *waiter)
{
	struct ac_shard *shard = waiter->shard;
	struct ac_call *call = waiter->call;
	uint8_t at[PS_PID_MAX];
	rt_timer_stop(shard->host->thread, &waiter->timer);
	waiter->waiting = false;
	waiter->wake = false;
	waiter->term = shard->term;
	waiter->resets = shard->resets;
	ac_read_done(&waiter->read);
	bool events = call->in.kind == TROUPE__KIND__KIND_EVENTS || waiter->checks_imported;
	if (!events && waiter->state == NULL && waiter->at_time_ms == 0) {
		stream_ask_worker(waiter);
		return;
	}
	ac_read_init(&waiter->read, shard, ac_call_pid(call, at), call->hash);
	waiter->read.done = stream_page_read;
	waiter->read.trial = waiter->trial;
	waiter->read.load.from_seq = waiter->from_seq != 0 ? waiter->from_seq : 1;
	waiter->read.load.upto_seq = waiter->upto_seq;
	waiter->read.newest_count = waiter->backwards ? waiter->page.limit : 0;
	waiter->read.load.want_snapshot =
		waiter->from_seq == 0 && ac_type_aggregate(waiter->type)->restore != NULL;
	if (waiter->at_time_ms != 0) {
		waiter->read.at_time_ms = waiter->at_time_ms;
		waiter->read.load.upto_seq = UINT64_MAX;
		waiter->read.load.want_snapshot = false;
	}
	ac_read_start(&waiter->read, shard->host);
}

static const char *read_events_request(struct ac_waiter *waiter)
{
	struct rt_bytes payload = waiter->call->in.payload;
	Troupe__ReadHistory *request =
		pr_validate_unpack(&troupe__read_history__descriptor, NULL, payload);
	if (request == NULL) {
		return "payload is not a ReadEvents, which is always protobuf";
	}
	waiter->from_seq = request->from_seq == 0 ? 1 : request->from_seq;
	waiter->wait_ms = request->wait_ms < WAIT_MAX_MS ? request->wait_ms : WAIT_MAX_MS;
	waiter->backwards = request->backwards;
	waiter->upto_seq = request->backwards ? request->from_seq : UINT64_MAX;
	ac_page_init(&waiter->page, waiter->call->in.json, request->limit);
	troupe__read_history__free_unpacked(request, NULL);
	waiter->page.next_seq = waiter->from_seq;
	return waiter->backwards && waiter->wait_ms > 0
		       ? "field backwards: cannot be combined with wait_ms"
		       : NULL;
}

static const char *read_state_request(struct ac_waiter *waiter)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(waiter->type);
	if (aggregate->save == NULL && ac_type_declaration(waiter->type) == NULL &&
		!ac_hold_is_trial(waiter->call)) {
		return "this aggregate has no snapshot message, so its state cannot be shown";
	}
	struct rt_bytes payload = waiter->call->in.payload;
	Troupe__ReadState *request =
		pr_validate_unpack(&troupe__read_state__descriptor, NULL, payload);
	if (request == NULL) {
		return "payload is not a ReadState, which is always protobuf";
	}
	waiter->upto_seq = request->at_seq == 0 ? UINT64_MAX : request->at_seq;
	waiter->at_time_ms = request->at_time_ms;
	waiter->from_seq = request->from_seq;
	bool both = (request->at_seq != 0 || request->from_seq != 0) && request->at_time_ms != 0;
	troupe__read_state__free_unpacked(request, NULL);
	if (both) {
		return "field at_time_ms: cannot be combined with at_seq or from_seq";
	}
	if (waiter->at_time_ms > ac_host_wall_ms(waiter->shard->host) + FUTURE_MS) {
		return "field at_time_ms: lies in the future";
	}
	make_state(waiter);
	return NULL;
}

static const char *stream_read_request(struct ac_waiter *waiter)
{
	switch (waiter->call->in.kind) {
	case TROUPE__KIND__KIND_EVENTS:
		return read_events_request(waiter);
	case TROUPE__KIND__KIND_STATE:
		return read_state_request(waiter);
	default:
		make_state(waiter);
		return NULL;
	}
}

static void stream_start_trial(struct ac_waiter *waiter)
{
	waiter->checks_imported = waiter->call->in.payload.size == 0;
	waiter->from_seq = waiter->checks_imported;
	if (!waiter->checks_imported) {
		waiter->trial = ac_import_trial_take(waiter->shard, waiter->call);
		make_state(waiter);
	}
	(waiter->checks_imported || waiter->trial != NULL ? stream_start : stream_finish)(waiter);
}

void ac_stream_call(struct ac_shard *shard, const struct ac_type *type, struct ac_call *call)
{
	if (call->operation == AC_OP_IMPORT_TRIAL && ac_import_hold_take(shard, call)) {
		return;
	}
	struct ac_waiter *waiter = RT_MUST(calloc(1, sizeof(*waiter)));
	waiter->shard = shard;
	waiter->type = type;
	waiter->call = call;
	waiter->upto_seq = UINT64_MAX;
	waiter->started_ms = rt_clock_now_ms();
	rt_timer_init(&waiter->timer, stream_time_is_up);
	waiter->stale = !shard->leading;
	LIST_INSERT_HEAD(&shard->waiters, waiter, place);
	if (call->operation == AC_OP_IMPORT_TRIAL) {
		stream_start_trial(waiter);
		return;
	}
	const char *wrong = stream_read_request(waiter);
	if (wrong != NULL) {
		stream_fail(waiter, TROUPE__CODE__CODE_BAD_REQUEST, wrong);
		return;
	}
	stream_start(waiter);
}
