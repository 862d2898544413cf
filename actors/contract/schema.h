/*
 * schema.h - whether one release of a type reads what another one has written, without loss.
 *
 * The reader and the writer are declared types (declared.h) of one name and one encoding. A
 * declaration alone tells whether all messages are safe (ac_schema_covers); where it does not, each
 * payload is checked by itself (ac_schema_reads).
 *
 *   schema.c           one message
 *   schema_covers.c    declaration against declaration
 *   schema_json.c      a JSON payload against declarations
 *   schema_protobuf.c  a protobuf payload against declarations
 *   schema_advice.c    what a misread is, and the line that fixes it
 *
 * Threads: any.
 */
#ifndef ACTORS_CONTRACT_SCHEMA_H
#define ACTORS_CONTRACT_SCHEMA_H

#include "actors/contract/declared.h"
#include "runtime/base/arena.h"

enum ac_message_kind {
	AC_MESSAGE_COMMAND,
	AC_MESSAGE_QUERY,
	AC_MESSAGE_EVENT,
	AC_MESSAGE_KINDS
};

/* A call's payload or a stored event. All is borrowed. */
struct ac_message {
	enum ac_message_kind kind;
	struct rt_bytes name, payload;
	uint32_t version; /* of an event */
	bool json;        /* a type with protobuf gets the payload of this call as JSON */
	bool partial;     /* the outcome of an effect: the node adds fields later */
};

enum ac_misread_cause {
	AC_MISREAD_NAME,    /* the reader has no such command, query or event */
	AC_MISREAD_VERSION, /* or not in this version */
	AC_MISREAD_UNKNOWN, /* it lacks a field of the payload */
	AC_MISREAD_MISSING, /* it requires a field that the payload lacks */
	AC_MISREAD_TYPE,
	AC_MISREAD_VALUE,   /* it lacks a value of an enum */
	AC_MISREAD_DEFAULT, /* it has another default for a field that the payload lacks */
	AC_MISREAD_UPCASTER /* its upcaster makes the fields of the writer, which it has changed */
};

#define AC_MISREAD_PATH 160u

/* It quotes declarations and never the payload, so it may be shown in a status. */
struct ac_misread {
	enum ac_misread_cause cause;
	char path[AC_MISREAD_PATH]; /* "lines.sku" */
	const char *renamed;        /* UNKNOWN: a field that only the reader has there, or NULL */
	const char *value;          /* VALUE: as the writer declares it, or NULL */
};

/* The index of the message in the type's table, or -1. */
int ac_schema_index(const struct ac_type *type, enum ac_message_kind kind, struct rt_bytes name);
uint32_t ac_schema_count(const struct ac_type *type, enum ac_message_kind kind);
const char *ac_schema_name(const struct ac_type *type, enum ac_message_kind kind, uint32_t index);

/* Does the reader read every payload that the writer's message at this index can have, and with the
 * same meaning? For an event that includes all versions that the writer reads. */
bool ac_schema_covers(const struct ac_type *reader, const struct ac_type *writer,
	enum ac_message_kind kind, uint32_t index);

/* Does the payload fit the type's declaration as it is? `why` is set if not. */
bool ac_schema_fits(
	const struct ac_type *type, const struct ac_message *message, struct ac_misread *why);

/* Does the reader read the payload as the writer does, whose declaration it fits? A field that the
 * reader lacks is no loss if it has the writer's default. With an arena, *out_payload is what to give
 * to the reader: without such fields, and as protobuf if the type uses that. */
bool ac_schema_reads(const struct ac_type *reader, const struct ac_type *writer,
	const struct ac_message *message, struct rt_arena *arena, struct rt_bytes *out_payload,
	struct ac_misread *why);

/* For a release that has written nothing yet: would it lose or misread a stored message that the
 * release before it reads? */
bool ac_schema_breaks(const struct ac_type *reader, const struct ac_type *before,
	const struct ac_message *message, struct ac_misread *why);

/* Appends what the reader does with the message: "it lacks field fee of event Paid". */
void ac_schema_describe(
	const struct ac_message *message, const struct ac_misread *why, struct pr_buffer *out);
/* Appends what the reader's author has to write. language: as in a Hello; empty: each one that the
 * reader may be written in. */
void ac_schema_advise(const struct ac_type *reader, const struct ac_message *message,
	const struct ac_misread *why, const char *language, struct pr_buffer *out);

#endif
