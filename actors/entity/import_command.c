/* import_command.c - the built-in command "$Import", which appends many records of a history that
 * happened elsewhere (actors/call/copy_command.h). */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/declared.h"
#include "actors/catalog/features.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/entity.h"
#include "actors/module/crash_blame.h"
#include "proto/event_page.h"
#include "proto/json_value.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

struct import_record {
	uint64_t first_seq, time_ms;
	struct rt_bytes metadata, traceparent;
	struct ps_event_out *events;
	uint32_t event_count;
	enum ps_boundary boundary;
};

/* The state of one $Import call. The records borrow the call's payload. */
struct importing {
	struct ac_entity *entity;
	struct ac_call *call;
	struct rt_arena arena;
	struct import_record *records;
	struct ps_event_out *events;
	uint32_t record_count, event_count;
	uint64_t seq; /* sequence number of the last accepted event */
	bool evolved; /* `evolve` has applied an imported event to the entity's state */
	struct rt_errinfo info;
};

static rt_err import_begin_record(struct importing *all, const struct pr_event *event)
{
	struct pr_metadata metadata;
	struct pr_trace trace;
	if (event->time_ms == 0 || event->time_ms >= PS_SEQ_MAX) {
		return rt_errinfo_set(&all->info, RT_E_INVAL, "its time is out of range");
	}
	if (pr_metadata_parse(event->metadata, &metadata, &all->info) != RT_OK) {
		return rt_errinfo_wrap(&all->info, RT_E_INVAL, "metadata");
	}
	if (event->traceparent.size > 0 && (event->traceparent.size != PR_TRACE_CHARS ||
						   !pr_trace_read(event->traceparent, &trace))) {
		return rt_errinfo_set(&all->info, RT_E_INVAL, "its traceparent is invalid");
	}
	all->records[all->record_count++] = (struct import_record){.first_seq = event->seq,
		.time_ms = event->time_ms,
		.metadata = event->metadata,
		.traceparent = event->traceparent,
		.events = &all->events[all->event_count],
		.boundary = rt_bytes_is(event->by, AC_RETENTION_BY) ? PS_BOUNDARY_BEGINS
								    : PS_BOUNDARY_NONE};
	return RT_OK;
}

static rt_err import_take_tags(
	struct importing *all, struct rt_bytes rest, struct ps_event_out *out)
{
	struct rt_bytes tags[AC_TAGS_MAX], tag;
	while (pr_event_next_tag(&rest, &tag)) {
		if (out->tag_count == AC_TAGS_MAX || tag.size == 0 || tag.size > AC_TAG_MAX) {
			return rt_errinfo_set(&all->info, RT_E_INVAL,
				"it may have at most %u tags, of 1 to %u bytes", AC_TAGS_MAX,
				AC_TAG_MAX);
		}
		tags[out->tag_count++] = tag;
	}
	if (out->tag_count > 0) {
		out->tags = RT_MUST(rt_arena_copy(&all->arena, tags, out->tag_count * sizeof(tag)));
	}
	return RT_OK;
}

/* Applies an imported event to an entity whose aggregate runs in the node. If the event has no
 * tags, it gets those that the aggregate assigns. */
static rt_err import_evolve(
	struct importing *all, const struct pr_event *given, struct ps_event_out *out)
{
	struct ac_entity *entity = all->entity;
	const struct ps_event stored = {
		.manifest = given->manifest, .version = given->version, .payload = given->payload};
	struct troupe_event event = {
		.seq = given->seq, .time_ms = all->records[all->record_count - 1].time_ms};
	entity->shard->host->codec.id = all->call->in.id;
	RT_TRY(ac_codec_read(
		&entity->shard->host->codec, entity->type, &stored, &event, &all->info));
	all->evolved = true;
	size_t *last = ac_memory_account(&entity->memory);
	ac_blame_call("evolve", entity->aggregate, &all->call->in, entity->seq);
	const bool good = entity->aggregate->evolve(entity->state, &event);
	rt_crash_leave();
	ac_memory_account(last);
	const char *wrong = !good ? "it contradicts the state that the earlier events give"
			    : out->tag_count == 0
				    ? ac_decision_tag(entity, all->call, &event, &all->arena, out)
				    : NULL;
	return wrong == NULL ? RT_OK : rt_errinfo_set(&all->info, RT_E_INVAL, "%s", wrong);
}

/* Checks that readers can parse the event of a worker's aggregate. JSON is printed as it is stored,
 * so it must be one line. */
static rt_err import_check_payload(struct importing *all, const struct pr_event *event)
{
	const struct ac_type *type = all->entity->type;
	struct rt_bytes text = event->payload;
	uint64_t hash;
	int index;
	RT_TRY(ac_type_reads(type, event->manifest, event->version, &index, &all->info));
	if (ac_type_declaration(type)->protobuf) {
		const struct troupe_event_type *known = &ac_type_aggregate(type)->events[index];
		return pr_validate(event->version == known->version
					   ? known->message
					   : ac_event_upcaster(known, event->version)->from,
			text, &all->info);
	}
	if (!ac_codec_is_json(text) || text.data[text.size - 1] != '}' ||
		memchr(text.data, '\n', text.size) != NULL ||
		memchr(text.data, '\r', text.size) != NULL) {
		return rt_errinfo_set(
			&all->info, RT_E_INVAL, "it is not a JSON object on one line");
	}
	return pr_json_take_object(&all->arena, &text, &hash, &all->info);
}

static rt_err import_take_event(struct importing *all, const struct pr_event *event, bool is_last)
{
	const bool deletes = is_last && ac_event_is_deleted(event->manifest);
	const bool may_skip = all->seq == 0 && event->seq > 0 && event->seq < PS_SEQ_MAX / 2 &&
			      (deletes || rt_bytes_is(event->by, AC_RETENTION_BY));
	if (event->seq != all->seq + 1 && !may_skip) {
		return rt_errinfo_set(
			&all->info, RT_E_INVAL, "it does not follow event %" PRIu64, all->seq);
	}
	if (event->index == 0 || all->record_count == 0 ||
		all->records[all->record_count - 1].event_count == AC_EMIT_MAX) {
		RT_TRY(import_begin_record(all, event));
	}
	struct import_record *record = &all->records[all->record_count - 1];
	struct ps_event_out *out = &all->events[all->event_count++];
	record->event_count++;
	all->seq = event->seq;
	if (deletes) {
		*out = ac_deletion_event();
		record->boundary = PS_BOUNDARY_ENDS;
		return RT_OK;
	}
	*out = (struct ps_event_out){
		.manifest = event->manifest, .version = event->version, .payload = event->payload};
	RT_TRY(import_take_tags(all, event->tags, out));
	return all->entity->proxy == NULL ? import_evolve(all, event, out)
					  : import_check_payload(all, event);
}

/* Checks all events, and groups them into records. Writes nothing. */
static rt_err import_take_page(struct importing *all)
{
	struct rt_bytes rest = all->call->in.payload;
	struct pr_page page;
	struct pr_event event;
	if (all->call->in.json || !pr_page_read(rest, &page) ||
		page.events > AC_IMPORT_EVENTS_MAX) {
		return rt_errinfo_set(&all->info, RT_E_INVAL,
			"field payload: is not an EventPage of at most %u events",
			AC_IMPORT_EVENTS_MAX);
	}
	all->records =
		RT_MUST(rt_arena_alloc(&all->arena, page.events * sizeof(*all->records) + 1));
	all->events = RT_MUST(rt_arena_alloc(&all->arena, page.events * sizeof(*all->events) + 1));
	for (uint32_t i = 0; i < page.events; i++) {
		if (pr_page_next(&rest, &event) != 1) {
			return rt_errinfo_set(
				&all->info, RT_E_INVAL, "field payload: has a malformed event");
		}
		const rt_err err = import_take_event(all, &event, i + 1 == page.events);
		rt_arena_reset(&all->entity->shard->host->codec.arena);
		if (err != RT_OK) {
			all->call->out.seq = event.seq;
			return rt_errinfo_wrap(&all->info, err, "event %" PRIu64, event.seq);
		}
	}
	return RT_OK;
}

/* Appends one record. It can exceed PS_RECORD_MAX only if the aggregate added very many tags. */
static bool import_append(struct importing *all, const struct import_record *record,
	struct ps_record *head, bool is_last)
{
	struct ac_entity *entity = all->entity;
	struct ac_shard *shard = entity->shard;
	head->time_ms = record->time_ms;
	head->first_seq = record->first_seq;
	head->event_count = record->event_count;
	head->traceparent = record->traceparent;
	head->metadata = record->metadata;
	head->boundary = record->boundary;
	head->catalog_mark = entity->proxy != NULL ? ac_catalog_mark_next(shard) : 0;
	const size_t size = ps_record_size(head, record->events);
	const uint64_t offset =
		size > PS_RECORD_MAX ? 0 : ac_shard_append(shard, head, record->events);
	if (offset == 0) {
		return false;
	}
	entity->seq = record->first_seq - 1;
	ac_decision_note(entity, offset, head, size);
	ac_count(&shard->host->count.events, record->event_count);
	ac_shard_hold(shard, AC_PENDING_RECORD, offset, entity, is_last ? all->call : NULL);
	return true;
}

/* Returns false if not all records were appended. The caller must then respond to the call. */
static bool import_write(struct importing *all)
{
	struct ac_entity *entity = all->entity;
	struct ac_call *call = all->call;
	const char *prefix =
		rt_bytes_is(call->in.name, AC_IMPORT_COMMAND) ? AC_COPY_BY : AC_REACT_BY;
	char by[PS_BY_MAX + 1], carry_by[PS_BY_MAX + 1];
	uint8_t now[AC_COPY_TIME_BYTES];
	rt_put_le(now, ac_host_wall_ms(entity->shard->host), sizeof(now));
	snprintf(by, sizeof(by), "%s%.*s", prefix, RT_BYTES_ARG(call->in.by));
	snprintf(carry_by, sizeof(carry_by), "%s" AC_RETENTION_BY, prefix);
	struct ps_record head = {.term = entity->shard->term,
		.kind = PS_KIND_COMMAND,
		.pid = ac_entity_pid(entity),
		.answer = rt_bytes_of(now, sizeof(now))};
	char places[PR_SHARD_OFFSETS_BYTES];
	head.depends_on = ac_decision_depends_on(call, places);
	if (rt_bytes_is(call->in.name, AC_RETRACT_COMMAND)) {
		snprintf(by, sizeof(by), AC_RETRACT_BY);
	}
	for (uint32_t i = 0; i < all->record_count; i++) {
		const struct import_record *record = &all->records[i];
		head.by = rt_bytes_str(record->boundary == PS_BOUNDARY_BEGINS ? carry_by : by);
		if (!import_append(all, record, &head, i + 1 == all->record_count)) {
			return false;
		}
	}
	call->out.offset = entity->last_offset;
	call->out.seq = entity->seq;
	call->out.events = all->event_count;
	return true;
}

static rt_err import_check_entity(struct importing *all)
{
	const struct ac_entity *entity = all->entity;
	const struct ac_host *host = entity->shard->host;
	if (!ac_feature_is_on(host->codec.registry, AC_FEATURE_IMPORT)) {
		return rt_errinfo_set(&all->info, RT_E_VERSION,
			"nothing can be imported yet; run `troupe cluster upgrade` once every node "
			"has version 0.14.0 or later");
	}
	return entity->shard->index == ps_store_shard_count(host->store) || entity->pid[0] == '$'
		       ? rt_errinfo_set(&all->info, RT_E_INVAL,
				 "the cluster's own entities cannot be imported")
		       : RT_OK;
}

void ac_import_command_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct importing all = {.entity = entity, .call = call, .seq = entity->seq};
	if (ac_blame_refuses_decision(call, entity->seq)) {
		ac_answer(entity->shard->host, call);
		return;
	}
	rt_arena_init(&all.arena, 0, 0);
	const bool is_valid = import_check_entity(&all) == RT_OK && import_take_page(&all) == RT_OK;
	const bool is_written = is_valid && all.record_count > 0 && import_write(&all);
	rt_arena_done(&all.arena);
	if (is_written) {
		if (all.evolved) {
			ac_snapshot_if_due(entity);
		}
		return;
	}
	if (!is_valid) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", all.info.text);
	} else if (all.record_count > 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNKNOWN,
			"no memory for a record, or it is over 1 MiB");
	}
	/* The state in memory may include imported events that were not written to the log. */
	entity->reload = entity->reload || all.evolved;
	ac_decision_answer(entity, call);
	if (all.evolved) {
		ac_entity_update(entity);
	}
}
