/* admin_request.c - unpacks, normalizes and validates operators' requests about timers, schedules
 * and effects (Ask in proto/timers.proto). */
#include <ctype.h>

#include "actors/entity/reply.h"
#include "actors/timers/timers_core.h"

#define LIMIT_USUAL 100u
#define LIMIT_MAX   1000u
#define TIMES_MAX   100u
#define SHOWN       80u

struct rt_bytes ac_ask_pid(const Troupe__Timers__Ask *ask, uint8_t at[PS_PID_MAX])
{
	size_t size = strlen(ask->entity);
	memcpy(at, ask->entity, size);
	at[strcspn(ask->entity, "/")] = '|';
	return rt_bytes_of(at, size);
}

bool ac_ask_covers(
	const Troupe__Timers__Ask *ask, const struct ps_timer *effect, struct rt_arena *arena)
{
	uint8_t pid[PS_PID_MAX];
	struct ps_timer read = *effect;
	size_t size = strlen(ask->destination);
	if (ask->entity[0] != '\0' && !rt_bytes_equal(effect->to, ac_ask_pid(ask, pid))) {
		return false;
	}
	if (size > 0 && ac_queue_kind_of(effect->queue) != AC_OF_EFFECTS &&
		ac_effect_read(effect->what, arena, &read, &(struct rt_errinfo){0}) != RT_OK) {
		return false;
	}
	/* A host without a port matches all its ports. */
	return size == 0 ||
	       (read.queue.size >= size && memcmp(read.queue.data, ask->destination, size) == 0 &&
		       (read.queue.size == size || read.queue.data[size] == ':'));
}

/* ---- checks ---- */
/* Trims and lower-cases the text in place. Never writes to an empty text, which is a constant of
 * protobuf-c. */
static void ask_tidy(char *text)
{
	size_t from = strspn(text, " \t\r\n"), size = strlen(text + from);
	while (size > 0 && strchr(" \t\r\n", text[from + size - 1]) != NULL) {
		size--;
	}
	for (size_t i = 0; i <= size && text[i] != '\0'; i++) {
		text[i] = (char)(i < size ? tolower((uint8_t)text[from + i]) : 0);
	}
}

static bool ask_refuse(
	struct ac_call *call, const char *field, const char *expected, const char *found)
{
	struct rt_bytes shown = ac_timers_truncate(rt_bytes_str(found), SHOWN);
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "field %s: expected %s, found \"%.*s\"",
		field, expected, (int)shown.size, found);
	return false;
}

static bool ask_is_one_of(const char *text, const char *one, const char *other)
{
	return text[0] == '\0' || strcmp(text, one) == 0 || strcmp(text, other) == 0;
}

static bool ask_is_entity(const char *text)
{
	size_t size = strcspn(text, "/");
	return text[size] == '/' && ac_type_name_is_good(rt_bytes_of(text, size)) &&
	       ac_id_is_good(rt_bytes_str(text + size + 1));
}

/* Returns true for a valid name of a timer or schedule. Some operations also accept names that
 * begin with '$': the node's own timers, which deliver the outcomes of effects. */
static bool ask_is_name(enum ac_operation_id verb, const char *name)
{
	return (verb == AC_OP_TIMERS_CLEAR || verb == AC_OP_TIMERS_LIST ||
		       verb == AC_OP_TIMERS_RETRY) &&
			       name[0] == '$'
		       ? strlen(name) <= PS_TIMER_NAME_MAX
		       : ac_timer_name_is_good(rt_bytes_str(name));
}

static bool ask_check_texts(
	struct ac_call *call, enum ac_operation_id verb, Troupe__Timers__Ask *ask)
{
	bool clears_one = (verb == AC_OP_TIMERS_CLEAR && !ask->all) || ac_ask_releases(verb, ask);
	bool needs_entity = clears_one || verb == AC_OP_TIMERS_ADD;
	bool needs_name = clears_one || verb >= AC_OP_TIMERS_ADD;
	bool of_timers = verb == AC_OP_TIMERS_LIST || verb == AC_OP_TIMERS_CLEAR;
	if ((needs_entity || ask->entity[0] != '\0') && !ask_is_entity(ask->entity)) {
		return ask_refuse(call, "entity", "TYPE/ID", ask->entity);
	}
	if ((needs_name || ask->name[0] != '\0') && !ask_is_name(verb, ask->name)) {
		return ask_refuse(call, "name", AC_TIMER_NAME_NEEDS, ask->name);
	}
	if (ask->key[0] != '\0' && (strlen(ask->key) != AC_EFFECT_KEY ||
					   strspn(ask->key, "0123456789abcdef") != AC_EFFECT_KEY)) {
		return ask_refuse(call, "key", "32 hex digits", ask->key);
	}
	if (strlen(ask->destination) > PS_QUEUE_MAX || strpbrk(ask->destination, "/ ") != NULL) {
		return ask_refuse(call, "destination", "HOST or HOST:PORT", ask->destination);
	}
	if (strlen(ask->after) > PS_TIMER_NAME_MAX) {
		return ask_refuse(call, "after", "`next` of this listing", ask->after);
	}
	if (ask->type[0] != '\0' && !ac_type_name_is_good(rt_bytes_str(ask->type))) {
		return ask_refuse(call, "type", "the name of an aggregate type", ask->type);
	}
	if (of_timers && !ask_is_one_of(ask->state, "failing", "failing")) {
		return ask_refuse(call, "state", "failing", ask->state);
	}
	if (!of_timers && !ask_is_one_of(ask->state, "waiting", "parked")) {
		return ask_refuse(call, "state", "waiting or parked", ask->state);
	}
	return ask_is_one_of(ask->missed, "once", "skip") ||
	       ask_refuse(call, "missed", "once or skip", ask->missed);
}

static bool ask_check(struct ac_call *call, enum ac_operation_id verb, Troupe__Timers__Ask *ask)
{
	const uint32_t bad = TROUPE__CODE__CODE_BAD_REQUEST;
	int which = (ask->key[0] != '\0') + (ask->destination[0] != '\0') + (ask->all != 0);
	bool narrowed = ask->type[0] != '\0' || ask->state[0] != '\0';
	if (ask->limit > LIMIT_MAX) {
		ac_call_fail(call, bad, "field limit: is %u, but must be at most %u", ask->limit,
			LIMIT_MAX);
	} else if (ask->times > TIMES_MAX) {
		ac_call_fail(call, bad, "field times: is %u, but must be at most %u", ask->times,
			TIMES_MAX);
	} else if ((verb == AC_OP_TIMERS_RETRY || verb == AC_OP_TIMERS_DROP) && which != 1 &&
		   !ac_ask_releases(verb, ask)) {
		ac_call_fail(call, bad,
			"needs one of the fields key, destination and all, and only one");
	} else if (verb == AC_OP_TIMERS_CLEAR && ask->all && !narrowed && ask->entity[0] == '\0' &&
		   ask->name[0] == '\0') {
		ac_call_fail(call, bad,
			"clearing all timers needs one of the fields entity, type, name and state");
	} else if (verb == AC_OP_TIMERS_CLEAR && !ask->all && narrowed) {
		ac_call_fail(call, bad, "to clear timers by type or state, set the field all too");
	} else {
		return ask_check_texts(call, verb, ask);
	}
	return false;
}

Troupe__Timers__Ask *ac_timers_read_ask(struct ac_call *call, enum ac_timers_reach *out_reach)
{
	enum ac_operation_id verb = call->operation;
	if (verb < AC_OP_TIMERS_LIST || verb > AC_OP_TIMERS_REMOVE) {
		ac_reply_unknown_name(call, AC_TIMERS_TYPE);
		return NULL;
	}
	Troupe__Timers__Ask *ask = ac_payload_unpack(call, &troupe__timers__ask__descriptor);
	if (ask == NULL) {
		return NULL;
	}
	char *const words[] = {ask->key, ask->destination, ask->state, ask->missed};
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		ask_tidy(words[i]);
	}
	if (strcmp(ask->state, AC_TIMERS_ANY_STATE) == 0) {
		ask->state[0] = '\0';
	}
	if (!ask_check(call, verb, ask)) {
		troupe__timers__ask__free_unpacked(ask, NULL);
		return NULL;
	}
	ask->limit = ask->limit != 0 ? ask->limit : LIMIT_USUAL;
	ask->times = ask->times != 0 ? ask->times : 1;
	bool of_entity = (verb == AC_OP_TIMERS_CLEAR || verb <= AC_OP_TIMERS_EFFECTS ||
				 ac_ask_releases(verb, ask)) &&
			 ask->entity[0] != '\0';
	*out_reach = verb == AC_OP_TIMERS_SCHEDULES || verb >= AC_OP_TIMERS_ADD ? AC_REACH_SCHEDULES
		     : of_entity                                                ? AC_REACH_ENTITY
										: AC_REACH_ALL;
	return ask;
}
