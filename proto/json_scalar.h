/*
 * json_scalar.h - numbers, booleans and enums of JSON as the bits that protobuf packs. Pure.
 */
#ifndef PROTO_JSON_SCALAR_H
#define PROTO_JSON_SCALAR_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

#define PR_JSON_MISMATCH_MAX 128u

/* For fields of any type but text, bytes and messages. False: why, of PR_JSON_MISMATCH_MAX bytes, says
 * "expected an integer, found \"x\"". */
bool pr_json_scalar(
	const ProtobufCFieldDescriptor *field, const json_t *value, uint64_t *out, char *why);
/* Writes such a text. Always false. */
bool pr_json_mismatch(const char *expected, const json_t *found, char *why);

#endif
