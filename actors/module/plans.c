/* plans.c - validates the timers and effects of a decision, derives the idempotency keys of
 * effects, and encodes both for the record. */
#include "actors/module/plans.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/never_alone.h"
#include "actors/module/codec.h"
#include "proto/field.h"
#include "proto/json_value.h"
#include "proto/validate.h"
#include "runtime/base/hash.h"
#include "runtime/base/printable.h"

enum {
	PLAN_NAME = 1,
	PLAN_AT,
	PLAN_AFTER,
	PLAN_COMMAND,
	PLAN_PAYLOAD
};

struct reading {
	const struct ac_planning *planning;
	struct rt_arena *arena;
	struct rt_errinfo *info;
	uint32_t index; /* index of the timer or effect that is being read */
};

bool ac_timer_name_is_good(struct rt_bytes name)
{
	return name.size > 0 && name.size <= AC_TIMER_NAME_MAX && name.data[0] != '$' &&
	       !rt_has_ascii_control(name) && memchr(name.data, ' ', name.size) == NULL &&
	       pr_utf8_valid(name);
}

/* Returns how many bytes of `text` an error may quote: 0 if it is too long or not UTF-8. */
static int plans_shown(struct rt_bytes text)
{
	return text.size <= 2 * AC_TIMER_NAME_MAX && pr_utf8_valid(text) ? (int)text.size : 0;
}

static rt_err plans_too_large(const struct reading *reading)
{
	return rt_errinfo_set(reading->info, RT_E_TOOLARGE,
		"the timers and effects are too large for a log record");
}

/* Converts JSON to protobuf. A process manager in another language may give JSON although the
 * aggregate uses protobuf. */
static rt_err plans_pack_json(const struct reading *reading,
	const ProtobufCMessageDescriptor *message, struct rt_bytes *payload)
{
	struct rt_bytes packed = {0};
	RT_TRY(pr_json_parse(message, *payload, &packed, reading->info));
	*payload =
		rt_bytes_of(rt_arena_copy(reading->arena, packed.data, packed.size), packed.size);
	rt_bytes_free(packed);
	return payload->data == NULL ? plans_too_large(reading) : RT_OK;
}

/* Validates the timer's command now, so that a mistake does not surface days later when it
 * fires. */
static rt_err plans_check_command(const struct reading *reading, struct ps_timer *timer)
{
	const struct ac_type *type = reading->planning->type;
	int index = pr_utf8_valid(timer->command) ? ac_type_command(type, timer->command) : -1;
	if (index < 0) {
		return rt_errinfo_set(reading->info, RT_E_INVAL, "%s has no command \"%.*s\"",
			ac_type_aggregate(type)->name, plans_shown(timer->command),
			(const char *)timer->command.data);
	}
	if (ac_type_is_never_alone(type, timer->command)) {
		return rt_errinfo_set(reading->info, RT_E_INVAL,
			"the command %.*s must not be sent alone", RT_BYTES_ARG(timer->command));
	}
	if (timer->payload.size > AC_TIMER_BYTES) {
		return rt_errinfo_set(reading->info, RT_E_TOOLARGE,
			"the payload has %zu bytes, at most %u are allowed", timer->payload.size,
			AC_TIMER_BYTES);
	}
	const ProtobufCMessageDescriptor *message =
		ac_type_aggregate(type)->commands[index].message;
	uint64_t hash;
	timer->json = message == NULL;
	if (timer->payload.size == 0) {
		return RT_OK;
	}
	if (timer->json) {
		return pr_json_take_object(reading->arena, &timer->payload, &hash, reading->info);
	}
	return ac_codec_is_json(timer->payload)
		       ? plans_pack_json(reading, message, &timer->payload)
		       : pr_validate(message, timer->payload, reading->info);
}

static bool plans_take_timer(
	struct rt_bytes packed, struct ps_timer *timer, uint64_t *at_ms, uint64_t *after_ms)
{
	struct pr_field field;
	bool good = true;
	int got = 0;
	while (good && (got = pr_field_next(&packed, &field)) == 1) {
		good = field.number == PLAN_NAME      ? pr_field_bytes(&field, &timer->name)
		       : field.number == PLAN_AT      ? pr_field_u64(&field, at_ms)
		       : field.number == PLAN_AFTER   ? pr_field_u64(&field, after_ms)
		       : field.number == PLAN_COMMAND ? pr_field_bytes(&field, &timer->command)
		       : field.number == PLAN_PAYLOAD ? pr_field_bytes(&field, &timer->payload)
						      : true;
	}
	return good && got == 0;
}

static rt_err plans_read_timer(
	const struct reading *reading, struct rt_bytes packed, struct ps_timer *timer)
{
	const struct ac_planning *planning = reading->planning;
	uint64_t at_ms = 0, after_ms = 0;
	if (!plans_take_timer(packed, timer, &at_ms, &after_ms)) {
		return rt_errinfo_set(reading->info, RT_E_PROTO, "a timer is malformed");
	}
	struct rt_bytes name = timer->name;
	if (!ac_timer_name_is_good(name)) {
		return rt_errinfo_set(reading->info, RT_E_INVAL,
			"the name of a timer must have " AC_TIMER_NAME_NEEDS
			", found \"%.*s\"; encode other text, for example as base64url",
			plans_shown(name), name.size > 0 ? (const char *)name.data : "");
	}
	if (timer->command.size == 0) {
		*timer = (struct ps_timer){.name = name};
		return RT_OK;
	}
	timer->by = planning->by;
	timer->metadata = planning->metadata;
	timer->due_ms = at_ms != 0                  ? at_ms
			: after_ms > AC_TIME_MAX_MS ? after_ms
						    : planning->after_ms + after_ms;
	timer->due_ms += timer->due_ms == 0;
	rt_err err = timer->due_ms > AC_TIME_MAX_MS
			     ? rt_errinfo_set(reading->info, RT_E_TOOLARGE,
				       "%" PRIu64 " ms is beyond the year 9999", timer->due_ms)
			     : plans_check_command(reading, timer);
	return err == RT_OK ? err
			    : rt_errinfo_wrap(reading->info, err, "timer %.*s", RT_BYTES_ARG(name));
}

/* Derives an effect's idempotency key from the command, not from its record's offset. So a command
 * that is decided again after a restore gets the key that the receiver has already seen. */
static const char *plans_make_key(const struct reading *reading, struct rt_bytes request)
{
	const struct ac_planning *planning = reading->planning;
	const struct rt_bytes parts[] = {planning->pid, planning->command_id, request};
	uint64_t key[2] = {planning->seq, reading->index};
	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
		const uint64_t low[2] = {key[0], key[1]}, high[2] = {key[0], ~key[1]};
		key[0] = rt_hash_keyed(low, parts[i].data, parts[i].size);
		key[1] = rt_hash_keyed(high, parts[i].data, parts[i].size);
	}
	char *text = rt_arena_alloc(reading->arena, AC_EFFECT_KEY + 1);
	if (text != NULL) {
		snprintf(text, AC_EFFECT_KEY + 1, "%016" PRIx64 "%016" PRIx64, key[0], key[1]);
	}
	return text;
}

static rt_err plans_read_effect(
	const struct reading *reading, struct rt_bytes packed, struct ps_timer *timer)
{
	const struct ac_planning *planning = reading->planning;
	rt_err err = ac_effect_read(packed, reading->arena, timer, reading->info);
	if (err == RT_OK && timer->command.size > 0) {
		err = plans_check_command(reading, timer);
	}
	if (err != RT_OK) {
		return rt_errinfo_wrap(reading->info, err, "effect");
	}
	timer->name = rt_bytes_of(plans_make_key(reading, timer->what), AC_EFFECT_KEY);
	timer->pid = rt_bytes_str(AC_EFFECTS_PID);
	timer->to = planning->pid;
	timer->by = planning->by;
	timer->metadata = planning->metadata;
	timer->traceparent = planning->traceparent;
	timer->due_ms = planning->time_ms + (planning->time_ms == 0);
	timer->since_ms = planning->after_ms;
	return timer->name.data == NULL ? plans_too_large(reading) : RT_OK;
}

/* Reads the next timer or effect. Returns 1 if there is one, 0 at the end, and -1 if malformed. */
static int plans_next(struct rt_bytes *outcome, struct pr_field *out)
{
	int got;
	while ((got = pr_field_next(outcome, out)) == 1) {
		if (out->number == AC_OUTCOME_TIMER || out->number == AC_OUTCOME_EFFECT) {
			return out->wire == PR_WIRE_BYTES ? 1 : -1;
		}
	}
	return got;
}

static rt_err plans_encode(const struct reading *reading, const struct ps_timer *timers,
	uint32_t count, struct rt_bytes *out)
{
	size_t size = 0;
	for (uint32_t i = 0; i < count; i++) {
		size += ps_timer_size(&timers[i]);
	}
	uint8_t *at = size > AC_OUT_BYTES ? NULL : rt_arena_alloc(reading->arena, size);
	if (at == NULL) {
		return rt_errinfo_set(reading->info, RT_E_TOOLARGE,
			"the timers and effects have %zu bytes, at most %u are allowed", size,
			AC_OUT_BYTES);
	}
	*out = rt_bytes_of(at, size);
	for (uint32_t i = 0; i < count; i++) {
		at = ps_timer_put(at, &timers[i]);
	}
	return RT_OK;
}

rt_err ac_plans_read(const struct ac_planning *planning, struct rt_bytes outcome,
	struct rt_arena *arena, struct rt_bytes *out_timers, struct rt_errinfo *info)
{
	struct reading reading = {.planning = planning, .arena = arena, .info = info};
	struct rt_bytes rest = outcome;
	struct pr_field field;
	uint32_t count = 0;
	int got;
	*out_timers = (struct rt_bytes){0};
	while ((got = plans_next(&rest, &field)) == 1) {
		count++;
	}
	if (got < 0) {
		return rt_errinfo_set(info, RT_E_PROTO, "a timer or an effect is malformed");
	}
	if (count > AC_PLANS_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"one command has %u timers and effects, at most %u are allowed", count,
			AC_PLANS_MAX);
	}
	if (count == 0) {
		return RT_OK;
	}
	struct ps_timer *timers = rt_arena_alloc(arena, count * sizeof(*timers));
	if (timers == NULL) {
		return plans_too_large(&reading);
	}
	for (; plans_next(&outcome, &field) == 1; reading.index++) {
		struct ps_timer *timer = &timers[reading.index];
		*timer = (struct ps_timer){0};
		RT_TRY((field.number == AC_OUTCOME_TIMER ? plans_read_timer : plans_read_effect)(
			&reading, field.bytes, timer));
	}
	return plans_encode(&reading, timers, count, out_timers);
}
