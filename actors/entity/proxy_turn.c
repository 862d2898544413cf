/* proxy_turn.c - builds a Turn message (work.proto) from an entity's history and its waiting
 * calls. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/call/together_calls.h"
#include "actors/catalog/shapes.h"
#include "actors/entity/carry.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "proto/buffer_fields.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define PAGE_BYTES    (256u * 1024u)  /* most bytes of history in one read */
#define TURN_BYTES    (1024u * 1024u) /* a turn ends with the call that reaches this size */
#define EVENTS_A_CALL 8u              /* this many replayed events cost as much as one call */
/* A turn may always replay this many events, even if the limit computed for its size is lower. */
#define LOAD_EVENTS   256u
/* Most events per turn of a state check (state_checks.h), since such a turn delays other calls. */
#define CHECK_EVENTS  128u
/* An entity that gets more turns than this after a load is warm, and its state is not cached. */
#define CACHE_TURNS   4u
#define CACHE_EVENTS  2u /* a shorter history is cheap to replay, and may never be loaded again */

enum {
	TURN_KEY = 1,
	TURN_TYPE,
	TURN_ID,
	TURN_SEQ,
	TURN_SNAPSHOT,
	TURN_EVENT,
	TURN_ASK,
	TURN_TIME,
	TURN_SAVE_AT,
	TURN_FRESH,
	TURN_CACHE_AT
};
enum {
	ASK_KIND = 1,
	ASK_NAME,
	ASK_PAYLOAD,
	ASK_COMMAND_ID,
	ASK_RANDOM,
	ASK_METADATA
};

struct ac_history {
	struct ac_read read;    /* must be first, for casts */
	struct ac_proxy *proxy; /* NULL if the proxy gave up the read while it was in flight */
	size_t cursor;          /* the page's first record that has not been sent in full */
	/* part of the page of events is still unsent, and goes into the next turn */
	bool has_rest;
	uint64_t sent_count; /* number of events sent so far */
};

static struct pr_buffer *turn_begin(struct ac_proxy *proxy)
{
	struct pr_buffer *text = &proxy->shard->host->proxies.turn;
	text->size = 0;
	pr_buffer_varint(text, TURN_KEY, proxy->assignment.key);
	if (!proxy->begun) {
		pr_buffer_bytes(text, TURN_TYPE, proxy->calls.first->in.type);
		pr_buffer_bytes(text, TURN_ID, proxy->calls.first->in.id);
	}
	pr_buffer_varint(text, TURN_SEQ, proxy->seq);
	return text;
}

/* Returns the sequence number from which the cache wants the state, or 0 for never. */
static uint64_t turn_cache_at(struct ac_proxy *proxy)
{
	const struct ac_entity *entity = proxy->entity;
	proxy->caches = proxy->cache_turns > 0 &&
			ac_snapshot_is_cacheable(entity, entity->seq + proxy->asked.count);
	if (!proxy->caches) {
		return 0;
	}
	proxy->cache_turns--;
	return proxy->seq + ac_state_cache_has(proxy->shard, entity->hash);
}

static void turn_give(struct ac_proxy *proxy, struct pr_buffer *text, uint64_t events)
{
	struct ac_host *host = proxy->shard->host;
	if (proxy->asked.count > 0) {
		proxy->time_ms = ac_host_wall_ms(host);
		for (const struct ac_call *call = proxy->asked.first; call != NULL;
			call = call->next) {
			proxy->time_ms = ac_call_time_ms(call, proxy->time_ms);
		}
		pr_buffer_varint(text, TURN_TIME, proxy->time_ms);
	}
	proxy->save_at = 0;
	if (proxy->whole && proxy->entity != NULL &&
		proxy->entity->aggregate->snapshot_version != 0) {
		if (proxy->seq >= proxy->retry_save_at) {
			proxy->save_at = ac_snapshot_due_at(proxy->entity);
		}
		pr_buffer_varint(text, TURN_SAVE_AT, proxy->save_at);
		pr_buffer_varint(text, TURN_CACHE_AT, turn_cache_at(proxy));
	}
	RT_ASSERT(!text->failed);
	struct ac_turn *turn = RT_MUST(malloc(sizeof(*turn) + text->size));
	*turn = (struct ac_turn){.post.run = ac_proxy_turn_is_back,
		.home = host->thread,
		.owner = proxy,
		.weight = proxy->asked.count + (uint32_t)(events / EVENTS_A_CALL) +
			  !proxy->asked.count,
		.events = proxy->is_standby ? 0 : (uint32_t)events,
		.alone = proxy->losses > 0,
		.size = text->size};
	memcpy(turn->bytes, text->data, text->size);
	if (text->size > TURN_BYTES) {
		pr_buffer_clear(text);
	}
	proxy->turn = turn;
	ac_proxy_set_phase(proxy, AC_PROXY_IN_FLIGHT);
	host->proxies.given = true;
	ac_session_enqueue(proxy->assignment.session, turn);
}

/* ---- calls ---- */
static void turn_put_ask(struct pr_buffer *text, const struct ac_shard *shard,
	const struct ac_call *call, struct rt_bytes payload)
{
	const struct pr_call *in = &call->in;
	bool command = in->kind == TROUPE__KIND__KIND_COMMAND;
	pr_buffer_item(text, TURN_ASK,
		pr_number_size(in->kind) + pr_bytes_size(in->name) + pr_bytes_size(payload) +
			(command ? pr_bytes_size(in->command_id) + PR_FIXED64_SIZE +
						pr_bytes_size(in->metadata)
				 : 0));
	pr_buffer_varint(text, ASK_KIND, in->kind);
	pr_buffer_bytes(text, ASK_NAME, in->name);
	pr_buffer_bytes(text, ASK_PAYLOAD, payload);
	if (command) {
		pr_buffer_bytes(text, ASK_COMMAND_ID, in->command_id);
		pr_buffer_fixed64(text, ASK_RANDOM, ac_decision_random(shard, call));
		pr_buffer_bytes(text, ASK_METADATA, in->metadata);
	}
}

/* Returns true if the call may be added to the turn for the worker. Its conditions on the entity's
 * sequence number (proxy_passes), such as `expected`, must be sure to hold when the worker reaches
 * it. `moving` is true if the turn already has commands, which may raise the sequence number. */
static bool turn_may_have(const struct ac_proxy *proxy, const struct ac_call *call, bool moving)
{
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND) {
		return !ac_entity_is_builtin_command(call) &&
		       (call->firing == NULL || !call->firing->over) &&
		       (call->in.expected == 0 || (!moving && call->in.expected - 1 == proxy->seq));
	}
	return !proxy->is_standby && proxy->trial == NULL && proxy->seq > 0 &&
	       (proxy->upto_seq == UINT64_MAX || proxy->upto_seq == proxy->seq);
}

/* Returns false if the call has failed, because its JSON contradicts the declaration. */
static bool turn_check_shape(
	const struct ac_proxy *proxy, struct ac_call *call, struct rt_bytes payload)
{
	const struct ac_message message = {.kind = call->in.kind == TROUPE__KIND__KIND_COMMAND
							   ? AC_MESSAGE_COMMAND
							   : AC_MESSAGE_QUERY,
		.name = call->in.name,
		.payload = payload};
	struct rt_errinfo info;
	if (ac_shapes_check_call(proxy->assignment.type, &message,
		    ac_session_leniency(proxy->assignment.session), &info) != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
		return false;
	}
	return true;
}

/* Validates the call's payload, and sets *out to the bytes to send. Returns false, with the call
 * failed, if the payload is invalid. */
static bool turn_check_payload(struct ac_proxy *proxy, struct ac_call *call,
	const struct ac_fit *fit, struct rt_bytes *out)
{
	struct troupe_command_type signature;
	(void)ac_proxy_signature(
		fit->writer != NULL ? fit->writer : proxy->assignment.type, call, &signature);
	if (!ac_payload_check(&proxy->shard->host->codec, call, signature.message, out)) {
		return false;
	}
	if (call->in.kind == TROUPE__KIND__KIND_COMMAND &&
		!ac_decision_has_company(proxy->assignment.type, call)) {
		return false;
	}
	if (signature.message != NULL && ac_call_is_of_process(call)) {
		const ProtobufCMessage *message =
			ac_payload_read(&proxy->shard->host->codec, call, signature.message);
		if (message == NULL || !ac_payload_is_whole(call, message)) {
			return false;
		}
	}
	struct rt_errinfo info;
	/* Reject NUL characters, which PostgreSQL's text cannot hold. Timers and process managers
	 * are exempt, because the data that they pass on is already stored. */
	if (signature.message == NULL && call->in.kind == TROUPE__KIND__KIND_COMMAND &&
		call->firing == NULL && !ac_call_is_of_process(call) &&
		pr_json_check_nul(*out, PR_NUL_ANYWHERE, &info) != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
		return false;
	}
	if (fit->writer != NULL && fit->payload.data != call->in.payload.data) {
		*out = fit->payload;
	}
	return turn_check_shape(proxy, call, *out);
}

/* Returns true if no more calls may join the turn. A transaction's part that takes a lock ends the
 * turn, because later calls would see its events, which may still be aborted. A carry command gets
 * a turn of its own, on a state that was replayed without a snapshot. */
static bool turn_has_ended(const struct ac_proxy *proxy)
{
	const struct ac_part *part = proxy->asked.count > 0 ? proxy->asked.last->part : NULL;
	return (part != NULL && !part->is_last) || (proxy->asked.count > 0 && proxy->compares) ||
	       ((proxy->asked.count > 0 || proxy->had_snapshot) &&
		       ac_carry_is_command(proxy->calls.first));
}

static void turn_put_state_ask(const struct ac_proxy *proxy, struct pr_buffer *text)
{
	if (proxy->compares) {
		pr_buffer_item(text, TURN_ASK, pr_number_size(TROUPE__KIND__KIND_STATE));
		pr_buffer_varint(text, ASK_KIND, TROUPE__KIND__KIND_STATE);
	}
}

/* Adds waiting calls to the turn. Stops at a call that the node can check only after the earlier
 * calls are decided, such as a command with `expected` that follows another command. */
static void turn_put_asks(struct ac_proxy *proxy, struct pr_buffer *text)
{
	struct ac_codec *codec = &proxy->shard->host->codec;
	uint32_t most = proxy->losses > 0 ? 1 : ac_session_batch_limit(proxy->assignment.session);
	size_t end = text->size + TURN_BYTES;
	struct ac_fit fit;
	bool moving = false;
	uint64_t now_ms = rt_thread_now_ms(proxy->shard->host->thread);
	while (proxy->calls.count > 0 && proxy->asked.count < most && text->size < end &&
		!turn_has_ended(proxy) && turn_may_have(proxy, proxy->calls.first, moving) &&
		ac_sessions_fatal_ms(proxy->shard->host->proxies.sessions, proxy->assignment.type,
			proxy->calls.first, now_ms) == 0 &&
		ac_proxy_reads(proxy->assignment.type, proxy->calls.first, &codec->arena, &fit)) {
		struct ac_call *call = ac_calls_take(&proxy->calls);
		struct rt_bytes payload = {0};
		if (call->in.kind == TROUPE__KIND__KIND_STATE ||
			turn_check_payload(proxy, call, &fit, &payload)) {
			proxy->compares = ac_carry_is_command(call) && !proxy->stops_early;
			turn_put_state_ask(proxy, text);
			turn_put_ask(text, proxy->shard, call, payload);
			turn_put_state_ask(proxy, text);
			ac_calls_add(&proxy->asked, call);
			moving = moving || call->in.kind == TROUPE__KIND__KIND_COMMAND;
		} else {
			ac_proxy_answer_malformed(proxy, call);
		}
		rt_arena_reset(&codec->arena);
	}
}

void ac_proxy_ask(struct ac_proxy *proxy)
{
	struct pr_buffer *text = turn_begin(proxy);
	turn_put_asks(proxy, text);
	if (proxy->asked.count > 0) {
		turn_give(proxy, text, 0);
	}
}

/* ---- history ---- */
/* Returns false if this worker's release would misread the event; the proxy then seeks another. */
static bool turn_put_event(struct ac_proxy *proxy, struct pr_buffer *text,
	const struct ps_record *record, const struct ps_event *event)
{
	struct rt_arena *arena = &proxy->shard->host->codec.arena;
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version};
	struct ac_fit fit;
	if (!ac_release_reads(proxy->assignment.type, &message, arena, &fit)) {
		ac_proxy_misread(proxy, record->pid, &message, &fit);
		return false;
	}
	pr_buffer_item(text, TURN_EVENT,
		pr_bytes_size(event->manifest) + pr_number_size(event->version) +
			pr_bytes_size(fit.payload) + pr_number_size(record->time_ms));
	pr_buffer_bytes(text, AC_EVENT_NAME, event->manifest);
	pr_buffer_varint(text, AC_EVENT_VERSION, event->version);
	pr_buffer_bytes(text, AC_EVENT_PAYLOAD, fit.payload);
	pr_buffer_varint(text, AC_EVENT_TIME, record->time_ms);
	if (fit.writer != NULL) {
		rt_arena_reset(arena);
	}
	return true;
}

static void history_has_gap(struct ac_proxy *proxy)
{
	char why[80];
	snprintf(
		why, sizeof(why), "event %" PRIu64 " is missing or cannot be read", proxy->seq + 1);
	ac_proxy_fail_all(proxy, TROUPE__CODE__CODE_QUARANTINED, why);
}

/* Adds the record's events up to last_seq to the turn. Returns false if the turn is abandoned,
 * because the history has a gap or the worker would misread an event. */
static bool turn_put_record(
	struct ac_proxy *proxy, struct pr_buffer *text, struct rt_bytes bytes, uint64_t last_seq)
{
	struct ps_record record;
	struct ps_event event;
	if (ps_record_decode(bytes, &record) != RT_OK || record.first_seq > proxy->seq + 1) {
		history_has_gap(proxy);
		return false;
	}
	for (uint64_t at = record.first_seq;
		at <= last_seq && ps_record_next_event(&record.events, &event); at++) {
		if (at > proxy->seq && !turn_put_event(proxy, text, &record, &event)) {
			return false;
		}
		proxy->seq = at > proxy->seq ? at : proxy->seq;
	}
	return true;
}

/* Updates the entity's last offset, sequence number and snapshot counters from the part of its
 * history that was just sent to the worker. */
static void history_tell(struct ac_proxy *proxy, uint64_t events, size_t bytes, uint64_t offset)
{
	struct ac_entity *entity = proxy->entity;
	if (!proxy->begun) {
		entity->snapshots.size = (uint32_t)proxy->history->read.load.snapshot.state.size;
		entity->snapshots.events = proxy->history->read.cached_events;
		entity->snapshots.bytes = 0;
		proxy->retry_save_at = 0;
	}
	entity->snapshots.events += (uint32_t)events;
	entity->snapshots.bytes += bytes;
	entity->last_offset = offset > entity->last_offset ? offset : entity->last_offset;
	if (proxy->whole) {
		entity->seq = proxy->seq;
		const struct ac_host *host = proxy->shard->host;
		const bool is_cached = proxy->history->read.is_cached;
		const bool evicts = rt_thread_now_ms(host->thread) < host->proxies.caches_until_ms;
		proxy->cache_turns =
			is_cached || (evicts && proxy->seq >= CACHE_EVENTS) ? CACHE_TURNS : 0;
		ac_entity_count_load(entity, is_cached);
	}
}

/* The events before first_seq have expired. Returns true if a new state can begin there. */
static bool history_skip(struct ac_proxy *proxy, uint64_t first_seq)
{
	if (first_seq > proxy->upto_seq) {
		ac_proxy_unassign(proxy);
		ac_stream_fail_expired(ac_calls_take(&proxy->calls), first_seq);
		return false;
	}
	if (proxy->begun) {
		ac_proxy_restart_state(proxy);
		return false;
	}
	proxy->seq = first_seq - 1;
	return true;
}

/* Returns the last sequence number that the next turn may replay. The session's batch limit may
 * have been measured on calls that are cheaper than this type's `evolve`. So the first turn of a
 * history has few events, and each later one at most doubles the number sent. */
static uint64_t history_turn_end(const struct ac_proxy *proxy)
{
	const uint64_t fitting =
		(uint64_t)ac_session_batch_limit(proxy->assignment.session) * EVENTS_A_CALL;
	uint64_t count =
		proxy->history->sent_count < fitting ? proxy->history->sent_count : fitting;
	if (ac_call_is_state_check(proxy->calls.first)) {
		count = CHECK_EVENTS;
	} else if (count < LOAD_EVENTS || proxy->is_standby) {
		count = LOAD_EVENTS;
	}
	return proxy->seq + count < proxy->upto_seq ? proxy->seq + count : proxy->upto_seq;
}

/* Adds the page's next events to the turn. Returns false as turn_put_record does. */
static bool turn_put_page(
	struct ac_proxy *proxy, struct pr_buffer *text, size_t *out_bytes, uint64_t *out_offset)
{
	struct ac_history *history = proxy->history;
	const uint64_t last_seq = history_turn_end(proxy);
	size_t next = history->has_rest ? history->cursor : 0;
	struct rt_bytes record;
	history->has_rest = false;
	while (proxy->seq < last_seq && ac_read_next(&history->read, &next, out_offset, &record)) {
		if (!turn_put_record(proxy, text, record, last_seq)) {
			return false;
		}
		history->cursor = next - 1;
		history->has_rest = proxy->seq == last_seq && last_seq < proxy->upto_seq;
		*out_bytes += history->has_rest ? 0 : record.size;
	}
	return true;
}

static void history_send(struct ac_proxy *proxy, struct ac_read *read)
{
	struct ac_history *history = proxy->history;
	struct ps_snapshot *snapshot = &read->load.snapshot;
	if (!read->load.has_snapshot) {
		*snapshot = (struct ps_snapshot){0};
	}
	proxy->seq = proxy->begun ? proxy->seq : snapshot->seq;
	const uint64_t first_seq =
		proxy->seq < proxy->upto_seq ? ac_read_skips_to(read, proxy->seq) : 0;
	if (first_seq != 0 && !history_skip(proxy, first_seq)) {
		return;
	}
	struct pr_buffer *text = turn_begin(proxy);
	proxy->restoring = read->load.has_snapshot && first_seq == 0 && !proxy->begun;
	pr_buffer_bytes(
		text, TURN_SNAPSHOT, proxy->restoring ? snapshot->state : (struct rt_bytes){0});
	pr_buffer_varint(text, TURN_FRESH, first_seq != 0);
	uint64_t before = proxy->seq, offset = snapshot->offset;
	size_t bytes = 0;
	if (!turn_put_page(proxy, text, &bytes, &offset)) {
		return;
	}
	history->sent_count += proxy->seq - before;
	proxy->had_snapshot = proxy->had_snapshot || proxy->restoring;
	proxy->whole = (!read->load.more && !history->has_rest) || proxy->seq == proxy->upto_seq;
	if (proxy->whole && proxy->entity != NULL && proxy->seq < proxy->entity->seq) {
		history_has_gap(proxy);
		return;
	}
	if (proxy->entity != NULL) {
		history_tell(proxy, proxy->seq - before, bytes, offset);
	}
	if (proxy->whole) {
		ac_proxy_end_read(proxy);
		turn_put_asks(proxy, text);
	}
	if (proxy->seq > 0 || proxy->asked.count > 0) {
		turn_give(proxy, text, proxy->seq - before);
	}
}

static void history_free(struct ac_history *history)
{
	ac_read_done(&history->read);
	free(history);
}

static void history_page_read(struct ac_read *read)
{
	struct ac_history *history = (struct ac_history *)read;
	struct ac_proxy *proxy = history->proxy;
	if (proxy == NULL) {
		history_free(history);
		return;
	}
	ac_proxy_enter(proxy);
	if (read->load.err != RT_OK) {
		struct rt_errinfo info = read->load.info;
		(void)rt_errinfo_wrap(&info, read->load.err, "entity cannot be read");
		ac_proxy_fail_all(proxy, TROUPE__CODE__CODE_UNAVAILABLE, info.text);
	} else if (read->deleted.time_ms != 0) {
		const struct ac_deleted deleted = read->deleted;
		if (proxy->entity != NULL) {
			ac_deletion_note(proxy->entity, &deleted);
		}
		ac_proxy_answer_deleted(proxy, &deleted);
	} else if (proxy->calls.first->operation == AC_OP_RETRACT && proxy->entity != NULL &&
		   !proxy->begun && ac_read_last_seq(read) >= proxy->entity->seq) {
		ac_proxy_retract(proxy, ac_read_last_seq(read));
	} else if (!ac_catalog_mark_is_reached(proxy->shard)) {
		/* During the read, this node, if it is a follower, may have received records that
		 * were written by a release which its copy of the catalog does not have yet. */
		ac_proxy_unassign(proxy);
	} else if (read->load.has_snapshot && !ac_release_takes_snapshot(proxy->assignment.type,
						      read->load.snapshot.version)) {
		ac_proxy_set_phase(proxy, AC_PROXY_READING);
		ac_read_from(read, proxy->shard->host, 1);
	} else {
		history_send(proxy, read);
	}
	ac_proxy_leave(proxy);
}

/* Sends the entity's cached state, and returns true. Otherwise sets *out_place. */
static bool history_send_cached(struct ac_proxy *proxy, struct ac_state_place *out_place)
{
	const struct ac_call *call = proxy->calls.first;
	uint8_t pid[PS_PID_MAX];
	struct ps_state cached;
	/* Of the single reads, only a state check asks for what the entity's next call would
	 * get. */
	if (proxy->entity == NULL && !(proxy->shard->leading && proxy->upto_seq == UINT64_MAX &&
					     rt_bytes_is(call->in.by, AC_HELD_STATE_BY))) {
		return false;
	}
	if (!ac_state_cache_get(
		    proxy->shard, ac_call_pid(call, pid), call->hash, &cached, out_place) ||
		!ac_release_takes_snapshot(proxy->assignment.type, cached.snapshot.version)) {
		return false;
	}
	cached.snapshot.state = rt_bytes_dup(cached.snapshot.state);
	ac_read_take_cached(&proxy->history->read, &cached);
	history_send(proxy, &proxy->history->read);
	return true;
}

void ac_proxy_read(struct ac_proxy *proxy)
{
	struct ac_history *history = proxy->history;
	const struct ac_call *call = proxy->calls.first;
	uint8_t pid[PS_PID_MAX];
	if (history != NULL && history->has_rest) {
		history_send(proxy, &history->read);
		return;
	}
	if (history != NULL) {
		ac_proxy_set_phase(proxy, AC_PROXY_READING);
		ac_read_from(&history->read, proxy->shard->host, history->read.load.next_seq);
		return;
	}
	history = proxy->history = RT_MUST(malloc(sizeof(*history)));
	*history = (struct ac_history){.proxy = proxy};
	/* A state that has begun without a history is that of a promoted standby. */
	const uint64_t from_seq = proxy->begun ? proxy->seq + 1 : proxy->from_seq;
	const bool restores = !proxy->replays && from_seq == 0 &&
			      ac_type_aggregate(proxy->assignment.type)->snapshot_version != 0;
	struct ac_state_place place = {0};
	if (restores && history_send_cached(proxy, &place)) {
		return;
	}
	ac_proxy_set_phase(proxy, AC_PROXY_READING);
	ac_read_init(&history->read, proxy->shard, ac_call_pid(call, pid), call->hash);
	history->read.done = history_page_read;
	history->read.load.max_bytes = PAGE_BYTES;
	history->read.load.upto_seq = proxy->upto_seq;
	history->read.load.from_seq = from_seq != 0 ? from_seq : 1;
	history->read.load.want_snapshot = restores;
	history->read.cached = place;
	history->read.trial = proxy->trial;
	ac_read_start(&history->read, proxy->shard->host);
}

void ac_proxy_end_read(struct ac_proxy *proxy)
{
	if (proxy->phase == AC_PROXY_READING) {
		proxy->history->proxy = NULL;
	} else if (proxy->history != NULL) {
		history_free(proxy->history);
	}
	proxy->history = NULL;
}
