/* admit_runs.c - tells the engine that drives sagas (actors/consumer/runs/) what a token may do. A
 * node sends a saga's commands later, on behalf of any worker. So they are checked here, before
 * they are stored as the operations of the saga's run. */
#include <stdio.h>

#include "cmd/trouped/auth/auth_core.h"
#include "proto/field.h"
#include "proto/runs.pb-c.h"
#include "runtime/base/assert.h"

#define DENIALS_BYTES (64u * 1024u)
#define SEND_MESSAGE  3u /* fields of runs.proto */

enum {
	TO_NODE_KIND = 1,
	TO_NODE_TYPE = 5,
	TO_NODE_ID,
	TO_NODE_NAME,
	TO_NODE_PAYLOAD,
	TO_NODE_FLAGS
};

void td_runs_name_caller(const struct td_principal *principal, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	const uint8_t operation = call->operation;
	in->by = principal != NULL ? principal->name : (struct rt_bytes){0};
	in->position = (struct rt_bytes){0};
	if (principal != NULL && (operation == AC_OP_RUNS_OPEN || operation == AC_OP_RUNS_POLL)) {
		in->position = principal->feed_rights;
	} else if (principal != NULL && operation >= AC_OP_RUNS_RESULT &&
		   operation <= AC_OP_RUNS_CONTINUE &&
		   !td_authorize_all_runs(principal, in, NULL)) {
		in->position = principal->entity_rights;
	}
}

/* Decodes a saga's command from one message of a worker's Send call; returns false if the message
 * is not a command. If a protobuf field repeats, the last one wins, as in the engine's decoder
 * (actors/consumer/runs/). Rejecting a malformed Send is left to the engine. */
static bool runs_read_command(struct rt_bytes message, struct pr_call *out)
{
	struct rt_bytes *const views[] = {&out->type, &out->id, &out->name, &out->payload};
	uint32_t kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_COMMAND;
	struct pr_field field;
	while (pr_field_next(&message, &field) > 0) {
		if (field.number == TO_NODE_KIND) {
			kind = (uint32_t)field.value;
		} else if (field.number == TO_NODE_FLAGS) {
			out->json = (field.value & 1) != 0;
		} else if (field.number >= TO_NODE_TYPE && field.number <= TO_NODE_PAYLOAD) {
			*views[field.number - TO_NODE_TYPE] = field.bytes;
		}
	}
	return kind == TROUPE__RUNS__TO_NODE_KIND__TO_NODE_COMMAND;
}

void td_runs_check_send(
	const struct td_caller *caller, const struct pr_call *in, struct pr_buffer *denials)
{
	struct rt_bytes rest = in->payload, message;
	for (size_t i = 0; pr_item_next(&rest, SEND_MESSAGE, &message) == 1; i++) {
		struct ac_call command = {.in.kind = TROUPE__KIND__KIND_COMMAND};
		char missing[AC_PERMISSION_TEXT], text[AC_PERMISSION_TEXT];
		if (!runs_read_command(message, &command.in)) {
			continue;
		}
		td_auth_charge(caller);
		ac_call_look_up(&command);
		if (td_authorize_call(caller->principal, command.operation, &command.in, missing)) {
			if (td_audit_applies(&command)) {
				td_audit_operation(caller->principal->auth, caller, &command);
			}
			continue;
		}
		td_audit_sanitize(rt_bytes_str(missing), text, sizeof(text));
		const bool is_full = denials->size >= DENIALS_BYTES;
		pr_buffer_printf(denials, "%zu%s %s\n", i, is_full ? "+" : "", text);
		RT_ASSERT(!denials->failed);
		char why[AC_PERMISSION_TEXT + 128];
		(void)snprintf(why, sizeof(why), "the token %.64s lacks the permission \"%s\"",
			caller->principal->token->name, text);
		td_auth_audit_denied_call(caller->principal->auth, caller, &command.in,
			&(struct pr_answer){
				.code = TROUPE__CODE__CODE_FORBIDDEN, .error = rt_bytes_str(why)});
		if (is_full) {
			return;
		}
	}
}
