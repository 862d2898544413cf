/* schema_core.h - private declarations of the files that implement schema.h. */
#ifndef ACTORS_CATALOG_SCHEMA_CORE_H
#define ACTORS_CATALOG_SCHEMA_CORE_H

#include <jansson.h>

#include "actors/catalog/schema.h"

/* Limits on the work of one comparison, because unions multiply the paths through a declaration. A
 * comparison that exceeds a limit counts as a mismatch. */
#define AC_SCHEMA_STEPS 200000u
#define AC_SCHEMA_DEPTH 96u

enum ac_form_kind {
	AC_FORM_ANY,
	AC_FORM_LIST,
	AC_FORM_MAP,
	AC_FORM_UNION,
	AC_FORM_CONSTANTS,
	AC_FORM_SHAPE,
	AC_FORM_ENUM,
	AC_FORM_SCALAR
};

/* The type that a Field message declares for a value, or for the items of that value. */
struct ac_form {
	const Troupe__Work__Type *type;
	const Troupe__Work__Field *field; /* NULL if the type is unknown */
	enum ac_form_kind kind;
	int index; /* index of the Shape or Enum; for a scalar, its ProtobufCType */
	bool nullable;
};

/* ---- schema_covers.c ---- */
struct ac_form ac_form_of(const Troupe__Work__Type *type, const Troupe__Work__Field *field);
/* Returns the form of the items of a list or map. */
struct ac_form ac_form_item(struct ac_form form);
/* Return the shape's field with this name or number, or NULL. */
const Troupe__Work__Field *ac_shape_field(const Troupe__Work__Shape *shape, const char *name);
const Troupe__Work__Field *ac_shape_field_at(const Troupe__Work__Shape *shape, uint32_t number);
/* Returns the shape of the message at `index` (of an event, in that version), or NULL if none is
 * declared. */
const Troupe__Work__Shape *ac_schema_shape(
	const Troupe__Work__Type *type, enum ac_message_kind kind, int index, uint32_t version);
/* Returns true if both fields declare a default, and the defaults differ. */
bool ac_field_default_differs(const Troupe__Work__Field *one, const Troupe__Work__Field *other);
/* For protobuf. Returns true if the reader's field means the same as the writer's field with the
 * same number. Does not descend into messages and enums. */
bool ac_field_is_alike(
	struct ac_form reader, const Troupe__Work__Shape *reader_shape, struct ac_form writer);

/* ---- schema_json.c ---- */
/* The state of one traversal of a payload. */
struct ac_walk {
	/* The declarations of the release that reads the payload, and of the release that wrote it.
	 * If `writer` is NULL, the payload must match the reader's declaration exactly. */
	const Troupe__Work__Type *reader, *writer;
	struct ac_misread *why;
	uint32_t steps;
	/* Set for calls, where clients may write numbers as strings and decimals as numbers. */
	bool lenient;
	bool defaults; /* true if a changed default counts as a mismatch */
	bool partial;
	bool changed; /* set when a field has been removed from the payload */
};
/* Record a mismatch, and return false. As the traversal unwinds, ac_walk_within prepends each
 * enclosing field to the path. */
bool ac_walk_fail(struct ac_walk *walk, enum ac_misread_cause cause, const char *field);
bool ac_walk_within(struct ac_walk *walk, const char *field);
/* Roughly checks text against a format of work.proto, such as "date". The worker checks in full. */
bool ac_text_has_format(const char *text, const char *format);
/* Returns true if `text`, parsed as JSON, equals `value`. */
bool ac_json_is(const json_t *value, const char *text);
/* Checks a JSON object, and removes the fields that ac_schema_reads may drop. `writer` may be
 * NULL. */
bool ac_walk_json(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, json_t *object);

/* ---- schema_protobuf.c ---- */
bool ac_walk_protobuf(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, struct rt_bytes packed);

#endif
