/*
 * openapi_schemas.h - generates the JSON schemas of protobuf messages for the components of the
 * OpenAPI document.
 *
 * A message has different schemas in a request and in a response. 64-bit integers may be sent as
 * numbers, but are returned as strings where a browser would round them, and optional fields may be
 * null in a response.
 *
 * Threads: any.
 * Limits:  TD_SCHEMAS_MAX messages; further ones are described as any object.
 */
#ifndef CMD_TROUPED_HTTP_API_OPENAPI_SCHEMAS_H
#define CMD_TROUPED_HTTP_API_OPENAPI_SCHEMAS_H

#include <protobuf-c/protobuf-c.h>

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
		/* True once `missed` is valid: td_schemas_require has been called for at least one
		 * route with this request message. */
		bool looked;
		/* A bit for each field that is optional in the .proto file, but without which the
		 * routes' handlers reject a request. */
		uint64_t missed;
	} at[TD_SCHEMAS_MAX];
	uint32_t count;
};

/* Returns the JSON schema, as text, of a protobuf type other than a message or an enum. */
const char *td_schemas_scalar(ProtobufCType type, enum td_schema_use use);
/* Appends {"$ref":...} for the message, and adds its schema to the document's components. */
void td_schemas_refer(struct td_schemas *schemas, const ProtobufCMessageDescriptor *message,
	enum td_schema_use use, struct pr_buffer *out);
/* Records the fields of a request message, one bit each, without which a route rejects the
 * request. If several routes take the message, only the fields that all of them need are marked
 * as required. */
void td_schemas_require(
	struct td_schemas *schemas, const ProtobufCMessageDescriptor *message, uint64_t missed);
/* Appends the members of the "schemas" object, each followed by a comma. */
void td_schemas_print(struct td_schemas *schemas, struct pr_buffer *out);

#endif
