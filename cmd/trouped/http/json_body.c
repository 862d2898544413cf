/* json_body.c - parses a JSON request body into the protobuf message that its route declares, or
 * reports the invalid fields. */
#include <string.h>
#include <strings.h>

#include "cmd/trouped/http/body.h"
#include "proto/json_errors.h"
#include "runtime/base/hash.h"

#define INVALID_MAX 16u /* the most invalid fields that a response names */

static bool json_body_report(void *arg, const char *text)
{
	struct td_request *request = arg;
	char field[256];
	td_answer_invalid(request, text, field, sizeof(field));
	return request->http.invalid < INVALID_MAX;
}

bool td_json_body_read(struct td_request *request)
{
	const ProtobufCMessageDescriptor *descriptor = request->match.route->route->body;
	struct rt_bytes text = rt_bytes_of(request->body.text.data, request->body.text.size);
	struct rt_bytes packed = {0};
	if (pr_json_parse_reporting(descriptor, text, &packed, json_body_report, request) !=
		RT_OK) {
		return false;
	}
	request->content ^= rt_hash(packed.data, packed.size);
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &request->arena};
	request->in.body =
		protobuf_c_message_unpack(descriptor, &allocator, packed.size, packed.data);
	rt_bytes_free(packed);
	if (request->in.body == NULL) {
		troupe_http_fail(&request->http, 500,
			"internal error: cannot decode the message that was built from the valid "
			"JSON body");
	}
	return request->in.body != NULL;
}

bool td_content_type_is_json(const char *type)
{
	size_t size = type == NULL ? 0 : strcspn(type, "; \t");
	return type == NULL || (size == 16 && strncasecmp(type, "application/json", size) == 0) ||
	       (size > 5 && strncasecmp(type + size - 5, "+json", 5) == 0);
}
