/*
 * schema.h - schema compatibility: can one release of a type read what another has written, without
 * loss?
 *
 * The reader and the writer are declared types (declared.h) with the same name and encoding.
 * Comparing their declarations may show that all messages are safe (ac_schema_covers). Where it
 * does not, each payload is checked individually (ac_schema_reads).
 *
 *   schema.c           checks one message
 *   schema_covers.c    compares two declarations
 *   schema_json.c      checks a JSON payload against declarations
 *   schema_protobuf.c  checks a protobuf payload against declarations
 *   schema_personal.c  checks the personal fields of a declaration
 *   schema_advice.c    explains an incompatibility, and suggests the code that fixes it
 *
 * A release number in each record would be no substitute: checking the payloads also protects data
 * that is already stored, and older packages.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CATALOG_SCHEMA_H
#define ACTORS_CATALOG_SCHEMA_H

#include "actors/catalog/declared.h"
#include "runtime/base/arena.h"

enum ac_message_kind {
	AC_MESSAGE_COMMAND,
	AC_MESSAGE_QUERY,
	AC_MESSAGE_EVENT,
	AC_MESSAGE_KINDS
};

/* A command, query or stored event to check. All bytes are borrowed. */
struct ac_message {
	enum ac_message_kind kind;
	struct rt_bytes name, payload;
	uint32_t version; /* the schema version, for events only */
	bool json;        /* true if the call's payload is JSON although the type uses protobuf */
	/* True for the command that reports an effect's outcome, to which the node adds fields
	 * later. */
	bool partial;
};

enum ac_misread_cause {
	AC_MISREAD_NAME,    /* the reader has no such command, query or event */
	AC_MISREAD_VERSION, /* the reader has the event, but not in this version */
	AC_MISREAD_UNKNOWN, /* the reader lacks a field that the payload has */
	AC_MISREAD_MISSING, /* the reader requires a field that the payload lacks */
	AC_MISREAD_TYPE,
	AC_MISREAD_VALUE, /* the reader lacks an enum value that the payload has */
	/* The reader has a different default for a field that the payload lacks. */
	AC_MISREAD_DEFAULT,
	/* The reading release has changed the event's fields, but its upcaster still produces the
	 * fields of the release that wrote the event. */
	AC_MISREAD_UPCASTER
};

#define AC_MISREAD_PATH 160u

/* Says why a reader cannot read a message. It quotes only declarations and never the payload, so it
 * is safe to show in a status. */
struct ac_misread {
	const char *format; /* the declared format of a scalar with another type, or NULL */
	enum ac_misread_cause cause;
	char path[AC_MISREAD_PATH]; /* path of the affected field, such as "lines.sku" */
	/* For AC_MISREAD_UNKNOWN: a field that only the reader has at that place (a likely rename),
	 * or NULL. */
	const char *renamed;
	const Troupe__Work__Shape *writer; /* the writer's shape at that place, with `renamed` */
	/* For AC_MISREAD_VALUE: the enum value as the writer declares it, or NULL. */
	const char *value;
	/* For AC_MISREAD_UNKNOWN, if `path` ends with "?": the undeclared field's name in the
	 * payload. This is the only member that holds user data. */
	char undeclared[64];
};

/* Returns the index of the named message in the type's table for that kind, or -1. */
int ac_schema_index(const struct ac_type *type, enum ac_message_kind kind, struct rt_bytes name);
uint32_t ac_schema_count(const struct ac_type *type, enum ac_message_kind kind);
const char *ac_schema_name(const struct ac_type *type, enum ac_message_kind kind, uint32_t index);

/* Returns true if the reader reads every possible payload of the writer's message at `index`, with
 * the same meaning. For an event, this includes all versions that the writer reads. */
bool ac_schema_covers(const struct ac_type *reader, const struct ac_type *writer,
	enum ac_message_kind kind, uint32_t index);

/* Returns true if the payload matches the type's declaration without any conversion. Otherwise sets
 * `why`. */
bool ac_schema_fits(
	const struct ac_type *type, const struct ac_message *message, struct ac_misread *why);

/* Returns true if the reader understands the payload in the same way as the writer, whose
 * declaration the payload must match. A field that the reader lacks is no loss if its value is the
 * writer's default. If `arena` is given, *out_payload is the payload to pass to the reader: without
 * such fields, and as protobuf if the type uses protobuf. */
bool ac_schema_reads(const struct ac_type *reader, const struct ac_type *writer,
	const struct ac_message *message, struct rt_arena *arena, struct rt_bytes *out_payload,
	struct ac_misread *why);

/* Checks a new release, `reader`, that has written nothing yet. Returns true, and sets `why`, if it
 * would lose or misread a stored message that the previous release, `before`, reads. */
bool ac_schema_breaks(const struct ac_type *reader, const struct ac_type *before,
	const struct ac_message *message, struct ac_misread *why);

/* Appends a description of the incompatibility, such as "lacks field fee of event Paid". */
void ac_schema_describe(
	const struct ac_message *message, const struct ac_misread *why, struct pr_buffer *out);
/* Appends advice on the code that the reader's author must write to fix the incompatibility.
 * `language` is the one from the worker's Hello. For a language that the node does not know, the
 * advice is in words instead of code. */
void ac_schema_advise(const struct ac_type *reader, const struct ac_message *message,
	const struct ac_misread *why, const char *language, struct pr_buffer *out);

#endif
