/*
 * watches.c - stores the watches on this shard's entities, and wakes their runs in any shard.
 *
 * A watch is a row on disk that says that a run waits for an event of an entity. In memory, the
 * leader keeps only a Bloom filter of the watched types and event names. When a committed record
 * passes the filter, the leader starts a "round": it reads the log after the offset `matched`,
 * looks up the watches of the records that pass the filter, and sends Wake calls to their runs.
 * When all calls are confirmed, one record removes the watches and advances `matched`. A new leader
 * resumes from that record.
 */
#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "actors/consumer/runs/runs_core.h"
#include "runtime/base/backoff.h"
#include "runtime/base/text.h"

#define ROUND_WATCHES 256u
#define ROUND_BYTES   (128u * 1024u)
/* Size limit of an event in a Wake call. A larger event is left out, and the woken run reads it
 * itself. */
#define EVENT_MAX     (64u * 1024u)
#define READ_RECORDS  20000u
#define RETRY_MS      20u
#define RETRY_MAX_MS  1000u

/* One Wake call, which tells one shard that events for which its runs wait have been committed. */
struct wake {
	struct ac_wakes *wakes;
	uint32_t shard, failures;
	Troupe__Runs__Wake message;
	struct ac_request *request;
	uint64_t retry_ms;
	/* The offset at which the shard of the waiting runs has logged this Wake call; 0 until it
	 * has. */
	uint64_t confirmed;
};

/* One batch of Wake calls, which tell the waiting runs' shards of fired watches: one call for each
 * shard. The calls are allocated in `arena`. */
struct ac_wakes {
	struct ac_run_shard *shard;
	struct rt_arena arena;
	struct wake *at;
	uint32_t count;
	uint64_t matched, began_ms;
	char cursor[PS_TIMER_NAME_MAX + 1];
	char *error;
};

/* ---- the filter ---- */

static uint32_t watches_bit(struct rt_bytes type, struct rt_bytes name)
{
	return (uint32_t)(rt_hash_mix(rt_hash(type.data, type.size) * 31 +
				      rt_hash(name.data, name.size)) %
			  (8 * AC_WATCH_FILTER));
}

static bool watches_filter_passes(const uint8_t *filter, const struct ps_record *record)
{
	struct rt_bytes rest = record->kind == PS_KIND_COMMAND ? record->events
							       : (struct rt_bytes){0},
			type, id;
	struct ps_event event;
	ac_pid_split(record->pid, &type, &id);
	while (ps_record_next_event(&rest, &event)) {
		const uint32_t bit = watches_bit(type, event.manifest);
		if ((filter[bit / 8] >> bit % 8 & 1) != 0) {
			return true;
		}
	}
	return false;
}

/* Adds an aggregate type and event name to the Bloom filter of watched events. Returns true if the
 * filter has changed. */
static bool watches_filter_add(struct ac_watches *watches, const char *type, struct rt_bytes name)
{
	const uint32_t bit = watches_bit(rt_bytes_str(type), name);
	const bool is_new = (watches->filter[bit / 8] >> bit % 8 & 1) == 0;
	watches->filter[bit / 8] |= (uint8_t)(1u << bit % 8);
	watches->is_used = true;
	return is_new;
}

void ac_watches_record(struct ac_run_shard *shard, uint64_t offset, const struct ps_record *record)
{
	struct ac_watches *watches = &shard->watches;
	if (!watches->is_loaded) {
		return;
	}
	if (watches->is_used && record->event_count > 0 &&
		watches_filter_passes(watches->filter, record)) {
		watches->hit = offset;
		ac_run_shard_wake(shard);
	} else if (watches->hit <= watches->matched && watches->wakes == NULL) {
		watches->matched = offset;
	}
}

/* ---- rows ---- */

static void watches_put_position(struct ac_run_shard *shard)
{
	struct ac_watches *watches = &shard->watches;
	Troupe__Rows__Watched watched = TROUPE__ROWS__WATCHED__INIT;
	watched.offset = watches->saved = watches->matched;
	watched.filter = (ProtobufCBinaryData){sizeof(watches->filter), watches->filter};
	const struct rt_bytes what = pr_pack(&watched.base);
	ac_run_rows_add(shard, &(struct ps_timer){.name = rt_bytes_str(AC_WATCHED_NAME),
				       .pid = rt_bytes_str(AC_RUNS_PID),
				       .queue = rt_bytes_str(AC_RUNS_TYPE),
				       .due_ms = 1,
				       .what = what});
	rt_bytes_free(what);
}

static void watches_put(
	struct ac_run_shard *shard, const Troupe__Runs__Watch *watch, uint64_t until_ms)
{
	char pid[PS_PID_MAX + 1], name[PS_TIMER_NAME_MAX + 1];
	size_t size = ac_run_name_print(&(struct ac_run_name){rt_bytes_str(watch->process),
						watch->offset, watch->index, watch->op},
		name)
			      .size;
	size += (size_t)snprintf(name + size, sizeof(name) - size, "/%x.%x", watch->shard & 0xfff,
		watch->round & 0xfff);
	snprintf(pid, sizeof(pid), AC_WATCH_PID_PREFIX "%s|%s", watch->type, watch->id);
	struct ps_timer row = {
		.name = rt_bytes_of(name, size), .pid = rt_bytes_str(pid), .due_ms = until_ms};
	if (until_ms != 0) {
		row.queue = rt_bytes_str(AC_WATCHES_QUEUE);
		row.what = pr_pack(&watch->base);
	}
	ac_run_rows_add(shard, &row);
	rt_bytes_free(row.what);
}

bool ac_watch_check(
	const Troupe__Runs__Watch *watch, const struct ac_runs *runs, struct ac_call *call)
{
	const bool is_good = ac_type_name_is_good(rt_bytes_str(watch->type)) &&
			     ac_id_is_good(rt_bytes_str(watch->id)) &&
			     ac_id_is_good(rt_bytes_str(watch->process)) &&
			     watch->shard < runs->options.shard_count && watch->offset != 0 &&
			     watch->op != AC_RUN_NO_OP &&
			     strlen(watch->entity) <= PR_TYPE_MAX + 1 + PR_ID_MAX &&
			     strlen(watch->names) <= 4096;
	if (!is_good) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "a watch is malformed");
	}
	return is_good;
}

static void watches_lower_front(struct ac_watches *watches)
{
	if (watches->added_ms != UINT64_MAX && watches->added_ms <= watches->front.ms) {
		watches->front = (struct ps_due){watches->added_ms, 0};
	}
}

/* Writes the watches that the pending Watch calls add or remove. A removal names as its cause
 * (`depends_on`) the record that ended the wait, so that a restore never keeps a pending wait but
 * loses its watch. */
static void watches_store_all(struct ac_run_shard *shard)
{
	struct ac_watches *watches = &shard->watches;
	struct ac_ask *ask;
	bool is_changed = false;
	TAILQ_FOREACH (ask, &shard->asks, in_shard) {
		if (ask->handle != ac_watches_store || ask->stage != 1) {
			continue;
		}
		const Troupe__Runs__Watch *watch = ask->message;
		const char *names = watch->until_ms != 0 ? watch->names : NULL;
		for (struct rt_bytes name; rt_text_next_item(&names, &name);) {
			is_changed |= watches_filter_add(watches, watch->type, name);
			is_changed |= watches_filter_add(
				watches, watch->type, rt_bytes_str(PS_DELETED_EVENT));
		}
		if (is_changed) {
			/* Store the extended filter of event names before the watch. If only the
			 * watch survived a crash, the events that it waits for would be filtered
			 * out. */
			watches_put_position(shard);
			is_changed = false;
		}
		if (watch->until_ms != 0 && watch->until_ms <= watches->added_ms) {
			watches->added_ms = watch->until_ms;
			watches_lower_front(watches);
		}
		ac_run_rows_add_cause(shard, watch->shard, watch->cause);
		watches_put(shard, watch, watch->until_ms);
		ask->stage = 2;
		ac_ask_wake(ask);
	}
	watches->written = ac_run_rows_write(shard);
	watches->has_new = false;
}

bool ac_watches_store(struct ac_ask *ask)
{
	if (ask->stage == 2) {
		ac_ask_answer_later(ask);
		return true;
	}
	if (ask->stage == 0 && !ac_watch_check(ask->message, ask->shard->runs, ask->call)) {
		return true;
	}
	ask->stage = 1;
	ask->shard->watches.has_new = true;
	return false;
}

/* ---- reads ---- */

enum watches_step {
	WATCHES_START,
	WATCHES_MATCH,
	WATCHES_EXPIRE
};

struct watches_read {
	struct ac_run_load *load;
	enum watches_step step;
	Troupe__Rows__Watched *watched;
	uint8_t filter[AC_WATCH_FILTER];
	uint64_t matched, upto, until_ms;
	char cursor[PS_TIMER_NAME_MAX + 1];
	struct ps_due front;
	/* The log record whose events are being matched against the stored watches. */
	const struct ps_record *record;
	uint64_t offset;
	Troupe__Runs__Watch *found[ROUND_WATCHES];
	uint32_t count;
	size_t bytes;
	bool is_full;
};

static bool watches_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_watches *watches = &shard->watches;
	const uint64_t committed = shard->shard->committed;
	const uint64_t time_ms =
		watches->front.ms != UINT64_MAX ? ac_runs_time(shard->runs)->earliest_ms : 0;
	if (watches->wakes != NULL || (watches->is_loaded && watches->hit <= watches->matched &&
					      watches->front.ms > time_ms)) {
		return false;
	}
	struct watches_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	read->load = load;
	read->step = !watches->is_loaded               ? WATCHES_START
		     : watches->hit > watches->matched ? WATCHES_MATCH
						       : WATCHES_EXPIRE;
	memcpy(read->filter, watches->filter, sizeof(read->filter));
	memcpy(read->cursor, watches->cursor, sizeof(read->cursor));
	read->matched = watches->matched;
	read->upto = committed;
	read->until_ms = time_ms;
	read->front = watches->front;
	watches->added_ms = UINT64_MAX;
	load->indexed = watches->written;
	return true;
}

static bool watches_keep(struct watches_read *read, Troupe__Runs__Watch *watch, size_t size)
{
	read->found[read->count++] = watch;
	read->bytes += size + watch->event.len;
	read->is_full = read->count == ROUND_WATCHES || read->bytes >= ROUND_BYTES;
	return !read->is_full;
}

/* Sets watch->event to the record's first matching event. Returns false if there is none. */
static bool watches_find_event(const struct watches_read *read, Troupe__Runs__Watch *watch)
{
	struct rt_bytes rest = read->record->events;
	struct ps_event event;
	for (uint64_t seq = read->record->first_seq; ps_record_next_event(&rest, &event); seq++) {
		const bool is_deleted = ac_event_is_deleted(event.manifest);
		if (is_deleted ||
			(seq > watch->after && ac_wait_names_have(watch->names, event.manifest))) {
			const struct rt_bytes page = ac_load_page(
				read->load, read->offset, read->record, seq, watch->json);
			watch->event =
				ac_binary(page.size <= EVENT_MAX ? page : (struct rt_bytes){0});
			return true;
		}
	}
	return false;
}

static bool watches_visit_named(void *arg, const struct ps_timer_row *row)
{
	struct watches_read *read = arg;
	if (rt_bytes_is(row->timer.name, read->cursor)) {
		return true;
	}
	Troupe__Runs__Watch *watch =
		ac_load_unpack(read->load, &troupe__runs__watch__descriptor, row->timer.what);
	if (watch == NULL || !watches_find_event(read, watch)) {
		return watch != NULL;
	}
	if (!watches_keep(read, watch, row->timer.what.size)) {
		*rt_bytes_put(read->cursor, row->timer.name) = '\0';
	}
	return !read->is_full;
}

static bool watches_visit_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct watches_read *read = arg;
	struct ac_run_load *load = read->load;
	const struct ps_timer_walk walk = {
		load->store, load->index, watches_visit_named, read, &load->info};
	struct ps_record record;
	char pid[PS_PID_MAX], from[PS_TIMER_NAME_MAX + 1];
	if (ps_record_decode(bytes, &record) != RT_OK) {
		load->err = rt_errinfo_set(&load->info, RT_E_CORRUPT,
			"the record at offset %llu cannot be decoded", (unsigned long long)offset);
	} else if (record.pid.size <= PR_TYPE_MAX + 1 + PR_ID_MAX &&
		   watches_filter_passes(read->filter, &record)) {
		read->record = &record;
		read->offset = offset;
		memcpy(from, read->cursor, sizeof(from));
		const rt_err err = ps_timers_named(&walk,
			ac_run_pid(AC_WATCH_PID_PREFIX, record.pid, pid), rt_bytes_str(from));
		load->err = load->err != RT_OK ? load->err : err;
		read->record = NULL;
	}
	read->matched = read->is_full ? offset - 1 : offset;
	if (!read->is_full) {
		read->cursor[0] = '\0';
	}
	return load->err == RT_OK && !read->is_full;
}

static bool watches_visit_due(void *arg, const struct ps_timer_row *row)
{
	struct watches_read *read = arg;
	if (row->timer.due_ms > read->until_ms || read->is_full) {
		read->front = (struct ps_due){row->timer.due_ms, row->ticket};
		return false;
	}
	Troupe__Runs__Watch *watch =
		ac_load_unpack(read->load, &troupe__runs__watch__descriptor, row->timer.what);
	if (watch != NULL) {
		(void)watches_keep(read, watch, row->timer.what.size);
	}
	return watch != NULL;
}

static rt_err watches_work(struct ac_run_load *load)
{
	struct watches_read *read = load->request;
	const struct ps_timer_walk walk = {
		load->store, load->index, watches_visit_due, read, &load->info};
	if (read->step == WATCHES_MATCH) {
		const uint64_t first = ps_store_first_offset(load->store, load->index);
		const uint64_t from = read->matched >= first ? read->matched + 1 : first;
		const uint64_t upto =
			read->upto < from + READ_RECORDS ? read->upto : from + READ_RECORDS;
		const struct ps_span span = {load->index, from, upto, ROUND_BYTES, PS_GAPS_NONE};
		RT_TRY(from > upto ? RT_OK
				   : ps_store_read_span(load->store, &span, watches_visit_record,
					     read, &load->info));
		read->matched = read->is_full ? read->matched : upto;
		return RT_OK;
	}
	const struct ps_due first = {0};
	const struct ps_due from = read->step == WATCHES_START ? first : read->front;
	void *watched = NULL;
	if (read->step == WATCHES_START) {
		RT_TRY(ac_load_own_row(load, rt_bytes_str(AC_WATCHED_NAME),
			&troupe__rows__watched__descriptor, &watched));
	}
	read->watched = watched;
	read->front = AC_QUEUE_END;
	return ps_timers_due(&walk, rt_bytes_str(AC_WATCHES_QUEUE), from);
}

static void watches_start(struct ac_run_shard *shard, const struct watches_read *read)
{
	struct ac_watches *watches = &shard->watches;
	const Troupe__Rows__Watched *watched = read->watched;
	const uint64_t committed = shard->shard->committed;
	watches->is_loaded = true;
	watches->front = read->front;
	watches->is_used = read->front.ms != UINT64_MAX;
	watches->hit = watches->matched = watches->saved = committed;
	if (watches->is_used) {
		const bool is_whole = watched != NULL && watched->filter.len == AC_WATCH_FILTER;
		memset(watches->filter, 0xff, AC_WATCH_FILTER);
		rt_bytes_put(watches->filter,
			is_whole ? ac_bytes(watched->filter) : (struct rt_bytes){0});
		watches->saved = !is_whole                     ? 0
				 : watched->offset < committed ? watched->offset
							       : committed;
		watches->matched = watches->saved;
	}
}

/* Builds one Wake message for each shard that has runs waiting on the watches in `read`. The
 * watches keep their order within each message. */
static struct ac_wakes *wakes_new(struct ac_run_shard *shard, const struct watches_read *read)
{
	struct ac_wakes *wakes = RT_MUST(calloc(1, sizeof(*wakes)));
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &wakes->arena};
	wakes->shard = shard;
	wakes->began_ms = ac_runs_now_ms(shard->runs);
	rt_arena_init(&wakes->arena, 0, 0);
	wakes->at = RT_MUST(rt_arena_alloc(&wakes->arena, read->count * sizeof(*wakes->at)));
	for (uint32_t i = 0; i < read->count; i++) {
		struct wake *wake = wakes->at;
		while (wake < wakes->at + wakes->count && wake->shard != read->found[i]->shard) {
			wake++;
		}
		if (wake == wakes->at + wakes->count) {
			wakes->count++;
			*wake = (struct wake){.wakes = wakes,
				.shard = read->found[i]->shard,
				.message = TROUPE__RUNS__WAKE__INIT};
			wake->message.watches = RT_MUST(rt_arena_alloc(
				&wakes->arena, (read->count - i) * sizeof(*wake->message.watches)));
		}
		wake->message.watches[wake->message.n_watches++] =
			pr_copy(&read->found[i]->base, &allocator);
	}
	return wakes;
}

static void watches_finish(struct ac_run_load *load)
{
	struct ac_watches *watches = &load->shard->watches;
	const struct watches_read *read = load->request;
	if (read->step == WATCHES_START) {
		watches_start(load->shard, read);
		return;
	}
	if (read->step == WATCHES_EXPIRE) {
		watches->front = read->front;
		watches_lower_front(watches);
	}
	/* During the read, records that no watch can match may have advanced watches->matched. */
	const uint64_t matched =
		read->matched > watches->matched ? read->matched : watches->matched;
	if (read->count == 0) {
		watches->matched = matched;
		watches->cursor[0] = '\0';
		return;
	}
	watches->wakes = wakes_new(load->shard, read);
	watches->wakes->matched = matched;
	memcpy(watches->wakes->cursor, read->cursor, sizeof(read->cursor));
}

const struct ac_load_kind ac_load_watches = {watches_prepare, watches_work, watches_finish};

/* ---- Wake ---- */

static void wake_answered(void *owner, const struct ac_call *call)
{
	struct wake *wake = owner;
	struct ac_wakes *wakes = wake->wakes;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		wake->confirmed = call->out.offset != 0 ? call->out.offset : 1;
	} else {
		wake->retry_ms = ac_runs_now_ms(wakes->shard->runs) +
				 rt_backoff_ms(wake->failures++, RETRY_MS, RETRY_MAX_MS);
		ac_runs_keep_text(&wakes->error, call->out.error);
	}
	ac_run_shard_wake(wakes->shard);
}

static void wakes_free(struct ac_watches *watches)
{
	struct ac_wakes *wakes = watches->wakes;
	for (uint32_t i = 0; i < wakes->count; i++) {
		ac_request_cancel(&wakes->at[i].request);
	}
	ac_runs_keep_text(&wakes->error, (struct rt_bytes){0});
	rt_arena_done(&wakes->arena);
	free(wakes);
	watches->wakes = NULL;
}

static void wakes_run(struct ac_run_shard *shard)
{
	struct ac_watches *watches = &shard->watches;
	struct ac_wakes *wakes = watches->wakes;
	uint32_t confirmed = 0;
	for (struct wake *wake = wakes->at; wake < wakes->at + wakes->count; wake++) {
		confirmed += wake->confirmed != 0;
		if (wake->confirmed == 0 && wake->request == NULL &&
			ac_runs_now_ms(shard->runs) >= wake->retry_ms) {
			ac_runs_request(shard->runs, &wake->request, wake->shard,
				&wake->message.base, wake_answered, wake);
		}
	}
	if (confirmed < wakes->count || !ac_run_rows_may_write(shard, ROUND_WATCHES * PS_PID_MAX)) {
		return;
	}
	for (const struct wake *wake = wakes->at; wake < wakes->at + wakes->count; wake++) {
		ac_run_rows_add_cause(shard, wake->shard, wake->confirmed);
		for (size_t i = 0; i < wake->message.n_watches; i++) {
			watches_put(shard, wake->message.watches[i], 0);
		}
	}
	watches->matched = wakes->matched;
	memcpy(watches->cursor, wakes->cursor, sizeof(wakes->cursor));
	watches_put_position(shard);
	watches->written = ac_run_rows_write(shard);
	wakes_free(watches);
}

void ac_watches_run(struct ac_run_shard *shard)
{
	struct ac_watches *watches = &shard->watches;
	if (watches->wakes != NULL) {
		wakes_run(shard);
	}
	if (watches->has_new && watches->is_loaded && ac_run_rows_may_write(shard, ROUND_BYTES)) {
		watches_store_all(shard);
	}
	if (watches->is_used && watches->matched > watches->saved + AC_RUN_PASSED_MAX &&
		ac_run_rows_may_write(shard, PS_PID_MAX)) {
		watches_put_position(shard);
		(void)ac_run_rows_write(shard);
	}
}

bool ac_watches_are_busy(const struct ac_run_shard *shard)
{
	const struct ac_watches *watches = &shard->watches;
	return !watches->is_loaded || watches->wakes != NULL || watches->hit > watches->matched;
}

const char *ac_watches_problem(const struct ac_run_shard *shard)
{
	const struct ac_wakes *wakes = shard->watches.wakes;
	return wakes != NULL && ac_runs_now_ms(shard->runs) >= wakes->began_ms + AC_RUN_STALL_MS
		       ? wakes->error
		       : NULL;
}

void ac_watches_leave(struct ac_run_shard *shard)
{
	if (shard->watches.wakes != NULL) {
		wakes_free(&shard->watches);
	}
}
