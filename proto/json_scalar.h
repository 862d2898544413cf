/*
 * json_scalar.h - converts JSON numbers, booleans and enums into the 64-bit values that protobuf
 * encodes. The functions are pure.
 */
#ifndef PROTO_JSON_SCALAR_H
#define PROTO_JSON_SCALAR_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>
#include <stdint.h>

#define PR_JSON_MISMATCH_MAX 128u

/* Converts the value for a field of any type except string, bytes and message. Returns false if the
 * value does not fit the field. `why`, of PR_JSON_MISMATCH_MAX bytes, then gets a text such as:
 * expected an integer, found "x". */
bool pr_json_scalar(
	const ProtobufCFieldDescriptor *field, const json_t *value, uint64_t *out, char *why);
/* Writes a text of the form "expected ..., found ..." into `why`. Always returns false. */
bool pr_json_mismatch(const char *expected, const json_t *found, char *why);

#endif
