/* webhooks.c - POST /v1/inlets/NAME: passes the headers and the unparsed body to an inlet. */
#include <ctype.h>

#include "actors/call/inlet_calls.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/buffer_fields.h"
#include "proto/inlets.pb-c.h"
#include "runtime/base/assert.h"

enum {
	MESSAGE_VALUE = 3,
	MESSAGE_HEADER
};

void td_webhooks_receive(struct td_request *request)
{
	struct pr_buffer message = {0};
	if (request->in.step > 0) {
		td_v1_relay(request, 401);
		return;
	}
	pr_buffer_bytes(&message, MESSAGE_VALUE,
		rt_bytes_of(request->body.text.data, request->body.text.size));
	for (const struct td_field *field = request->head.headers; field != NULL;
		field = field->next) {
		Troupe__Inlets__Header header = TROUPE__INLETS__HEADER__INIT;
		header.name =
			RT_MUST(rt_arena_copy(&request->arena, field->name, strlen(field->name)));
		for (char *at = header.name; *at != '\0'; at++) {
			*at = (char)tolower((unsigned char)*at);
		}
		header.value = (ProtobufCBinaryData){strlen(field->value), (uint8_t *)field->value};
		pr_buffer_message(&message, MESSAGE_HEADER, &header.base);
	}
	td_v1_call(request, TROUPE__KIND__KIND_QUERY, AC_INLETS_TYPE, request->match.path[0],
		"Receive", NULL);
	td_v1_set_payload(request, &message);
}
