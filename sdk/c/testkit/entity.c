/* entity.c - the entities of a test: applies their events, and runs their commands and queries. */
#include <inttypes.h>

#include "actors/call/together_calls.h"
#include "actors/catalog/never_alone.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "sdk/c/testkit/test.h"

struct tk_entity *tk_entity_of(struct troupe_test *test, const char *type, const char *id)
{
	const struct ac_type *known = ac_registry_find(test->registry, rt_bytes_str(type));
	if (known == NULL) {
		tk_fail("the test has no aggregate \"%s\"", type);
	}
	struct tk_entity *entity = test->entities;
	while (entity != NULL && (entity->type != known || strcmp(entity->id, id) != 0)) {
		entity = entity->next;
	}
	if (entity == NULL) {
		entity = tk_alloc(test, sizeof(*entity));
		*entity = (struct tk_entity){.next = test->entities,
			.test = test,
			.type = known,
			.aggregate = ac_type_aggregate(known),
			.id = tk_copy(test, rt_bytes_str(id)),
			.first = test->log_count,
			.answer = {.found = true, .error = ""}};
		TAILQ_INIT(&entity->timers);
		TAILQ_INIT(&entity->effects);
		entity->state = tk_state_new(entity);
		test->entities = entity;
	}
	return entity;
}

void troupe_test_entity(struct troupe_test *test, const char *type, const char *id)
{
	test->entity = tk_entity_of(test, type, id);
	if (test->is_per_entity) {
		test->answer = test->entity->answer;
	}
}

struct tk_entity *tk_entity_chosen(struct troupe_test *test)
{
	if (test->entity == NULL) {
		tk_fail("this step needs an entity: call troupe_test_entity first");
	}
	return test->entity;
}

/* ---- events ---- */
struct troupe_event tk_event_read(struct tk_entity *entity, const struct ac_projection_event *event)
{
	struct ac_codec *codec = &entity->test->codec;
	struct rt_errinfo info = {0};
	struct troupe_event read = {.seq = event->seq, .time_ms = event->time_ms};
	const struct ps_event stored = {.manifest = rt_bytes_str(event->manifest),
		.version = event->version,
		.payload = event->payload};
	rt_arena_reset(&codec->arena);
	tk_must(ac_codec_read(codec, entity->type, &stored, &read, &info), &info);
	return read;
}

static struct ac_projection_event entity_next_event(
	struct tk_entity *entity, const char *name, uint32_t version, struct rt_bytes payload)
{
	return (struct ac_projection_event){.type = entity->aggregate->name,
		.id = entity->id,
		.manifest = name,
		.depends_on = "",
		.by = entity->test->caller,
		.metadata = entity->test->metadata,
		.version = version,
		.payload = rt_bytes_of(tk_copy(entity->test, payload), payload.size),
		.command_id = rt_bytes_str("given"),
		.seq = entity->seq + 1,
		.offset = entity->test->records + 1,
		.time_ms = entity->test->time_ms};
}

/* Returns the emitted event at this index of the test's `out`. */
static struct ac_projection_event entity_emitted(struct tk_entity *entity, uint32_t index)
{
	const struct troupe_out *out = &entity->test->out;
	const struct troupe_event_type *type = &entity->aggregate->events[out->events[index].index];
	struct ac_projection_event event = entity_next_event(
		entity, type->name, type->version, ac_out_piece(out, &out->events[index]));
	event.index = index;
	return event;
}

static struct ac_projection_event entity_event_of(
	struct tk_entity *entity, const ProtobufCMessage *message)
{
	struct troupe_out *out = &entity->test->out;
	ac_out_begin(out, entity->aggregate);
	troupe_emit(out, message);
	tk_out_check(out);
	return entity_emitted(entity, 0);
}

static void entity_tag_event(struct tk_entity *entity, struct ac_projection_event *event)
{
	struct troupe_out *out = &entity->test->codec.scratch;
	struct troupe_event read = tk_event_read(entity, event);
	ac_out_begin(out, entity->aggregate);
	entity->aggregate->tags(&read, out);
	tk_out_check(out);
	const char **tags = tk_alloc(entity->test, (out->tag_count + 1) * sizeof(*tags));
	for (uint32_t i = 0; i < out->tag_count; i++) {
		tags[i] = tk_copy(entity->test, ac_out_piece(out, &out->tags[i]));
	}
	event->tags = tags;
	event->tag_count = out->tag_count;
}

/* Applies the event and appends it to the log. A node may take a snapshot at any time, so the event
 * is also applied to a state restored from a snapshot, and the two states must agree. */
static void entity_add_event(
	struct tk_entity *entity, struct ac_projection_event event, bool is_past)
{
	struct troupe_test *test = entity->test;
	bool checks = tk_state_is_due(entity);
	struct tk_state *twin = checks ? tk_state_restored(entity) : NULL;
	bool fits = tk_state_evolve(entity->state, &event);
	if (!fits || (twin != NULL && !tk_state_evolve(twin, &event))) {
		tk_fail("evolve returns false for %s%s",
			tk_show(test, tk_event_read(entity, &event).message),
			fits ? ", but only on the state from a snapshot" : "");
	}
	if (checks) {
		tk_state_check_pointers(entity->state);
	}
	if (twin != NULL) {
		tk_state_expect("applying this event to the state from a snapshot does not give "
				"the state from all events",
			entity->state, twin);
		tk_state_free(twin);
	}
	if (entity->aggregate->tags != NULL) {
		entity_tag_event(entity, &event);
	}
	RT_ARRAY_GROW(test->log, test->log_cap, test->log_count + 1);
	test->log[test->log_count++] = (struct tk_event){event, entity, is_past};
	entity->end = test->log_count;
	entity->seq++;
}

void troupe_given(struct troupe_test *test, const ProtobufCMessage *event)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	entity_add_event(entity, entity_event_of(entity, event), true);
	test->records++;
}

void troupe_given_version(
	struct troupe_test *test, const char *name, uint32_t version, const ProtobufCMessage *event)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	name = tk_copy(test, rt_bytes_str(name));
	entity_add_event(
		entity, entity_next_event(entity, name, version, tk_pack(test, event)), true);
	test->records++;
}

void troupe_when_event(struct troupe_test *test, const ProtobufCMessage *event)
{
	tk_begin_when(test);
	troupe_given(test, event);
	test->log[test->log_count - 1].is_past = false;
}

void troupe_when_version(
	struct troupe_test *test, const char *name, uint32_t version, const ProtobufCMessage *event)
{
	tk_begin_when(test);
	troupe_given_version(test, name, version, event);
	test->log[test->log_count - 1].is_past = false;
}

void troupe_then_contradicts(struct troupe_test *test, const ProtobufCMessage *message)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	bool is_snapshot = message->descriptor == entity->aggregate->snapshot;
	struct tk_state *state = is_snapshot ? tk_state_new(entity) : tk_state_replayed(entity);
	bool fits;
	if (is_snapshot) {
		fits = tk_state_restore(
			state, tk_unpack(test, message->descriptor, tk_pack(test, message)));
	} else {
		struct ac_projection_event event = entity_event_of(entity, message);
		fits = tk_state_evolve(state, &event);
	}
	tk_state_free(state);
	if (fits) {
		tk_fail("%s accepts %s, but the test expects it to return false",
			is_snapshot ? "restore" : "evolve", tk_show(test, message));
	}
}

/* ---- commands and queries ---- */
struct entity_ask {
	struct tk_entity *entity;
	const struct tk_call *call;
	const ProtobufCMessageDescriptor *takes, *gives;
	uint32_t index;
	struct rt_bytes command_id;
};

/* Returns true if every field of `given` is also in `declared`, with the same number, type and
 * name. Such a reply can be read as the declared message. */
static bool entity_reply_fits(
	const ProtobufCMessageDescriptor *given, const ProtobufCMessageDescriptor *declared)
{
	for (unsigned i = 0; i < given->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &given->fields[i];
		const ProtobufCFieldDescriptor *same =
			declared == NULL
				? NULL
				: protobuf_c_message_descriptor_get_field(declared, field->id);
		if (same == NULL || same->type != field->type ||
			strcmp(same->name, field->name) != 0) {
			return false;
		}
	}
	return true;
}

/* Runs the command or query once on `state`, and leaves the result in the test's `out`. */
static void entity_ask_once(const struct entity_ask *ask, struct tk_state *state)
{
	const struct troupe_aggregate *aggregate = ask->entity->aggregate;
	struct troupe_test *test = ask->entity->test;
	struct troupe_out *out = &test->out;
	const struct troupe_command command = {
		.message = tk_unpack(test, ask->takes, ask->call->payload),
		.index = ask->index,
		.entity_id = ask->entity->id,
		.command_id = ask->command_id.data,
		.command_id_size = ask->command_id.size,
		.time_ms = test->time_ms,
		.random = test->random,
		.metadata = test->metadata != NULL ? test->metadata : ""};
	ac_out_begin(out, aggregate);
	const void *data = tk_state_enter(state);
	bool accepted = ask->call->is_query
				? aggregate->answer(data, ask->index, command.message, out)
				: aggregate->decide(data, &command, out);
	tk_state_leave();
	tk_out_check(out);
	if (accepted == out->refused) {
		tk_fail("%s returns %s calling troupe_refuse", ask->call->name,
			accepted ? "true after" : "false without");
	}
	if (ask->call->is_query && out->deletes) {
		tk_fail("the query %s deletes its entity, which only commands may do",
			ask->call->name);
	}
	if (ask->call->is_query && out->event_count > 0) {
		tk_fail("the query %s emits an event, which only commands may do", ask->call->name);
	}
	if (ask->call->is_query && out->plans_size > 0) {
		tk_fail("the query %s has a timer or an effect, which only commands may have",
			ask->call->name);
	}
	if (out->has_reply && !entity_reply_fits(out->reply_type, ask->gives)) {
		tk_fail("%s replies %s, but is declared to reply %s", ask->call->name,
			out->reply_type->name, ask->gives == NULL ? "nothing" : ask->gives->name);
	}
	out->has_reply = out->has_reply && ask->gives != NULL;
	out->event_count = accepted ? out->event_count : 0;
	out->plans_size = accepted ? out->plans_size : 0;
	out->deletes = out->deletes && accepted;
}

static struct rt_bytes entity_ask_plans(const struct entity_ask *ask)
{
	const struct troupe_out *out = &ask->entity->test->out;
	return tk_plans_read(
		ask->entity, ask->call->name, rt_bytes_of(out->plans, out->plans_size));
}

static const char *entity_ask_shown(const struct entity_ask *ask, struct tk_state *state)
{
	struct troupe_test *test = ask->entity->test;
	const struct troupe_out *out = &test->out;
	struct pr_buffer text = {0};
	entity_ask_once(ask, state);
	pr_buffer_printf(&text, "%s%s", out->refused ? "refused: " : "accepted", out->refusal);
	for (uint32_t i = 0; i < out->event_count + out->has_reply; i++) {
		bool is_reply = i == out->event_count;
		const struct ac_piece *piece = is_reply ? &out->reply : &out->events[i];
		const ProtobufCMessageDescriptor *type =
			is_reply ? ask->gives : out->aggregate->events[piece->index].message;
		pr_buffer_str(&text, is_reply ? ", reply " : ", ");
		pr_buffer_str(
			&text, tk_show(test, tk_unpack(test, type, ac_out_piece(out, piece))));
	}
	tk_plans_show(ask->entity, entity_ask_plans(ask), &text);
	return tk_take(test, &text);
}

/* Runs the call twice on the entity's state and once on a restored state, and compares the results.
 * If `save` omits a field, only the behaviour of a restored state can reveal that. */
static void entity_ask_checked(const struct entity_ask *ask)
{
	struct tk_entity *entity = ask->entity;
	struct troupe_test *test = entity->test;
	const char *who = tk_format(
		test, "%s of %s", ask->call->is_query ? "answer" : "decide", ask->call->name);
	struct tk_state *twin = tk_state_restored(entity);
	uint64_t hash = tk_state_hash(entity->state);
	const char *first = entity_ask_shown(ask, entity->state);
	if (tk_state_hash(entity->state) != hash) {
		if (twin != NULL) {
			tk_state_expect(
				tk_format(test, "%s changes the state", who), twin, entity->state);
		}
		tk_fail("%s changes the state, or keeps memory from troupe_alloc", who);
	}
	tk_expect(tk_format(test, "%s gives a different result the second time", who), first,
		entity_ask_shown(ask, entity->state));
	if (twin != NULL) {
		tk_expect(tk_format(test,
				  "%s gives a different result on the state from a snapshot", who),
			first, entity_ask_shown(ask, twin));
		tk_state_free(twin);
	}
}

static struct entity_ask entity_ask_of(struct troupe_test *test, const struct tk_call *call)
{
	struct tk_entity *entity = tk_entity_of(test, call->type, call->id);
	int index = (call->is_query ? ac_type_query : ac_type_command)(
		entity->type, rt_bytes_str(call->name));
	if (index < 0) {
		tk_fail("%s has no %s \"%s\"", call->type, call->is_query ? "query" : "command",
			call->name);
	}
	struct entity_ask ask = {.entity = entity, .call = call, .index = (uint32_t)index};
	if (call->is_query) {
		ask.takes = entity->aggregate->queries[index].message;
		ask.gives = entity->aggregate->queries[index].reply;
		return ask;
	}
	ask.takes = entity->aggregate->commands[index].message;
	ask.gives = entity->aggregate->commands[index].reply;
	ask.command_id = call->command_id != NULL ? rt_bytes_str(call->command_id)
			 : test->command_id.size > 0
				 ? test->command_id
				 : rt_bytes_str(tk_format(test, "c-%" PRIu64, ++test->commands));
	return ask;
}

/* Applies to the entity the decision that test->out holds: its events, timers, effects and
 * deletion. */
static void entity_apply(const struct entity_ask *ask)
{
	struct tk_entity *entity = ask->entity;
	const struct troupe_out *made = &entity->test->out;
	for (uint32_t i = 0; i < made->event_count; i++) {
		struct ac_projection_event event = entity_emitted(entity, i);
		event.command_id = ask->command_id;
		event.together = ask->call->together;
		event.together_events = ask->call->together_events;
		entity_add_event(entity, event, false);
	}
	tk_plans_keep(entity, entity_ask_plans(ask));
	if (made->deletes) {
		entity->is_deleted = true;
		tk_timers_end(entity);
	}
	entity->test->records += made->event_count > 0 || made->plans_size > 0;
}

rt_err tk_entity_call(struct troupe_test *test, const struct tk_call *call,
	struct troupe_http_answer *out, struct rt_errinfo *info)
{
	if (!ac_id_is_good(rt_bytes_str(call->id))) {
		return rt_errinfo_set(info, RT_E_INVAL, AC_ID_NEEDS, PR_ID_MAX);
	}
	const struct entity_ask ask = entity_ask_of(test, call);
	const struct troupe_out *made = &test->out;
	struct tk_entity *entity = ask.entity;
	const struct rt_bytes name = rt_bytes_str(call->name), type = rt_bytes_str(call->type);
	if (!call->is_query && !call->may_be_alone && ac_type_is_never_alone(entity->type, name)) {
		tk_fail(AC_NEVER_ALONE, RT_BYTES_ARG(name), RT_BYTES_ARG(type));
	}
	RT_TRY(pr_validate(ask.takes, call->payload, info));
	if (entity->is_deleted) {
		tk_fail("%s/%s is deleted, so a node responds to %s with NOT_FOUND", call->type,
			call->id, call->name);
	}
	if (call->is_query && entity->seq == 0) {
		*out = (struct troupe_http_answer){
			.error = tk_format(test, "%s/%s has no events", call->type, call->id)};
		return RT_OK;
	}
	if (tk_state_is_due(entity)) {
		entity_ask_checked(&ask);
	} else {
		entity_ask_once(&ask, entity->state);
	}
	if (!call->is_trial) {
		entity_apply(&ask);
	}
	*out = (struct troupe_http_answer){.refused = made->refused,
		.found = true,
		.error = tk_copy(test, rt_bytes_str(made->refusal)),
		.seq = entity->seq,
		.events = made->event_count};
	if (made->has_reply) {
		out->message = tk_unpack(test, ask.gives, ac_out_piece(made, &made->reply));
	} else if (ask.gives != NULL && call->wants_defaults) {
		out->message = tk_unpack(test, ask.gives, rt_bytes_str(""));
	}
	return RT_OK;
}

void troupe_when_named(struct troupe_test *test, const char *name, const ProtobufCMessage *message)
{
	const struct troupe_aggregate *aggregate = tk_entity_chosen(test)->aggregate;
	struct rt_errinfo info = {0};
	struct tk_call call = {.type = aggregate->name,
		.id = test->entity->id,
		.payload = tk_pack(test, message),
		.may_be_alone = test->is_one_aggregate};
	uint32_t count = 0;
	for (const struct troupe_command_type *at = aggregate->commands; at->name != NULL; at++) {
		if (at->message == message->descriptor &&
			(name == NULL || strcmp(name, at->name) == 0)) {
			call.name = at->name;
			count++;
		}
	}
	for (const struct troupe_query_type *at = aggregate->queries; at->name != NULL; at++) {
		if (at->message == message->descriptor &&
			(name == NULL || strcmp(name, at->name) == 0)) {
			call.name = at->name;
			call.is_query = true;
			count++;
		}
	}
	if (count != 1) {
		tk_fail("%s has %u commands and queries%s that take %s%s", aggregate->name, count,
			name == NULL ? "" : " of this name", message->descriptor->name,
			count > 1 ? ": use troupe_when_named" : "");
	}
	tk_begin_when(test);
	tk_must(tk_entity_call(test, &call, &test->answer, &info), &info);
}

void troupe_when(struct troupe_test *test, const ProtobufCMessage *message)
{
	troupe_when_named(test, NULL, message);
}
