/* turns.c - runs a module's aggregate code for each turn, and packs the results. */
#include "cmd/troupe/work/turns.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <troupe/client.h>

#include "cmd/troupe/work/fault.h"
#include "cmd/troupe/work/fields.h"
#include "proto/metadata.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/crash.h"

/* Once the results reach this size, each further turn runs only its first ask (a command, a query
 * or a request for the state). */
#define ENOUGH_BYTES (4u * 1024u * 1024u)
#define TOO_OLD                                                                                   \
	"this command has timers or effects, but its node is too old to store them: upgrade the " \
	"node"

/* A decoded Ask message, indexed by field number. If a field repeats, the last one wins. An absent
 * field has `number` 0. */
struct turn_ask {
	struct pr_field at[ASK_FIELDS];
};

enum turn_stage {
	STAGE_HISTORY,
	STAGE_ASK,
	STAGE_ANSWERED
};

struct turn {
	struct tr_turns *turns;
	struct tr_buffer *results;
	struct rt_bytes body;
	struct pr_field at[TURN_FIELDS];
	struct tr_key key;
	struct tr_state *state;
	const struct troupe_aggregate *aggregate;
	enum turn_stage stage;
	/* byte offset in `results` of the Outcome message that is being written */
	size_t outcome;
	struct rt_bytes command_id; /* the id of the command that is being handled */
	bool malformed;
	sigjmp_buf *way_out;
};

static const struct turn *current_turn; /* for signal handlers */

static bool turn_split(struct rt_bytes message, struct pr_field *fields, uint32_t count)
{
	struct pr_field field;
	int got;
	for (uint32_t i = 0; i < count; i++) {
		fields[i] = (struct pr_field){.bytes = rt_bytes_str("")};
	}
	while ((got = pr_field_next(&message, &field)) > 0) {
		if (field.number < count) {
			fields[field.number] = field;
		}
	}
	return got == 0;
}

static void turn_witness(struct rt_crash_text *text)
{
	rt_crash_add(text, " of ", rt_crash_context.entity);
	rt_crash_add(text, rt_crash_context.message.size > 0 ? ", " : "", rt_crash_context.message);
	if (current_turn->stage == STAGE_ASK && current_turn->command_id.size > 0) {
		rt_crash_add_id(text, ", command id ", current_turn->command_id);
	}
}

/* Call this before each function of the module, and rt_crash_leave after that function returns. */
static void turn_enter(const struct turn *turn, const char *function, struct rt_bytes with)
{
	tr_fault_reset_timer();
	rt_crash_enter(function, turn->state->entity, with);
	rt_crash_context.describe = turn_witness;
}

/* Appends a module's text as a field. Bytes that are not valid UTF-8 become '?'. */
static void turn_put_text(struct turn *turn, unsigned number, const char *text)
{
	const size_t size = strlen(text);
	tr_buffer_item(turn->results, number, rt_bytes_of(text, size));
	pr_utf8_sanitize((char *)turn->results->data + turn->results->size - size, size);
}

/* Logs a failure of the module's code, prefixed with the entity. Failures with the same aggregate
 * type, `kind` and `name` count as repeats, of which tr_fault_log logs only a few. */
RT_PRINTF(4, 5)
static void turn_log(
	const struct turn *turn, const char *kind, struct rt_bytes name, const char *format, ...)
{
	char text[2 * RT_ERRINFO_TEXT];
	va_list arguments;
	const int size =
		snprintf(text, sizeof(text), "%s: ", (const char *)turn->state->entity.data);
	va_start(arguments, format);
	vsnprintf(text + size, sizeof(text) - (size_t)size, format, arguments);
	va_end(arguments);
	tr_fault_log(tr_fault_key(rt_bytes_str(kind), turn->state->entity, name), "work", text);
}

/* ---- history ---- */
static bool turn_restore(struct turn *turn)
{
	const struct troupe_aggregate *aggregate = turn->aggregate;
	if (aggregate->restore == NULL) {
		return false;
	}
	ProtobufCMessage *message = pr_validate_unpack_large(
		aggregate->snapshot, &turn->turns->codec.allocator, turn->at[TURN_SNAPSHOT].bytes);
	turn_enter(turn, "restore", (struct rt_bytes){0});
	bool good = message != NULL && aggregate->restore(turn->state->data, message);
	rt_crash_leave();
	rt_arena_reset(&turn->turns->codec.arena);
	return good;
}

/* Finds the entity's cached state, or creates it in the entity's first turn. Returns false if the
 * state is missing, or is not at the sequence number that the turn expects. */
static bool turn_open(struct turn *turn)
{
	struct tr_states *states = &turn->turns->states;
	uint64_t seq = turn->at[TURN_SEQ].value;
	bool first = turn->at[TURN_TYPE].bytes.size > 0;
	const struct ac_type *type =
		first ? ac_registry_find(turn->turns->codec.registry, turn->at[TURN_TYPE].bytes)
		      : NULL;
	if (first && type == NULL) {
		turn->malformed = true;
		return false;
	}
	turn->state = first ? tr_states_add(states, turn->key, type, turn->at[TURN_ID].bytes)
			    : tr_states_find(states, turn->key);
	if (turn->state == NULL) {
		return false;
	}
	turn->aggregate = ac_type_aggregate(turn->state->type);
	ac_memory_account(&turn->state->bytes);
	if (!first) {
		return turn->state->seq == seq;
	}
	if (turn->aggregate->init != NULL) {
		turn_enter(turn, "init", (struct rt_bytes){0});
		turn->aggregate->init(turn->state->data, turn->state->id);
		rt_crash_leave();
	}
	turn->state->seq = seq;
	return seq == 0 || turn->at[TURN_FRESH].value != 0 || turn_restore(turn);
}

static rt_err turn_replay_event(struct turn *turn, struct rt_bytes body, struct rt_errinfo *info)
{
	struct pr_field at[EVENT_FIELDS];
	if (!turn_split(body, at, EVENT_FIELDS) || !pr_utf8_valid(at[EVENT_NAME].bytes)) {
		turn->malformed = true;
		return rt_errinfo_set(info, RT_E_PROTO, "the node sent a malformed event");
	}
	const struct ps_event stored = {.manifest = at[EVENT_NAME].bytes,
		.version = (uint32_t)at[EVENT_VERSION].value,
		.payload = at[EVENT_PAYLOAD].bytes};
	struct troupe_event event = {.seq = ++turn->state->seq, .time_ms = at[EVENT_TIME].value};
	tr_fault_reset_timer();
	turn->turns->codec.id = rt_bytes_str(turn->state->id);
	rt_err err = ac_codec_read(&turn->turns->codec, turn->state->type, &stored, &event, info);
	turn_enter(turn, "evolve", stored.manifest);
	if (err == RT_OK && !turn->aggregate->evolve(turn->state->data, &event)) {
		err = rt_errinfo_set(info, RT_E_CORRUPT,
			"event %" PRIu64 " (%.*s) contradicts the state", event.seq,
			RT_BYTES_ARG(stored.manifest));
	}
	rt_crash_leave();
	rt_arena_reset(&turn->turns->codec.arena);
	return err;
}

/* Applies the events of the turn. Returns false, and marks the result as `broken`, on failure. */
static bool turn_replay(struct turn *turn)
{
	struct rt_bytes cursor = turn->body, body;
	struct rt_errinfo info;
	while (turn->at[TURN_EVENT].number != 0 && pr_item_next(&cursor, TURN_EVENT, &body) > 0) {
		if (turn_replay_event(turn, body, &info) != RT_OK) {
			struct rt_bytes name = {0};
			(void)pr_item_next(&body, EVENT_NAME, &name);
			turn_log(turn, "history", name, "%s", info.text);
			turn_put_text(turn, RESULT_BROKEN, info.text);
			return false;
		}
	}
	return true;
}

/* ---- asks; a returned string describes a defect of the aggregate, and NULL means none ---- */

/* Replaces what the current outcome holds so far with an error. */
static void turn_fail(struct turn *turn, uint32_t code, const char *text)
{
	turn->results->size = turn->outcome;
	tr_buffer_number(turn->results, OUTCOME_CODE, code);
	turn_put_text(turn, OUTCOME_ERROR, text);
}

static void turn_put_defect(struct turn *turn, const char *what)
{
	char text[RT_ERRINFO_TEXT];
	snprintf(text, sizeof(text), "defect in aggregate %s: %s", turn->aggregate->name, what);
	turn_fail(turn, TROUPE_INTERNAL, text);
}

/* Unpacks the payload of an ask, which is one command or query of the turn. If the payload is
 * invalid, writes BAD_REQUEST as the ask's outcome and returns NULL. */
static ProtobufCMessage *turn_payload(
	struct turn *turn, const struct turn_ask *ask, const ProtobufCMessageDescriptor *descriptor)
{
	struct rt_bytes payload = ask->at[ASK_PAYLOAD].bytes;
	ProtobufCMessage *message =
		pr_validate_unpack(descriptor, &turn->turns->codec.allocator, payload);
	if (message == NULL) {
		struct rt_errinfo info = {0};
		if (pr_validate(descriptor, payload, &info) == RT_OK) {
			(void)rt_errinfo_set(
				&info, RT_E_PROTO, "payload is not a %s", descriptor->name);
		}
		turn_fail(turn, TROUPE_BAD_REQUEST, info.text);
	}
	return message;
}

static const char *turn_reply(struct turn *turn, bool accepted)
{
	struct troupe_out *out = &turn->turns->out;
	if (!accepted || out->refused) {
		out->event_count = 0; /* decide may have emitted events before refusing. */
		out->plans_size = 0;
		out->deletes = false;
		turn_fail(turn, TROUPE_REFUSED, out->refusal[0] != '\0' ? out->refusal : "refused");
	}
	if (out->has_reply) {
		tr_buffer_item(turn->results, OUTCOME_REPLY, ac_out_piece(out, &out->reply));
	}
	return out->defect[0] != '\0' ? out->defect : NULL;
}

static const char *turn_apply(
	struct turn *turn, const struct ac_piece *piece, struct rt_bytes command)
{
	const struct troupe_aggregate *aggregate = turn->aggregate;
	const struct troupe_event_type *type = &aggregate->events[piece->index];
	struct troupe_out *tags = &turn->turns->codec.scratch;
	struct rt_bytes payload = ac_out_piece(&turn->turns->out, piece);
	const struct troupe_event event = {.index = piece->index,
		.seq = ++turn->state->seq,
		.time_ms = turn->at[TURN_TIME].value,
		.message = protobuf_c_message_unpack(
			type->message, &turn->turns->codec.allocator, payload.size, payload.data)};
	if (event.message == NULL) {
		return "an emitted event cannot be read back";
	}
	ac_out_begin(tags, aggregate);
	turn_enter(turn, "evolve", command);
	bool good = aggregate->evolve(turn->state->data, &event);
	if (good && aggregate->tags != NULL) {
		turn_enter(turn, "tags", command);
		aggregate->tags(&event, tags);
	}
	rt_crash_leave();
	if (!good) {
		return "evolve contradicts an event that decide emitted";
	}
	size_t begun = tr_buffer_begin(turn->results, OUTCOME_EVENT);
	tr_buffer_item(turn->results, EVENT_NAME, rt_bytes_str(type->name));
	tr_buffer_number(turn->results, EVENT_VERSION, type->version);
	tr_buffer_item(turn->results, EVENT_PAYLOAD, payload);
	for (uint32_t i = 0; i < tags->tag_count; i++) {
		tr_buffer_item(turn->results, EVENT_TAG, ac_out_piece(tags, &tags->tags[i]));
	}
	tr_buffer_end(turn->results, begun);
	return tags->defect[0] != '\0' ? "tags" : NULL;
}

static const char *turn_decide(struct turn *turn, const struct turn_ask *ask)
{
	struct troupe_out *out = &turn->turns->out;
	struct rt_bytes name = ask->at[ASK_NAME].bytes, random = ask->at[ASK_RANDOM].bytes;
	int index = ac_type_command(turn->state->type, name);
	if (index < 0) {
		return "the aggregate has no such command";
	}
	char metadata[PR_METADATA_BYTES];
	const struct troupe_command command = {
		.message = turn_payload(turn, ask, turn->aggregate->commands[index].message),
		.index = (uint32_t)index,
		.entity_id = turn->state->id,
		.command_id = ask->at[ASK_COMMAND_ID].bytes.data,
		.command_id_size = ask->at[ASK_COMMAND_ID].bytes.size,
		.time_ms = turn->at[TURN_TIME].value,
		.random = random.size == 8 ? rt_get_le(random.data, 8) : 0,
		.metadata = pr_metadata_string(ask->at[ASK_METADATA].bytes, metadata)};
	if (command.message == NULL) {
		return NULL;
	}
	ac_out_begin(out, turn->aggregate);
	turn_enter(turn, "decide", name);
	bool accepted = turn->aggregate->decide(turn->state->data, &command, out);
	rt_crash_leave();
	const char *defect = turn_reply(turn, accepted);
	if (defect == NULL && out->plans_size > 0 && turn->turns->drops_timers) {
		turn_fail(turn, TROUPE_INTERNAL, TOO_OLD);
		return NULL;
	}
	for (uint32_t i = 0; defect == NULL && i < out->event_count; i++) {
		defect = turn_apply(turn, &out->events[i], name);
	}
	if (defect == NULL && out->deletes) {
		const size_t begun = tr_buffer_begin(turn->results, OUTCOME_EVENT);
		tr_buffer_item(turn->results, EVENT_NAME, rt_bytes_str(TROUPE_DELETED));
		tr_buffer_end(turn->results, begun);
	}
	if (defect == NULL && out->plans_size > 0) {
		/* The node validates these timers and effects. */
		tr_buffer_add(turn->results, rt_bytes_of(out->plans, out->plans_size));
	}
	return defect;
}

static const char *turn_query(struct turn *turn, const struct turn_ask *ask)
{
	struct troupe_out *out = &turn->turns->out;
	int index = ac_type_query(turn->state->type, ask->at[ASK_NAME].bytes);
	if (index < 0) {
		return "the aggregate has no such query";
	}
	ProtobufCMessage *message =
		turn_payload(turn, ask, turn->aggregate->queries[index].message);
	if (message == NULL) {
		return NULL;
	}
	ac_out_begin(out, turn->aggregate);
	turn_enter(turn, "answer", ask->at[ASK_NAME].bytes);
	bool good = turn->aggregate->answer(turn->state->data, (uint32_t)index, message, out);
	rt_crash_leave();
	return turn_reply(turn, good);
}

static const char *turn_save(struct turn *turn, struct rt_bytes *out_state)
{
	struct troupe_out *out = &turn->turns->out;
	ac_out_begin_state(out, turn->aggregate);
	turn_enter(turn, "save", (struct rt_bytes){0});
	turn->aggregate->save(turn->state->data, out);
	rt_crash_leave();
	if (!out->has_reply || out->defect[0] != '\0') {
		return out->defect[0] != '\0' ? out->defect : "save replied nothing";
	}
	*out_state = ac_out_piece(out, &out->reply);
	return NULL;
}

static const char *turn_show(struct turn *turn)
{
	struct rt_bytes state = {0};
	struct pr_buffer text = {0};
	if (turn->aggregate->save == NULL) {
		turn_fail(turn, TROUPE_BAD_REQUEST,
			"this aggregate has no snapshot message, so its state cannot be shown");
		return NULL;
	}
	const char *defect = turn_save(turn, &state);
	if (defect == NULL &&
		(pr_json_print(turn->aggregate->snapshot, state, &text, NULL) != RT_OK ||
			text.failed)) {
		defect = "the state cannot be shown";
	}
	tr_buffer_item(turn->results, OUTCOME_REPLY, rt_bytes_of(text.data, text.size));
	pr_buffer_clear(&text);
	return defect;
}

/* Runs one ask (a command, a query or a request for the state) and appends its outcome. Returns
 * false if the entity's state must be dropped. */
static bool turn_answer(struct turn *turn, struct rt_bytes body)
{
	struct turn_ask ask = {0};
	if (!turn_split(body, ask.at, ASK_FIELDS) || !pr_utf8_valid(ask.at[ASK_NAME].bytes)) {
		turn->malformed = true;
		return false;
	}
	uint64_t kind = ask.at[ASK_KIND].value;
	turn->outcome = tr_buffer_begin(turn->results, RESULT_OUTCOME);
	turn->stage = STAGE_ASK;
	turn->command_id = ask.at[ASK_COMMAND_ID].bytes;
	const char *defect = kind == TROUPE_COMMAND ? turn_decide(turn, &ask)
			     : kind == TROUPE_QUERY ? turn_query(turn, &ask)
			     : kind == TROUPE_STATE ? turn_show(turn)
						    : "its worker does not know this kind of call";
	if (defect != NULL) {
		struct rt_bytes name = ask.at[ASK_NAME].bytes;
		turn_log(turn, defect, name, "call %.*s: defect in the aggregate: %s",
			RT_BYTES_ARG(name), defect);
		turn_put_defect(turn, defect);
	}
	tr_buffer_end(turn->results, turn->outcome);
	rt_arena_reset(&turn->turns->codec.arena);
	return defect == NULL;
}

static bool turn_has_reached(const struct turn *turn, uint32_t field)
{
	return turn->at[field].value != 0 && turn->state->seq >= turn->at[field].value;
}

/* ---- a turn ---- */
static void turn_snapshot(struct turn *turn)
{
	struct rt_bytes state = {0};
	if ((!turn_has_reached(turn, TURN_SAVE_AT) && !turn_has_reached(turn, TURN_CACHE_AT)) ||
		turn->aggregate->save == NULL) {
		return;
	}
	const char *defect = turn_save(turn, &state);
	if (defect == NULL) {
		tr_buffer_item(turn->results, RESULT_SNAPSHOT, state);
	} else {
		turn_log(turn, defect, (struct rt_bytes){0}, "snapshot: %s", defect);
	}
}

static bool turns_are_late(const struct tr_turns *turns)
{
	return turns->slice_ms != 0 && rt_clock_now_ms() > turns->deadline_ms;
}

/* Returns true if the node asks for the state before a command, to compare it with that after. */
static bool turn_compares(struct rt_bytes body)
{
	struct pr_field fields[ASK_FIELDS] = {0};
	struct rt_bytes last = {0};
	uint32_t count = 0;
	while (pr_item_next(&body, TURN_ASK, &last) > 0) {
		count++;
	}
	return count == 3 && turn_split(last, fields, ASK_FIELDS) &&
	       fields[ASK_KIND].value == TROUPE_STATE;
}

static void turn_run(struct turn *turn)
{
	struct rt_bytes cursor = turn->body, ask;
	bool good = turn_open(turn);
	tr_buffer_number(turn->results, RESULT_MISSING, !good);
	good = good && turn_replay(turn);
	while (good && (turn->stage == STAGE_HISTORY || turn->results->size < ENOUGH_BYTES) &&
		pr_item_next(&cursor, TURN_ASK, &ask) > 0) {
		if (turn->stage != STAGE_HISTORY && turns_are_late(turn->turns) &&
			!turn_compares(turn->body)) {
			break;
		}
		good = turn_answer(turn, ask);
	}
	turn->stage = STAGE_ANSWERED;
	if (good) {
		turn_snapshot(turn);
		tr_states_used(&turn->turns->states, turn->state,
			turn->at[TURN_ASK].number == 0 && turn->at[TURN_SAVE_AT].value == 0);
	} else {
		tr_states_drop(&turn->turns->states, turn->state);
	}
}

void tr_turns_failed(void)
{
	if (current_turn == NULL) {
		tr_fault_end();
	}
	siglongjmp(*current_turn->way_out, 1);
}

static void turn_try(struct turn *turn)
{
	sigjmp_buf here;
	turn->way_out = &here;
	current_turn = turn;
	if (sigsetjmp(here, 0) == 0) {
		turn_run(turn);
	} else if (turn->stage == STAGE_HISTORY) {
		turn_put_text(turn, RESULT_BROKEN, tr_fault_text());
	} else if (turn->stage == STAGE_ASK) {
		turn_put_defect(turn, tr_fault_text());
		tr_buffer_end(turn->results, turn->outcome);
	}
	turn->way_out = NULL;
	current_turn = NULL;
	ac_memory_account(NULL);
}

static bool turn_add_result(
	struct tr_turns *turns, uint32_t session, struct rt_bytes body, struct tr_buffer *results)
{
	struct turn turn = {.turns = turns, .results = results, .body = body};
	if (!turn_split(body, turn.at, TURN_FIELDS)) {
		return false;
	}
	turn.key = (struct tr_key){turn.at[TURN_KEY].value, session};
	size_t begun = tr_buffer_begin(results, RESULTS_RESULT);
	turn_try(&turn);
	tr_buffer_end(results, begun);
	return !turn.malformed;
}

bool tr_turns_take(struct tr_turns *turns, uint32_t session, struct rt_bytes message,
	struct tr_buffer *results, struct tr_batch *out)
{
	struct rt_bytes cursor = message, body;
	struct pr_field field, first;
	int got;
	*out = (struct tr_batch){0};
	turns->deadline_ms = rt_clock_now_ms() + turns->slice_ms;
	while (pr_field_next(&cursor, &field) > 0) {
		if (field.number == TURNS_BATCH) {
			out->number = field.value;
		} else if (field.number == TURNS_TURN && pr_field_next(&field.bytes, &first) > 0) {
			tr_states_expect(&turns->states, (struct tr_key){first.value, session});
		} else if (field.number == TURNS_NODE) {
			out->names_nodes = true;
		} else if (field.number == TURNS_STAY) {
			out->stay = field.value != 0;
		} else if (field.number == TURNS_FORGET) {
			const struct tr_key key = {field.value, session};
			tr_states_drop(&turns->states, tr_states_find(&turns->states, key));
		}
	}
	while ((got = pr_item_next(&message, TURNS_TURN, &body)) > 0) {
		if (!turn_add_result(turns, session, body, results)) {
			return false;
		}
		if (tr_fault_text() != NULL || turns_are_late(turns)) {
			return true;
		}
	}
	return got == 0;
}

void tr_turns_init(struct tr_turns *turns, const struct ac_registry *registry, size_t budget_bytes)
{
	turns->out = (struct troupe_out){0};
	turns->drops_timers = false;
	turns->slice_ms = 0;
	tr_states_init(&turns->states, budget_bytes);
	ac_codec_init(&turns->codec, registry);
}

void tr_turns_done(struct tr_turns *turns)
{
	tr_states_done(&turns->states);
	ac_codec_done(&turns->codec);
	ac_out_done(&turns->out);
}
