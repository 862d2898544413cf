/*
 * fields.h - finds the values at a path in an event's payload, JSON or protobuf, as ranges of its
 * stored bytes. Everything else in the payload can then stay exactly as it is.
 *
 * A path such as "lines.note" passes through all items of a list. "lines.0.note" selects one item,
 * and "*" stands for all values of a JSON object.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_SWEEP_FIELDS_H
#define ACTORS_SWEEP_FIELDS_H

#include "actors/catalog/personal.h"
#include "persistence/record.h"
#include "proto/field.h"

/* A JSON object, or a protobuf message. */
struct ac_fields {
	struct rt_bytes bytes;
	const ProtobufCMessageDescriptor *descriptor; /* NULL for JSON */
};
/* Returns false if the event is protobuf, and this node does not know its message. */
bool ac_fields_of(const struct ac_registry *registry, const struct ac_type *type,
	const struct ps_event *event, struct ac_fields *out);
/* Returns true if the message is protobuf and its descriptor has this field. The field need not be
 * in the encoded bytes, which omit empty values. */
bool ac_fields_declare(struct ac_fields message, const char *name);
/* Returns true if the message has a field of this name that can hold an id: text, an integer, or in
 * JSON any number or null. */
bool ac_fields_have_id(struct ac_fields message, const char *name);

struct ac_value {
	struct rt_bytes encoded; /* the value's stored bytes, including a protobuf tag */
	struct ac_fields parent;
	/* `parent` as a value in the object above it; NULL if `parent` is the searched message */
	const struct ac_value *outer;
	bool is_in_map; /* the path has reached the value by a "*", so `parent` has keys, not fields */
	const ProtobufCFieldDescriptor *field; /* NULL for JSON */
	struct pr_field wire;                  /* set only for protobuf */
};
struct ac_fields_search {
	bool whole; /* visit a list at the path's end as one value, not item by item */
	void (*visit)(void *arg, const struct ac_value *value);
	void *arg;
};
/* Visits the values in the order of their bytes. Malformed bytes end the search. */
void ac_fields_find(
	struct ac_fields message, struct rt_bytes path, const struct ac_fields_search *search);
/* Like ac_fields_find, along a marker's route if it has one, and else its path. */
void ac_fields_find_marked(struct ac_fields message, const Troupe__Work__Personal *mark,
	const struct ac_fields_search *search);

enum ac_value_kind {
	AC_VALUE_NULL,
	AC_VALUE_TEXT,
	AC_VALUE_NUMBER,
	AC_VALUE_OTHER
};
/* Returns the value's kind. Sets `out` to the text, or the number in decimal; otherwise empties
 * it. */
enum ac_value_kind ac_value_read(const struct ac_value *value, struct pr_buffer *out);
/* Appends the bytes that replace value->encoded to set the field to `text`, which must need no
 * escapes. */
void ac_value_put_text(const struct ac_value *value, const char *text, struct pr_buffer *out);
/* Like ac_value_put_text, for a whole field and any JSON value. Returns RT_E_INVAL if that is not
 * JSON, or does not fit a protobuf field. */
rt_err ac_value_put_json(const struct ac_value *value, const char *json, struct pr_buffer *out,
	struct rt_errinfo *info);

#endif
