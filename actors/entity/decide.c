/* decide.c - runs one command on an entity: checks its command id and expected version, calls the
 * aggregate's decide and evolve functions, and appends the record to the shard's log. */
#include <inttypes.h>

#include "actors/call/content_hash.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/call/together_calls.h"
#include "actors/catalog/never_alone.h"
#include "actors/catalog/unknown_names.h"
#include "actors/entity/carry.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/import_hold.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "actors/module/crash_blame.h"
#include "actors/module/plans.h"
#include "proto/metadata.h"
#include "proto/shard_offsets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

_Static_assert(PS_DEPENDS_MAX >= PR_SHARD_OFFSETS_BYTES, "a record holds what a call may name");
_Static_assert(PS_EVENTS_MAX >= AC_EMIT_MAX, "a record holds what a decide may emit");

void ac_decision_answer(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_shard *shard = entity->shard;
	if (entity->last_offset <= shard->committed) {
		ac_shard_answer(shard, call);
	} else {
		ac_shard_hold(shard, AC_PENDING_HELD, entity->last_offset, entity, call);
	}
}

static void decision_defect(struct ac_entity *entity, struct ac_call *call, const char *what)
{
	ac_reply_defect(call, entity->aggregate, what);
	ac_answer(entity->shard->host, call);
}

const char *ac_decision_tag(const struct ac_entity *entity, const struct ac_call *call,
	const struct troupe_event *event, struct rt_arena *arena, struct ps_event_out *out)
{
	const struct troupe_aggregate *aggregate = entity->aggregate;
	struct troupe_out *tags = &entity->shard->host->codec.scratch;
	if (aggregate->tags == NULL) {
		return NULL;
	}
	ac_out_begin(tags, aggregate);
	ac_blame_call("tags", aggregate, &call->in, entity->seq);
	aggregate->tags(event, tags);
	rt_crash_leave();
	if (tags->defect[0] != '\0') {
		return "the aggregate's tags function added an invalid tag, or too many tags";
	}
	struct rt_bytes *list = rt_arena_alloc(arena, sizeof(*list) * (tags->tag_count + 1));
	for (uint32_t t = 0; t < tags->tag_count; t++) {
		struct rt_bytes tag = ac_out_piece(tags, &tags->tags[t]);
		list[t] = rt_bytes_of(rt_arena_copy(arena, tag.data, tag.size), tag.size);
	}
	out->tags = list;
	out->tag_count = tags->tag_count;
	return NULL;
}

/* Applies the emitted events to the state and fills `events` for the record, tags included. */
static const char *evolve_all(struct ac_entity *entity, const struct ac_call *call,
	uint64_t time_ms, struct ps_event_out *events)
{
	struct ac_host *host = entity->shard->host;
	const struct troupe_aggregate *aggregate = entity->aggregate;
	struct troupe_out *out = &host->out;
	for (uint32_t i = 0; i < out->event_count; i++) {
		const struct ac_piece *piece = &out->events[i];
		const struct troupe_event_type *type = &aggregate->events[piece->index];
		struct rt_bytes payload = ac_out_piece(out, piece);
		events[i] = (struct ps_event_out){.manifest = rt_bytes_str(type->name),
			.version = type->version,
			.payload = payload};
		struct troupe_event event = {
			.index = piece->index, .seq = entity->seq + 1 + i, .time_ms = time_ms};
		event.message = protobuf_c_message_unpack(
			type->message, &host->codec.allocator, payload.size, payload.data);
		if (event.message == NULL) {
			return "an emitted event cannot be read back";
		}
		ac_blame_call("evolve", aggregate, &call->in, entity->seq);
		bool good = aggregate->evolve(entity->state, &event);
		rt_crash_leave();
		if (!good) {
			return "evolve contradicts an event that decide emitted";
		}
		const char *wrong =
			ac_decision_tag(entity, call, &event, &host->codec.arena, &events[i]);
		if (wrong != NULL) {
			return wrong;
		}
	}
	return NULL;
}

struct rt_bytes ac_decision_depends_on(
	const struct ac_call *call, char text[PR_SHARD_OFFSETS_BYTES])
{
	struct pr_shard_offsets places;
	if (call->in.depends_on.size == 0) {
		return (struct rt_bytes){0};
	}
	const char *wrong = pr_shard_offsets_parse(call->in.depends_on, UINT32_MAX, &places);
	RT_ASSERT(wrong == NULL);
	return rt_bytes_of(text, pr_shard_offsets_print(&places, text));
}

rt_err ac_decision_plan(struct ac_entity *entity, const struct ac_call *call, struct rt_bytes plans,
	struct ac_decision *decision, struct rt_errinfo *info)
{
	struct ac_host *host = entity->shard->host;
	const struct ac_time *time = ac_host_time(host);
	uint8_t trace[PR_TRACE_CHARS];
	const struct ac_planning planning = {.type = entity->type,
		.pid = ac_entity_pid(entity),
		.command_id = call->in.command_id,
		.by = call->in.by,
		.traceparent = pr_trace_print(&call->in.trace, trace),
		.metadata = call->in.metadata,
		/* `seq` is part of an effect's idempotency key. Use 0 for an effect that a process
		 * manager requests, so that its key does not depend on the entity's sequence number
		 * when the request arrives. */
		.seq = ac_effect_is_command(call->in.name) ? 0 : entity->seq,
		/* Use the lower bound of the true time if it is earlier: a clock that is ahead must
		 * not delay an effect. */
		.time_ms = time->earliest_ms != 0 && time->earliest_ms < decision->time_ms
				   ? time->earliest_ms
				   : decision->time_ms,
		.after_ms = decision->time_ms + (time->latest_ms - time->wall_ms)};
	return ac_plans_read(&planning, plans, &host->codec.arena, &decision->timers, info);
}

bool ac_decision_is_outdated(struct ac_call *call)
{
	if (call->firing == NULL || !call->firing->over) {
		return false;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_CONFLICT,
		"the timer that sent this command has been cleared or replaced");
	return true;
}

/* Prepends a change to *timers that clears the firing timer. Returns NULL if memory is short. */
static const uint8_t *decision_end_timer(
	struct ac_host *host, const struct ac_call *call, struct rt_bytes *timers)
{
	const struct ps_timer none = {.name = call->firing->name};
	size_t size = ps_timer_size(&none);
	uint8_t *all = rt_arena_alloc(&host->codec.arena, size + timers->size);
	RT_ASSERT(!call->firing->over);
	if (all != NULL) {
		ps_timer_put(all, &none);
		rt_bytes_put(all + size, *timers);
		*timers = rt_bytes_of(all, size + timers->size);
	}
	return all;
}

static enum ps_boundary decision_boundary(
	const struct ac_call *call, const struct ac_decision *decision)
{
	if (decision->event_count == 0) {
		return PS_BOUNDARY_NONE;
	}
	if (ac_event_is_deleted(decision->events[decision->event_count - 1].manifest)) {
		return PS_BOUNDARY_ENDS;
	}
	return call->in.by.size > 0 && rt_bytes_is(call->in.by, AC_RETENTION_BY)
		       ? PS_BOUNDARY_BEGINS
		       : PS_BOUNDARY_NONE;
}

const char *ac_decision_write(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct ac_decision *decision)
{
	struct ac_shard *shard = entity->shard;
	struct ac_host *host = shard->host;
	char places[PR_SHARD_OFFSETS_BYTES];
	uint8_t trace[PR_TRACE_CHARS];
	struct ps_record head = {.term = shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = decision->time_ms,
		.pid = ac_entity_pid(entity),
		.first_seq = entity->seq + 1,
		.command_id = call->in.command_id,
		.event_count = decision->event_count,
		.answer = decision->reply,
		.refusal = rt_bytes_str(decision->refusal != NULL ? decision->refusal : ""),
		.content = decision->content,
		.by = call->in.by,
		.permissions = call->in.permissions,
		.fingerprint = call->in.fingerprint,
		.traceparent = pr_trace_print(&call->in.trace, trace),
		/* A record without events gets no metadata, because an erasure finds records only
		 * by their events. */
		.metadata = decision->event_count > 0 ? call->in.metadata : (struct rt_bytes){0},
		.depends_on = ac_decision_depends_on(call, places),
		.timers = decision->timers,
		.boundary = decision_boundary(call, decision),
		.catalog_mark = entity->proxy != NULL ? ac_catalog_mark_next(shard) : 0};
	/* The record of a carry command, which restates the state before old events expire, lists
	 * the people whose personal data the entity holds. The sweep that sends the command passes
	 * this list in `position`, which commands do not otherwise use. */
	head.owners = head.boundary == PS_BOUNDARY_BEGINS ? call->in.position : decision->owners;
	if (call->firing != NULL && decision_end_timer(host, call, &head.timers) == NULL) {
		return "no memory for the record";
	}
	if (ps_record_size(&head, decision->events) > PS_RECORD_MAX) {
		return "the record of one command is over 1 MiB";
	}
	return call->part != NULL ? call->part->write(entity, call, &head, decision)
				  : ac_decision_append(entity, call, key, &head, decision);
}

void ac_decision_note(
	struct ac_entity *entity, uint64_t offset, const struct ps_record *head, size_t size)
{
	entity->last_offset = offset;
	entity->seq += head->event_count;
	entity->snapshots.events += head->event_count;
	entity->snapshots.bytes += size;
	if (head->boundary == PS_BOUNDARY_ENDS) {
		ac_deletion_note(entity, &(struct ac_deleted){head->time_ms, entity->seq, offset});
	}
}

const char *ac_decision_append(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct ps_record *head, const struct ac_decision *decision)
{
	struct ac_shard *shard = entity->shard;
	uint64_t offset = ac_shard_append(shard, head, decision->events);
	if (offset == 0) {
		return "no memory for the record";
	}
	ac_dedupe_add(&shard->dedupe, key, offset);
	ac_decision_note(entity, offset, head, decision->size);
	ac_count(&shard->host->count.events, decision->event_count);
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.offset = offset;
	call->out.seq = entity->seq;
	call->out.events = decision->event_count;
	ac_reply_put(call, decision->reply_type, decision->reply, decision->refusal);
	ac_shard_hold(shard, AC_PENDING_RECORD, offset, entity, call);
	return NULL;
}

/* A command that changes nothing is stored too, because a late retry could otherwise have an
 * effect. An id generated for this one call (`made`) has no late retry, and skipping its write is
 * four times as fast. A refusal is stored only if the caller asks for that (`settled`). */
bool ac_decision_is_kept(const struct ac_call *call, const struct ac_decision *decision)
{
	return call->in.settled ||
	       (decision->refusal == NULL &&
		       (decision->event_count > 0 || decision->timers.size > 0 || !call->in.made));
}

bool ac_decision_is_expected(struct ac_call *call, uint64_t seq)
{
	if (call->in.expected != 0 && call->in.expected - 1 != seq) {
		ac_call_fail(call, TROUPE__CODE__CODE_CONFLICT,
			"expected sequence number %" PRIu64 ", it is %" PRIu64,
			call->in.expected - 1, seq);
		return false;
	}
	return true;
}

bool ac_decision_has_company(const struct ac_type *type, struct ac_call *call)
{
	if (call->part != NULL || !ac_type_is_never_alone(type, call->in.name)) {
		return true;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, AC_NEVER_ALONE,
		RT_BYTES_ARG(call->in.name), RT_BYTES_ARG(call->in.type));
	return false;
}

/* Returns the command's random number: a keyed hash of its entity, name, command id, fingerprint
 * and token name. So reusing the command id with another token or command reveals nothing about
 * this number. */
uint64_t ac_decision_random(const struct ac_shard *shard, const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	const struct rt_bytes parts[] = {in->type, in->id, in->name, in->by, in->command_id};
	uint8_t text[8 + sizeof(parts) / sizeof(parts[0]) * (1 + PR_ID_MAX)], *at = text;
	at = rt_put_le(at, in->fingerprint, 8);
	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
		size_t size = parts[i].size < PR_ID_MAX ? parts[i].size : PR_ID_MAX;
		*at++ = (uint8_t)size;
		at = rt_bytes_put(at, rt_bytes_of(parts[i].data, size));
	}
	return rt_hash_keyed(shard->secret, text, (size_t)(at - text));
}

static void decision_apply(struct ac_entity *entity, struct ac_call *call, const struct ac_key *key,
	struct ac_decision *decision)
{
	struct ps_event_out *events = rt_arena_alloc(
		&entity->shard->host->codec.arena, decision->event_count * sizeof(*events) + 1);
	const struct rt_bytes before =
		call->in.by.size > 0 ? ac_carry_save(entity, call) : (struct rt_bytes){0};
	size_t *last = ac_memory_account(&entity->memory);
	const char *wrong = events == NULL ? "the command emitted too many events"
					   : evolve_all(entity, call, decision->time_ms, events);
	ac_memory_account(last);
	if (before.size > 0 && wrong == NULL && decision->event_count > 0 &&
		ac_carry_changes_state(call, before, ac_carry_save(entity, call),
			(struct ac_carry_event){events[decision->event_count - 1].manifest,
				entity->seq + decision->event_count, decision->time_ms})) {
		entity->reload = true;
		ac_answer(entity->shard->host, call);
		ac_entity_update(entity);
		return;
	}
	if (wrong == NULL && entity->shard->host->out.deletes && decision->refusal == NULL) {
		events[decision->event_count - 1] = ac_deletion_event();
	}
	decision->events = events;
	wrong = wrong != NULL ? wrong : ac_decision_write(entity, call, key, decision);
	if (wrong == NULL) {
		ac_snapshot_if_due(entity);
		return;
	}
	entity->reload = true; /* The state in memory may include events that were not written. */
	decision_defect(entity, call, wrong);
	ac_entity_update(entity);
}

/* Carries out the decision that `decide` has left in host->out: writes it to the log or, if it
 * needs no record, only sends the response. */
static void decision_carry_out(struct ac_entity *entity, struct ac_call *call,
	const struct ac_key *key, const struct troupe_command *command, bool accepted)
{
	struct ac_host *host = entity->shard->host;
	struct troupe_out *out = &host->out;
	struct ac_decision decision = {.size = out->size, .time_ms = command->time_ms};
	struct rt_errinfo info;
	if (!accepted || out->refused) {
		decision.refusal = out->refusal[0] != '\0' ? out->refusal : "refused";
		out->event_count = 0; /* Drop any events emitted before the refusal. */
		ac_count(&host->count.refused, 1);
	}
	const bool deletes = out->deletes && decision.refusal == NULL;
	decision.event_count = out->event_count + deletes;
	if (out->has_reply) {
		decision.reply = ac_out_piece(out, &out->reply);
		decision.reply_type = entity->aggregate->commands[command->index].reply;
	}
	if (out->defect[0] != '\0') {
		decision_defect(entity, call, out->defect);
	} else if (deletes && out->event_count == AC_EMIT_MAX) {
		decision_defect(
			entity, call, "a command that deletes its entity has too many events");
	} else if (deletes && ac_deletion_check(entity) != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", ac_deletion_check(entity));
		ac_answer(host, call);
	} else if (decision.refusal == NULL &&
		   ac_carry_has_more_than_events(call, deletes, out->plans_size > 0)) {
		ac_answer(host, call);
	} else if (out->plans_size > 0 && decision.refusal == NULL &&
		   ac_decision_plan(entity, call, rt_bytes_of(out->plans, out->plans_size),
			   &decision, &info) != RT_OK) {
		decision_defect(entity, call, info.text);
	} else if (ac_decision_is_kept(call, &decision)) {
		decision.content = ac_content_of(&host->codec.arena, &call->in, command->message);
		decision_apply(entity, call, key, &decision);
	} else {
		ac_reply_put(call, decision.reply_type, decision.reply, decision.refusal);
		ac_decision_answer(entity, call);
	}
}

bool ac_entity_is_builtin_command(const struct ac_call *call)
{
	return call->in.kind == TROUPE__KIND__KIND_COMMAND &&
	       (ac_copy_is_command(call->in.name) || ac_effect_is_command(call->in.name) ||
		       ac_delete_is_command(call->in.name) ||
		       rt_bytes_is(call->in.name, AC_PIN_COMMAND));
}

static void decision_make(struct ac_entity *entity, struct ac_call *call, const struct ac_key *key)
{
	struct ac_host *host = entity->shard->host;
	int index = ac_type_command(entity->type, call->in.name);
	if (index < 0 && !ac_entity_is_builtin_command(call)) {
		ac_unknown_name_fail(entity->type, call);
		ac_answer(host, call);
		return;
	}
	call->out.seq = entity->seq;
	if (!ac_decision_is_expected(call, entity->seq)) {
		ac_decision_answer(entity, call);
		return;
	}
	if (index < 0) {
		ac_entity_handle_builtin(entity, call);
		return;
	}
	const struct troupe_command_type *type = &entity->aggregate->commands[index];
	ProtobufCMessage *message = ac_payload_read(&host->codec, call, type->message);
	if (message == NULL || !ac_payload_is_whole(call, message) ||
		!ac_decision_has_company(entity->type, call) ||
		ac_blame_refuses_decision(call, entity->seq)) {
		ac_answer(host, call);
		return;
	}
	char metadata[PR_METADATA_BYTES];
	struct troupe_command command = {.message = message,
		.index = (uint32_t)index,
		.entity_id = ac_entity_id(entity),
		.command_id = call->in.command_id.data,
		.command_id_size = call->in.command_id.size,
		.time_ms = ac_call_time_ms(call, ac_host_wall_ms(host)),
		.random = ac_decision_random(entity->shard, call),
		.metadata = pr_metadata_string(call->in.metadata, metadata)};
	ac_out_begin(&host->out, entity->aggregate);
	ac_blame_call("decide", entity->aggregate, &call->in, entity->seq);
	bool accepted = entity->aggregate->decide(entity->state, &command, &host->out);
	rt_crash_leave();
	decision_carry_out(entity, call, key, &command, accepted);
}

/* Returns true if the command id was, or may have been, seen before. ac_repeat_lookup then owns the
 * call, which gets the original response or is handled again after a disk lookup. */
static bool decision_take_repeat(
	struct ac_entity *entity, struct ac_call *call, const struct ac_key *key)
{
	struct ac_shard *shard = entity->shard;
	uint64_t offset = 0;
	/* Skip the lookup if the command is already known to be new. */
	bool looked =
		call->id_is_new || (call->part != NULL && call->part->lookup == AC_PART_NEVER);
	call->id_is_new = false;
	enum ac_seen seen = looked ? AC_SEEN_NEVER : ac_dedupe_find(&shard->dedupe, key, &offset);
	/* The filters cover only the window. An inlet may know that its message is newer. */
	if (!looked && seen == AC_SEEN_NEVER && ps_id_is_lasting(key->id) &&
		(call->in.after > shard->tail ||
			shard->tail - call->in.after >= PS_DEDUPE_WINDOW)) {
		seen = AC_SEEN_PERHAPS;
	}
	if (seen != AC_SEEN_NEVER) {
		ac_count(&shard->host->count.id_lookups, seen == AC_SEEN_PERHAPS);
		ac_repeat_lookup(entity, call, offset);
	}
	return seen != AC_SEEN_NEVER;
}

/* Returns true, and fails the call with GONE, if the call is a transaction's part that must not run
 * again and only asks for its stored response. Call it after the lookup of that response has found
 * nothing. An inlet asks the same with an `expected` that no entity has. */
static bool decision_is_only_lookup(struct ac_call *call)
{
	if (call->in.expected == PS_SEQ_MAX && ps_id_is_lasting(call->in.command_id)) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_CONFLICT, "the entity has not got this message");
		return true;
	}
	if (call->part == NULL || call->part->lookup != AC_PART_ONLY_LOOKUP) {
		return false;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_GONE, "the response is no longer stored");
	return true;
}

static void decision_query(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	/* A consumer that queries a deleted entity must get on, since an import waits for it. */
	const bool is_held = entity->deleted_ms == 0 && entity->shard->replaced.count > 0 &&
			     ac_import_holds_back(entity->shard, call);
	if (entity->deleted_ms != 0) {
		ac_deletion_answer(entity, call);
	} else if (!is_held && entity->proxy != NULL) {
		ac_proxy_add(entity->proxy, call);
	} else if (!is_held && ac_query(host, entity->type, entity->state, entity->seq, call)) {
		ac_decision_answer(entity, call);
	} else {
		ac_answer(host, call);
	}
}

void ac_entity_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	if (call->deadline_ms != 0 && rt_thread_now_ms(host->thread) > call->deadline_ms) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"the call's deadline passed before the entity could run it; nothing was "
			"written");
		ac_answer(host, call);
		return;
	}
	if (ac_shard_refuses_example(entity->shard, entity->type, call)) {
		return;
	}
	call->out.code = TROUPE__CODE__CODE_OK;
	if (entity->proxy != NULL && !ac_proxy_has_capacity(entity->proxy, call)) {
		ac_calls_add_first(&entity->waiting, call);
	} else if (call->in.kind == TROUPE__KIND__KIND_QUERY ||
		   call->in.kind == TROUPE__KIND__KIND_STATE) {
		decision_query(entity, call);
	} else {
		struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
		/* Do not count a command again when it returns from the disk lookup of its command
		 * id. */
		ac_count(&host->count.commands, !call->id_is_new);
		if (call->firing == NULL && decision_take_repeat(entity, call, &key)) {
			/* The lookup of the command id now owns the call. A timer's command skips
			 * the lookup: while the timer is still set, its command cannot have run
			 * yet. */
		} else if (ac_decision_is_outdated(call) || decision_is_only_lookup(call) ||
			   (entity->shard->replaced.count > 0 &&
				   ac_import_holds_back(entity->shard, call))) {
			ac_answer(host, call);
		} else if (host->read_only &&
			   !ac_reserve_take(&host->reserve, ac_reserve_use_of(&call->in),
				   call->in.payload.size)) {
			ac_reply_disk_full(call, host);
			ac_answer(host, call);
		} else if (entity->deleted_ms != 0) {
			ac_deletion_answer(entity, call);
		} else if (entity->proxy != NULL) {
			ac_proxy_add(entity->proxy, call);
		} else {
			decision_make(entity, call, &key);
		}
	}
	rt_arena_reset(&host->codec.arena);
}
