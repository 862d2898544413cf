/*
 * json_errors.h - parses JSON into protobuf as json.h does, and reports every field that is wrong.
 */
#ifndef PROTO_JSON_ERRORS_H
#define PROTO_JSON_ERRORS_H

#include "proto/json.h"

/* Receives one error: "field NAME: ...", or an error of the JSON text as a whole. Returns false to
 * stop the parsing. */
typedef bool pr_json_error_fn(void *arg, const char *text);

/* Like pr_json_parse, but goes on after an error: `report` gets the first error of each top-level
 * field, then the unknown fields. The text is parsed once. */
rt_err pr_json_parse_reporting(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes json,
	struct rt_bytes *out, pr_json_error_fn *report, void *arg);

#endif
