/* schema_core.h - what the sources of schema.h share. */
#ifndef ACTORS_CONTRACT_SCHEMA_CORE_H
#define ACTORS_CONTRACT_SCHEMA_CORE_H

#include <jansson.h>

#include "actors/contract/schema.h"

/* Unions multiply the ways through a declaration, so each comparison has a budget. One that is over
 * it counts as a mismatch. */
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

/* What a Field says about a value, or about the items of that value. */
struct ac_form {
	const Troupe__Work__Type *type;
	const Troupe__Work__Field *field; /* NULL: nothing is known */
	enum ac_form_kind kind;
	int index; /* of the Shape or the Enum; the ProtobufCType of a scalar */
	bool nullable;
};

/* ---- schema_covers.c ---- */
struct ac_form ac_form_of(const Troupe__Work__Type *type, const Troupe__Work__Field *field);
/* Of a list or a map. */
struct ac_form ac_form_item(struct ac_form form);
/* NULL: the shape has no such field. */
const Troupe__Work__Field *ac_shape_field(const Troupe__Work__Shape *shape, const char *name);
const Troupe__Work__Field *ac_shape_field_at(const Troupe__Work__Shape *shape, uint32_t number);
/* Of the message at this index, in this version if it is an event. NULL: it is not declared. */
const Troupe__Work__Shape *ac_schema_shape(
	const Troupe__Work__Type *type, enum ac_message_kind kind, int index, uint32_t version);
/* Do both declare a default, and are these different values? */
bool ac_field_default_differs(const Troupe__Work__Field *one, const Troupe__Work__Field *other);
/* With protobuf: does the reader's field mean what the writer's of the same number does? Messages
 * and enums are not looked into. */
bool ac_field_is_alike(
	struct ac_form reader, const Troupe__Work__Shape *reader_shape, struct ac_form writer);

/* ---- schema_json.c ---- */
/* One walk over a payload. */
struct ac_walk {
	const Troupe__Work__Type *reader, *writer; /* writer NULL: the payload must fit as it is */
	struct ac_misread *why;
	uint32_t steps;
	bool lenient;  /* a call: clients write numbers as text, and decimals as numbers */
	bool defaults; /* a default that has changed counts */
	bool partial;
	bool changed; /* a field was left out */
};
/* Returns false. The path grows at its front while the walk returns. */
bool ac_walk_fail(struct ac_walk *walk, enum ac_misread_cause cause, const char *field);
bool ac_walk_within(struct ac_walk *walk, const char *field);
/* Is the value the one that this JSON text stands for? */
bool ac_json_is(const json_t *value, const char *text);
/* Leaves out of the object the fields that ac_schema_reads allows to. writer may be NULL. */
bool ac_walk_json(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, json_t *object);

/* ---- schema_protobuf.c ---- */
bool ac_walk_protobuf(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, struct rt_bytes packed);

#endif
