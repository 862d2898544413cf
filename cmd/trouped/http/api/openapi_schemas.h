/*
 * openapi_schemas.h - JSON schemas of protobuf messages, for the components of the OpenAPI document.
 *
 * A message that is sent and one that is answered differ: whole numbers of 64 bits may be sent as
 * numbers, and are answered as text where a number would be rounded in a browser; what is not
 * required may be null in an answer. So a message that is both has two schemas.
 *
 * Threads: any.
 * Limits:  TD_SCHEMAS_MAX messages; what is over them is any object.
 */
#ifndef CMD_TROUPED_HTTP_API_OPENAPI_SCHEMAS_H
#define CMD_TROUPED_HTTP_API_OPENAPI_SCHEMAS_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

#include "proto/json.h"

#define TD_SCHEMAS_MAX 512u

enum td_schema_use {
	TD_SCHEMA_SENT,
	TD_SCHEMA_ANSWERED
};

struct td_schemas {
	struct {
		const ProtobufCMessageDescriptor *message;
		enum td_schema_use use;
		bool looked;     /* at what is missed */
		uint64_t missed; /* a bit for each field, besides those that are required */
	} at[TD_SCHEMAS_MAX];
	uint32_t count;
};

/* Of any type but messages and enums, as JSON text. */
const char *td_schemas_scalar(ProtobufCType type, enum td_schema_use use);
/* {"$ref":...}; what it refers to is in the components from now on. */
void td_schemas_refer(struct td_schemas *schemas, const ProtobufCMessageDescriptor *message,
	enum td_schema_use use, struct pr_buffer *out);
/* Of what was referred to as sent: fields that a route misses when they are not there. Several
 * routes may take the message: only what all of them miss is required. */
void td_schemas_require(
	struct td_schemas *schemas, const ProtobufCMessageDescriptor *message, uint64_t missed);
/* Members of "schemas", with a comma behind each. */
void td_schemas_print(struct td_schemas *schemas, struct pr_buffer *out);

#endif
