/* out_plans.c - implements troupe_timer_at, troupe_effect and their relatives, which encode a
 * command's timers and effects as protobuf. plans.c validates the encoded bytes, as it does those
 * from a worker; this file checks only what cannot be seen after encoding. */

#include "actors/module/out.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "proto/work.pb-c.h"
#include "runtime/base/array.h"

#define ITEM_HEAD 6u /* most bytes of a protobuf field's tag and length */

/* Reserves `size` bytes for one timer or effect in the command's packed Outcome message. Returns
 * NULL, and records a bug of the aggregate, if that would exceed AC_OUT_BYTES. */
static uint8_t *out_plan_reserve(struct troupe_out *out, unsigned field, size_t size)
{
	if (out->plans_size + size > AC_OUT_BYTES) {
		ac_out_defect(out, "the command's output is too large for a log record",
			"timers and effects");
		return NULL;
	}
	RT_ARRAY_GROW(out->plans, out->plans_cap, out->plans_size + ITEM_HEAD + size);
	uint8_t *at = pr_item_begin(out->plans + out->plans_size, field, size);
	out->plans_size = (size_t)(at - out->plans) + size;
	return at;
}

static void out_check_message(
	struct troupe_out *out, const char *command, const ProtobufCMessage *message)
{
	const struct troupe_command_type *type = out->aggregate->commands;
	while (command != NULL && type->name != NULL && strcmp(type->name, command) != 0) {
		type++;
	}
	if (command != NULL && message != NULL && type->name != NULL &&
		type->message != message->descriptor) {
		ac_out_defect(out, "the payload has the wrong message type for its command",
			message->descriptor->name);
	}
}

static void out_plan_timer(struct troupe_out *out, Troupe__Work__Timer *timer, const char *name,
	const char *command, const ProtobufCMessage *message)
{
	timer->name = (char *)(uintptr_t)name;
	timer->command = (char *)(uintptr_t)command;
	if (message != NULL) {
		timer->payload.data =
			RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
		timer->payload.len = protobuf_c_message_pack(message, timer->payload.data);
	}
	uint8_t *at = out_plan_reserve(
		out, AC_OUTCOME_TIMER, troupe__work__timer__get_packed_size(timer));
	if (at != NULL) {
		troupe__work__timer__pack(timer, at);
	}
	free(timer->payload.data);
}

static void out_set_timer(struct troupe_out *out, Troupe__Work__Timer *timer, const char *name,
	const char *command, const ProtobufCMessage *message)
{
	if (command == NULL || command[0] == '\0') {
		ac_out_defect(out, "a timer needs a command", name != NULL ? name : "");
	}
	out_check_message(out, command, message);
	out_plan_timer(out, timer, name, command, message);
}

void troupe_timer_at(struct troupe_out *out, const char *name, uint64_t time_ms,
	const char *command, const ProtobufCMessage *message)
{
	Troupe__Work__Timer timer = TROUPE__WORK__TIMER__INIT;
	timer.at_ms = time_ms;
	out_set_timer(out, &timer, name, command, message);
}

void troupe_timer_after(struct troupe_out *out, const char *name, uint64_t after_ms,
	const char *command, const ProtobufCMessage *message)
{
	Troupe__Work__Timer timer = TROUPE__WORK__TIMER__INIT;
	timer.after_ms = after_ms;
	out_set_timer(out, &timer, name, command, message);
}

void troupe_timer_clear(struct troupe_out *out, const char *name)
{
	Troupe__Work__Timer timer = TROUPE__WORK__TIMER__INIT;
	out_plan_timer(out, &timer, name, NULL, NULL);
}

void troupe_delete(struct troupe_out *out)
{
	out->deletes = true;
}

void troupe_effect(struct troupe_out *out, const struct troupe_effect *effect)
{
	troupe_effect_handling(out, effect, NULL);
}

void troupe_effect_handling(
	struct troupe_out *out, const struct troupe_effect *effect, const uint32_t *handled)
{
	out_check_message(out, effect->command, effect->message);
	struct rt_bytes packed = ac_effect_pack(effect, handled);
	uint8_t *at = out_plan_reserve(out, AC_OUTCOME_EFFECT, packed.size);
	if (at != NULL) {
		memcpy(at, packed.data, packed.size);
	}
	rt_bytes_free(packed);
}
