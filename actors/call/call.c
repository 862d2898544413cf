/* call.c - stores the response of a call, and builds and splits persistence ids. */
#include "actors/call/call.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

struct rt_bytes ac_call_pid(const struct ac_call *call, void *at)
{
	size_t type = call->in.type.size, id = call->in.id.size;
	uint8_t *pid = at;
	memcpy(pid, call->in.type.data, type);
	pid[type] = '|';
	memcpy(pid + type + 1, call->in.id.data, id);
	return rt_bytes_of(pid, type + 1 + id);
}

bool ac_id_is_good(struct rt_bytes id)
{
	if (id.size == 0 || id.size > PR_ID_MAX) {
		return false;
	}
	for (size_t i = 0; i < id.size; i++) {
		if (id.data[i] <= ' ' || id.data[i] == '|' || id.data[i] == 0x7f) {
			return false;
		}
	}
	return true;
}

void ac_pid_split(struct rt_bytes pid, struct rt_bytes *type, struct rt_bytes *id)
{
	const uint8_t *bar = memchr(pid.data, '|', pid.size);
	size_t size = bar == NULL ? pid.size : (size_t)(bar - pid.data);
	*type = rt_bytes_of(pid.data, size);
	*id = rt_bytes_of(bar == NULL ? NULL : bar + 1, bar == NULL ? 0 : pid.size - size - 1);
}

void ac_call_clear(struct ac_call *call)
{
	free(call->heap);
	call->heap = NULL;
}

void ac_call_rewind(struct ac_call *call)
{
	struct rt_bytes made = call->out.command_id;
	ac_call_clear(call);
	call->out = (struct pr_answer){.command_id = made};
	call->next = NULL;
}

/* If the slice `view` points into the call `from`, returns the slice at the same place in the call
 * `to`. Otherwise returns `view` unchanged. */
static struct rt_bytes call_moved(
	struct rt_bytes view, const struct ac_call *from, const struct ac_call *to)
{
	uintptr_t at = (uintptr_t)view.data - (uintptr_t)from;
	return at < sizeof(*from) ? rt_bytes_of((const uint8_t *)to + at, view.size) : view;
}

void ac_call_move_answer(struct ac_call *to, struct ac_call *from)
{
	memcpy(to->inline_, from->inline_, sizeof(to->inline_));
	memcpy(to->made_id, from->made_id, sizeof(to->made_id));
	to->out = from->out;
	to->out.payload = call_moved(from->out.payload, from, to);
	to->out.error = call_moved(from->out.error, from, to);
	to->out.command_id = call_moved(from->out.command_id, from, to);
	to->heap = from->heap;
	from->heap = NULL;
}

/* Returns space for the response's bytes, and frees the previous response. */
static uint8_t *call_reserve(struct ac_call *call, size_t size)
{
	ac_call_clear(call);
	if (size <= AC_ANSWER_INLINE) {
		return call->inline_;
	}
	call->heap = RT_MUST(malloc(size));
	return call->heap;
}

RT_PRINTF(3, 0)
static void call_set_error(struct ac_call *call, uint32_t code, const char *format, va_list args)
{
	char text[512];
	int length = vsnprintf(text, sizeof(text), format, args);
	size_t size = length < 0 ? 0 : (size_t)length;
	if (size >= sizeof(text)) {
		size = sizeof(text) - 1;
	}
	uint8_t *at = call_reserve(call, size);
	memcpy(at, text, size);
	call->out.code = code;
	call->out.payload = (struct rt_bytes){0};
	call->out.error = rt_bytes_of(at, size);
}

void ac_call_fail(struct ac_call *call, uint32_t code, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	call_set_error(call, code, format, args);
	va_end(args);
}

void ac_call_fail_retry(
	struct ac_call *call, uint32_t code, uint32_t after_ms, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	call_set_error(call, code, format, args);
	va_end(args);
	call->out.retry_after_ms = after_ms;
}

void ac_call_refuse(
	struct ac_call *call, uint32_t code, const char *reason, struct rt_bytes payload)
{
	size_t size = strlen(reason);
	uint8_t *at = call_reserve(call, size + payload.size);
	memcpy(at, reason, size);
	rt_bytes_put(at + size, payload);
	call->out.code = code;
	call->out.error = rt_bytes_of(at, size);
	call->out.payload = rt_bytes_of(at + size, payload.size);
}

void ac_call_payload(struct ac_call *call, struct rt_bytes payload)
{
	uint8_t *at = call_reserve(call, payload.size);
	rt_bytes_put(at, payload);
	call->out.payload = rt_bytes_of(at, payload.size);
}

void ac_call_payload_take(struct ac_call *call, uint8_t *data, size_t size)
{
	ac_call_clear(call);
	call->heap = data;
	call->out.payload = rt_bytes_of(data, size);
}

void ac_call_reply(struct ac_call *call, const ProtobufCMessage *message)
{
	struct rt_bytes packed = pr_pack(message);
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)(uintptr_t)packed.data, packed.size);
}
