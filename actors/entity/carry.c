/* carry.c - compares the states before and after a carry command. */
#include "actors/entity/carry.h"

#include <ctype.h>
#include <math.h>

#include "actors/call/sweep_calls.h"
#include "actors/system/stored_state.h"
#include "proto/json.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"

/* Recognizes a carry command (carry.h) by its sender, `by`. A timer's command is never a carry,
 * even with that sender: earlier Troupe versions let a carry set timers, which inherited its
 * `by`. */
bool ac_carry_is_command(const struct ac_call *call)
{
	return call->in.by.size > 0 && rt_bytes_is(call->in.by, AC_RETENTION_BY) &&
	       call->in.kind == TROUPE__KIND__KIND_COMMAND && call->firing == NULL;
}

static bool carry_fail(struct ac_call *call, const char *violation)
{
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
		"a carry command may only emit events that repeat the state, but this one %s; "
		"nothing was stored",
		violation);
	return true;
}

bool ac_carry_has_more_than_events(struct ac_call *call, bool deletes, bool has_plans)
{
	return (deletes || has_plans) && ac_carry_is_command(call) &&
	       carry_fail(call,
		       deletes ? "deletes the entity" : "changes a timer or requests an effect");
}

struct rt_bytes ac_carry_save(struct ac_entity *entity, const struct ac_call *call)
{
	struct ac_codec *codec = &entity->shard->host->codec;
	struct pr_buffer text = {0};
	struct rt_bytes state = {0};
	if (ac_carry_is_command(call) && entity->aggregate->save != NULL &&
		!ac_stored_in_meta_group(call->in.type) && ac_snapshot_encode(entity) &&
		pr_json_print(entity->aggregate->snapshot,
			ac_out_piece(&codec->scratch, &codec->scratch.reply), &text,
			NULL) == RT_OK &&
		!text.failed) {
		state = rt_bytes_of(
			RT_MUST(rt_arena_copy(&codec->arena, text.data, text.size)), text.size);
	}
	pr_buffer_clear(&text);
	return state;
}

/* Returns true if `value` is time_ms in milliseconds or seconds, or a string that begins with that
 * time's date in some time zone. */
static bool carry_is_time(const json_t *value, uint64_t time_ms)
{
	const char *text = json_string_value(value);
	const double number = text != NULL ? strtod(text, NULL) : json_number_value(value);
	bool is =
		fabs(number - (double)time_ms) < 1000 || fabs(number - (double)time_ms / 1000) < 1;
	for (uint64_t day = 0; !is && text != NULL && day < 3; day++) {
		char instant[RT_INSTANT_CHARS];
		rt_instant_print(time_ms + day * AC_DAY_MS - AC_DAY_MS, instant);
		is = strncmp(text, instant, strlen("2026-12-30")) == 0;
	}
	return is;
}

/* Finds "version" in lastVersion, last_version and lastversion, but not in conversions. */
static bool carry_has_word(const char *key, const char *word)
{
	key += strncasecmp(key, "last", 4) == 0 ? 4 : 0;
	for (const char *at = key; (at = strcasestr(at, word)) != NULL; at++) {
		if (at == key || isupper((unsigned char)at[0]) || !isalpha((unsigned char)at[-1])) {
			return true;
		}
	}
	return false;
}

/* Returns true if this field of the state only describes the last event: its time, name or sequence
 * number. For the last two the key must suggest that too, because a command that is no valid carry
 * may well set `status` to the event's name, "Closed", or raise `count` to the sequence number. */
static bool carry_notes_event(const char *key, const json_t *value, struct ac_carry_event last)
{
	const bool is_about_events = carry_has_word(key, "event");
	const char *text = json_string_value(value);
	const double number = text != NULL ? strtod(text, NULL) : json_number_value(value);
	return carry_is_time(value, last.time_ms) ||
	       (is_about_events && text != NULL && rt_bytes_is(last.name, text)) ||
	       (fabs(number - (double)last.seq) < 1 &&
		       (is_about_events || carry_has_word(key, "seq") ||
			       carry_has_word(key, "version") || carry_has_word(key, "revision")));
}

/* NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth */
static bool carry_keeps(const char *name, json_t *before, json_t *after, struct ac_carry_event last)
{
	const char *key;
	json_t *value;
	if (!json_is_object(before) || !json_is_object(after)) {
		return json_equal(before, after) || carry_notes_event(name, after, last);
	}
	bool keeps = true;
	json_object_foreach(after, key, value)
	{
		keeps = keeps && carry_keeps(key, json_object_get(before, key), value, last);
	}
	json_object_foreach(before, key, value)
	{
		keeps = keeps && json_object_get(after, key) != NULL;
	}
	return keeps;
}

bool ac_carry_changes_state(struct ac_call *call, struct rt_bytes before, struct rt_bytes after,
	struct ac_carry_event last)
{
	struct rt_errinfo info = {0};
	json_t *first = NULL, *second = NULL;
	const bool differ = before.size > 0 && after.size > 0 &&
			    pr_json_load(before, &first, &info) == RT_OK &&
			    pr_json_load(after, &second, &info) == RT_OK &&
			    !carry_keeps("", first, second, last);
	json_decref(first);
	json_decref(second);
	return differ && carry_fail(call, "changes the state");
}
