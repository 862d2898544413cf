/*
 * blocking.c - the parts of the client API that need no client internals: blocking calls, and the
 * names of result codes.
 */
#include "proto/client/blocking.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>

#include "proto/client/pending.h"
#include "proto/metadata.h"

static const char no_text[] = "";

const char *troupe_code_name(int code)
{
	static const char *const names[] = {"ok", "refused", "conflict", "bad_request", "not_found",
		"busy", "unavailable", "unknown", "quarantined", "too_large", "timeout", "internal",
		"gone", "unauthenticated", "forbidden"};
	static const char *const own[] = {"no_connection", "closed", "protocol"};
	if (code >= 0 && code < (int)(sizeof(names) / sizeof(names[0]))) {
		return names[code];
	}
	if (code >= TROUPE_E_CONNECT && code <= TROUPE_E_PROTOCOL) {
		return own[code - TROUPE_E_CONNECT];
	}
	return "?";
}

struct waiter {
	pthread_mutex_t lock;
	pthread_cond_t wake;
	bool done;
	struct troupe_answer *out;
};

/* All data that the copy points to is in one allocation. That allocation starts with the error
 * text, so troupe_answer_free only has to free `error`. */
void pr_blocking_keep(struct troupe_answer *out, const struct troupe_answer *answer)
{
	size_t text = strlen(answer->error) + 1;
	*out = *answer;
	char *block = malloc(text + answer->payload_size + answer->command_id_size);
	if (block == NULL) {
		out->code = TROUPE_UNKNOWN;
		out->error = no_text;
		out->payload = out->command_id = NULL;
		out->payload_size = out->command_id_size = 0;
		return;
	}
	out->error = memcpy(block, answer->error, text);
	uint8_t *id =
		rt_bytes_put(block + text, rt_bytes_of(answer->payload, answer->payload_size));
	rt_bytes_put(id, rt_bytes_of(answer->command_id, answer->command_id_size));
	out->payload = block + text;
	out->command_id = id;
}

static void blocking_wake(void *arg, const struct troupe_answer *answer)
{
	struct waiter *waiter = arg;
	pthread_mutex_lock(&waiter->lock);
	pr_blocking_keep(waiter->out, answer);
	waiter->done = true;
	pthread_cond_signal(&waiter->wake);
	pthread_mutex_unlock(&waiter->lock);
}

/* Fills *out with the error response for a call that was rejected before it was sent. */
static void blocking_refuse(const struct troupe_call *call, const struct troupe_context *context,
	int code, struct troupe_answer *out)
{
	char text[sizeof(PR_METADATA_ERROR) + RT_ERRINFO_TEXT] = "";
	uint8_t room[PR_METADATA_BYTES];
	struct rt_errinfo info = {0};
	struct rt_bytes metadata =
		pr_metadata_encode(context != NULL ? context->metadata : NULL, room);
	if (pr_pending_check_metadata(call, metadata, &info) == code) {
		snprintf(text, sizeof(text), PR_METADATA_ERROR "%s", info.text);
	} else if (code == TROUPE_TOO_LARGE) {
		snprintf(text, sizeof(text),
			"the payload has %zu bytes, and the limit for a call is %u",
			call->payload_size, PR_PAYLOAD_MAX);
	} else if (code == TROUPE_BAD_REQUEST) {
		snprintf(text, sizeof(text),
			"the call's type, id, name, command id or position is too long");
	}
	pr_blocking_keep(out, &(struct troupe_answer){.code = code, .error = text});
}

int troupe_client_call(
	struct troupe_client *client, const struct troupe_call *call, struct troupe_answer *out)
{
	return troupe_client_call_traced(client, call, NULL, out);
}

int troupe_client_call_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, struct troupe_answer *out)
{
	return troupe_client_call_with(
		client, call, &(struct troupe_context){.traceparent = traceparent}, out);
}

int troupe_client_call_with(struct troupe_client *client, const struct troupe_call *call,
	const struct troupe_context *context, struct troupe_answer *out)
{
	*out = (struct troupe_answer){.error = no_text};
	struct waiter waiter = {
		PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, .done = false, .out = out};
	int code = troupe_client_submit_with(client, call, context, blocking_wake, &waiter);
	if (code != TROUPE_OK) {
		blocking_refuse(call, context, code, out);
		return code;
	}
	pthread_mutex_lock(&waiter.lock);
	while (!waiter.done) {
		pthread_cond_wait(&waiter.wake, &waiter.lock);
	}
	pthread_mutex_unlock(&waiter.lock);
	pthread_mutex_destroy(&waiter.lock);
	pthread_cond_destroy(&waiter.wake);
	return out->code;
}

void troupe_answer_free(struct troupe_answer *answer)
{
	if (answer->error != no_text) {
		free((char *)(uintptr_t)answer->error);
	}
	*answer = (struct troupe_answer){.error = no_text};
}
