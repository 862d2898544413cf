/* pending.c - encodes and completes pending calls, and implements their queue and timer wheel. */
#include "proto/client/pending.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/field.h"
#include "proto/metadata.h"
#include "proto/position.h"
#include "proto/shard_offsets.h"
#include "runtime/base/queue.h"

#define POSITION_MAX   PR_POSITION_MAX(4096u)
/* The node is given this much less time for a view query, so that its TIMEOUT response arrives
 * before the client's own deadline. */
#define VIEW_MARGIN_MS 50u

static struct rt_bytes text_or_empty(const char *text)
{
	return rt_bytes_str(text != NULL ? text : "");
}

static bool too_long(const char *text, size_t most)
{
	return text != NULL && strnlen(text, most + 1) > most;
}

int pr_pending_check(const struct troupe_call *call)
{
	if (((unsigned)call->kind > TROUPE_VIEW && call->kind != TROUPE_ENTITIES) ||
		too_long(call->type, PR_TYPE_MAX) || too_long(call->id, PR_ID_MAX) ||
		too_long(call->name, PR_NAME_MAX) || call->command_id_size > PR_COMMAND_ID_MAX ||
		too_long(call->depends_on, PR_SHARD_OFFSETS_READ_BYTES) ||
		too_long(call->position, POSITION_MAX)) {
		return TROUPE_BAD_REQUEST;
	}
	return call->payload_size > PR_PAYLOAD_MAX ? TROUPE_TOO_LARGE : TROUPE_OK;
}

/* The client checks the metadata itself, because a node would reject the whole batch for text that
 * is not UTF-8. */
int pr_pending_check_metadata(
	const struct troupe_call *call, struct rt_bytes metadata, struct rt_errinfo *info)
{
	struct pr_metadata parsed;
	rt_err err = metadata.size > 0 && call->kind != TROUPE_COMMAND
			     ? rt_errinfo_set(info, RT_E_INVAL, "allowed on commands only")
			     : pr_metadata_parse(metadata, &parsed, info);
	return err == RT_OK           ? TROUPE_OK
	       : err == RT_E_TOOLARGE ? TROUPE_TOO_LARGE
				      : TROUPE_BAD_REQUEST;
}

static bool is_slow(const struct pr_call *call)
{
	return call->kind == TROUPE_EVENTS || call->kind == TROUPE_FEED ||
	       call->kind == TROUPE_PROJECTION ||
	       (call->kind == TROUPE_VIEW && call->position.size > 0);
}

struct pr_pending *pr_pending_new(const struct troupe_call *call, const struct pr_trace *trace,
	struct rt_bytes metadata, const uint64_t id_number[2])
{
	struct pr_call body = {.type = text_or_empty(call->type),
		.id = text_or_empty(call->id),
		.name = text_or_empty(call->name),
		.payload = rt_bytes_of(call->payload, call->payload_size),
		.command_id = rt_bytes_of(call->command_id, call->command_id_size),
		.expected = call->expected < 0 ? 0 : (uint64_t)call->expected + 1,
		.kind = (uint32_t)call->kind,
		.json = call->json,
		.stale = call->stale,
		.after = call->after,
		.depends_on = text_or_empty(call->depends_on),
		.position = text_or_empty(call->position),
		.metadata = metadata,
		.trace = *trace};
	return pr_pending_of(body, id_number);
}

struct pr_pending *pr_pending_of(struct pr_call body, const uint64_t id_number[2])
{
	if (body.kind != TROUPE_COMMAND) {
		body.command_id.size = 0;
	} else if (body.command_id.data == NULL || body.command_id.size == 0) {
		body.command_id = rt_bytes_of(id_number, 16);
		body.made = true;
	}
	size_t size = pr_call_body_size(&body);
	struct pr_pending *pending = malloc(sizeof(*pending) + size);
	if (pending == NULL) {
		return NULL;
	}
	*pending = (struct pr_pending){.outcome_known = true,
		.slow = is_slow(&body),
		.views = body.kind == TROUPE_VIEW,
		.command_id_size = (uint16_t)body.command_id.size,
		.body_size = (uint32_t)size};
	pr_call_body_put(pending->body, &body);
	/* To find the command id's offset, measure a body that has only the fields up to the id. */
	struct pr_call front = {.type = body.type,
		.id = body.id,
		.name = body.name,
		.payload = body.payload,
		.command_id = body.command_id};
	pending->command_id_at = (uint32_t)(pr_call_body_size(&front) - body.command_id.size);
	return pending;
}

uint8_t *pr_pending_put(uint8_t *at, const struct pr_pending *pending, uint32_t index, uint64_t now,
	uint64_t most_ms)
{
	uint64_t left = pending->deadline_ms > now ? pending->deadline_ms - now : 1;
	if (pending->views) {
		left -= left > 4 * VIEW_MARGIN_MS ? VIEW_MARGIN_MS : left / 4;
	}
	left = left < most_ms ? left : most_ms;
	bool settled = pending->command_id_size > 0 && !pending->outcome_known;
	size_t size = pr_number_size(index + 1) + pending->body_size + pr_number_size(settled) +
		      pr_number_size(left);
	at = pr_item_begin(at, 1, size);
	at = pr_number_put(at, 1, index + 1);
	memcpy(at, pending->body, pending->body_size);
	at += pending->body_size;
	at = pr_number_put(at, 15, settled);
	return pr_number_put(at, 10, left);
}

/* Runs the call's callback and frees the call. No lock may be held, and the call must be in no
 * list. */
static void pending_finish(struct pr_pending *pending, struct troupe_answer *answer)
{
	answer->attempts = pending->attempts;
	if (answer->command_id_size == 0 && pending->command_id_size > 0) {
		answer->command_id = pending->body + pending->command_id_at;
		answer->command_id_size = pending->command_id_size;
	}
	pending->done(pending->arg, answer);
	free(pending->last_error);
	free(pending);
}

void pr_pending_finish_own(struct pr_pending *pending, int code, const char *error)
{
	struct troupe_answer answer = {.code = code, .error = error};
	pending_finish(pending, &answer);
}

void pr_pending_refused(struct pr_pending *pending, const struct pr_answer *view)
{
	pending->last_code = (int)view->code;
	free(pending->last_error);
	pending->last_error = view->error.size == 0
				      ? NULL
				      : strndup((const char *)view->error.data, view->error.size);
	if (view->code == TROUPE_UNKNOWN || view->code == TROUPE_TIMEOUT) {
		pending->outcome_known = false;
	}
}

void pr_pending_finish_expired(struct pr_pending *pending, const char *connect_error)
{
	char text[512];
	if (pending->attempts == 0) {
		pr_pending_finish_own(pending, TROUPE_E_CONNECT,
			connect_error[0] != '\0'
				? connect_error
				: "not sent before the deadline: there is no connection, or "
				  "earlier calls are still in flight");
	} else if (pending->outcome_known && pending->request == NULL && pending->last_code != 0) {
		bool said = pending->last_error != NULL;
		snprintf(text, sizeof(text), "the node was %s until the deadline%s%s%s%s",
			pending->last_code == TROUPE_BUSY ? "busy" : "unavailable",
			said ? ": " : "", said ? pending->last_error : "",
			connect_error[0] != '\0' ? "; " : "", connect_error);
		pr_pending_finish_own(pending, pending->last_code, text);
	} else {
		snprintf(text, sizeof(text), "no response before the deadline%s%s",
			connect_error[0] != '\0' ? "; " : "", connect_error);
		pr_pending_finish_own(pending, TROUPE_TIMEOUT, text);
	}
}

/* Returns true if authentication or authorization rejected the retry of a command that an earlier
 * attempt may already have stored. The command's outcome is then unknown. */
static bool pending_is_in_doubt(const struct pr_pending *pending, uint32_t code)
{
	return (code == TROUPE_UNAUTHENTICATED || code == TROUPE_FORBIDDEN) &&
	       pending->command_id_size > 0 && !pending->outcome_known;
}

void pr_pending_finish_answered(struct pr_pending *pending, const struct pr_answer *view)
{
	/* Copy the error text in order to NUL-terminate it. Only failed calls have such a text. */
	char text[512];
	size_t size = view->error.size < sizeof(text) ? view->error.size : sizeof(text) - 1;
	*rt_bytes_put(text, rt_bytes_of(view->error.data, size)) = '\0';
	if (pending_is_in_doubt(pending, view->code)) {
		char doubt[640];
		snprintf(doubt, sizeof(doubt),
			"an earlier attempt may have been written, and its retry failed as %s: %s",
			troupe_code_name((int)view->code), text);
		pr_pending_finish_own(pending, TROUPE_UNKNOWN, doubt);
		return;
	}
	struct troupe_answer answer = {.code = (int)view->code,
		.error = text,
		.payload = view->payload.data,
		.payload_size = view->payload.size,
		.shard = view->shard,
		.offset = view->offset,
		.seq = view->seq,
		.events = view->events,
		.retry_after_ms = view->retry_after_ms,
		.repeated = view->repeated,
		.node = view->node,
		.command_id = view->command_id.data,
		.command_id_size = view->command_id.size};
	pending_finish(pending, &answer);
}

bool pr_may_retry(uint32_t code)
{
	return code == TROUPE_BUSY || code == TROUPE_UNAVAILABLE || code == TROUPE_UNKNOWN ||
	       code == TROUPE_TIMEOUT;
}

void pr_queue_push(struct pr_queue *queue, struct pr_pending *pending)
{
	TAILQ_INSERT_TAIL(&queue->calls, pending, in_queue);
	queue->count++;
	pending->queued = true;
}

void pr_queue_remove(struct pr_queue *queue, struct pr_pending *pending)
{
	TAILQ_REMOVE(&queue->calls, pending, in_queue);
	queue->count--;
	pending->queued = false;
}

void pr_wheel_add(struct pr_wheel *wheel, struct pr_pending *pending, uint64_t due_ms)
{
	/* Never use a tick that was already scanned: the timer wheel would find the call one
	 * revolution late. */
	uint64_t tick = due_ms / PR_WHEEL_TICK_MS + 1;
	tick = tick <= wheel->tick ? wheel->tick + 1 : tick;
	pending->due_ms = due_ms;
	LIST_INSERT_HEAD(&wheel->slots[tick % PR_WHEEL_SLOTS], pending, in_wheel);
	wheel->count++;
}

void pr_wheel_remove(struct pr_wheel *wheel, struct pr_pending *pending)
{
	LIST_REMOVE(pending, in_wheel);
	wheel->count--;
}

struct pr_pending *pr_wheel_due(struct pr_wheel *wheel, uint64_t now_ms)
{
	struct pr_pending *due = NULL;
	uint64_t now = now_ms / PR_WHEEL_TICK_MS;
	if (now > wheel->tick + PR_WHEEL_SLOTS) {
		/* one pass over all slots finds every due call */
		wheel->tick = now - PR_WHEEL_SLOTS;
	}
	while (wheel->tick < now) {
		wheel->tick++;
		struct pr_pending *at, *next;
		LIST_FOREACH_SAFE (
			at, &wheel->slots[wheel->tick % PR_WHEEL_SLOTS], in_wheel, next) {
			if (at->due_ms <= now_ms) {
				pr_wheel_remove(wheel, at);
				at->next = due;
				due = at;
			}
		}
	}
	return due;
}

struct pr_pending *pr_wheel_any(struct pr_wheel *wheel)
{
	for (uint32_t i = 0; i < PR_WHEEL_SLOTS && wheel->count > 0; i++) {
		struct pr_pending *pending = LIST_FIRST(&wheel->slots[i]);
		if (pending != NULL) {
			pr_wheel_remove(wheel, pending);
			return pending;
		}
	}
	return NULL;
}
