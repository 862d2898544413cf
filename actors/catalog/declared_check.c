/* declared_check.c - validates a worker's declaration: names, counts, fields and event versions. */
#include "actors/catalog/declared_core.h"
#include "actors/catalog/never_alone.h"
#include "actors/catalog/personal.h"
#include "runtime/base/printable.h"

#define TABLE_MAX  256u /* most commands, most queries and most events of a type */
#define VALUES_MAX 2048u
#define LABEL_MAX  255u
#define NOTE_MAX   64u
#define NUMBER_MAX ((1u << 29) - 1)

static int declared_shape_order(const void *a, const void *b)
{
	return strcmp(
		(*(Troupe__Work__Shape *const *)a)->name, (*(Troupe__Work__Shape *const *)b)->name);
}

static int declared_enum_order(const void *a, const void *b)
{
	return strcmp(
		(*(Troupe__Work__Enum *const *)a)->name, (*(Troupe__Work__Enum *const *)b)->name);
}

int ac_declared_shape(const Troupe__Work__Type *type, const char *name)
{
	const Troupe__Work__Shape *key = &(Troupe__Work__Shape){.name = (char *)(uintptr_t)name};
	Troupe__Work__Shape **found = NULL;
	if (type->n_messages > 0) {
		found = bsearch(&key, type->messages, type->n_messages, sizeof(void *),
			declared_shape_order);
	}
	return found == NULL ? -1 : (int)(found - type->messages);
}

int ac_declared_enum(const Troupe__Work__Type *type, const char *name)
{
	const Troupe__Work__Enum *key = &(Troupe__Work__Enum){.name = (char *)(uintptr_t)name};
	Troupe__Work__Enum **found = NULL;
	if (type->n_enums > 0) {
		found = bsearch(
			&key, type->enums, type->n_enums, sizeof(void *), declared_enum_order);
	}
	return found == NULL ? -1 : (int)(found - type->enums);
}

static rt_err declared_check_count(
	size_t count, uint32_t most, const char *of, struct rt_errinfo *info)
{
	return count <= most ? RT_OK
			     : rt_errinfo_set(info, RT_E_INVAL, "has %zu %s, but the limit is %u",
				       count, of, most);
}

/* Checks the name of a message, enum or field. Workers may use any language's naming rules, so only
 * control characters are refused, because the names are printed on terminals. */
static rt_err declared_check_label(const char *name, struct rt_errinfo *info)
{
	size_t size = strlen(name);
	bool good = size >= 1 && size <= LABEL_MAX && !rt_has_ascii_control(rt_bytes_str(name));
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_INVAL,
			      "the name must have 1 to %u bytes, without control characters",
			      LABEL_MAX);
}

static rt_err declared_check_type_name(const char *name, bool twice, struct rt_errinfo *info)
{
	if (twice || ac_declared_scalar(name) >= 0 || strcmp(name, "any") == 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "the name %s",
			twice ? "is declared twice" : "is reserved for a scalar type");
	}
	return declared_check_label(name, info);
}

static rt_err declared_check_protobuf_field(
	const Troupe__Work__Field *field, struct rt_errinfo *info)
{
	if (field->number == 0 || field->number > NUMBER_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the field number must be from 1 to %u, but is %u", NUMBER_MAX,
			field->number);
	}
	if (field->map || field->nullable || strcmp(field->type, "any") == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"map, nullable and the type \"any\" are for JSON only, not for protobuf");
	}
	if (field->repeated && field->oneof != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "a member of a oneof cannot be repeated");
	}
	return RT_OK;
}

/* Checks a field's type recursively. pr_validate has already limited the depth of nesting. */
static rt_err declared_check_form(
	const Troupe__Work__Type *type, const Troupe__Work__Field *field, struct rt_errinfo *info)
{
	if (ac_declared_scalar(field->type) < 0 && strcmp(field->type, "any") != 0 &&
		ac_declared_shape(type, field->type) < 0 &&
		ac_declared_enum(type, field->type) < 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the type \"%s\" is neither a scalar (string, int64, double, bool, "
			"bytes...) nor a declared message or enum",
			field->type);
	}
	size_t nested = field->n_choices + field->n_tuple;
	if (type->protobuf && nested + field->n_constants > 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"choices, tuple and constants are for JSON only, not for protobuf");
	}
	for (size_t i = 0; i < nested; i++) {
		RT_TRY(declared_check_form(type,
			i < field->n_choices ? field->choices[i]
					     : field->tuple[i - field->n_choices],
			info));
	}
	RT_TRY(field->item != NULL ? declared_check_form(type, field->item, info) : RT_OK);
	return field->key != NULL ? declared_check_form(type, field->key, info) : RT_OK;
}

static rt_err declared_check_field(const Troupe__Work__Type *type, const Troupe__Work__Shape *shape,
	size_t index, struct rt_errinfo *info)
{
	const Troupe__Work__Field *field = shape->fields[index];
	RT_TRY(declared_check_label(field->name, info));
	RT_TRY(declared_check_form(type, field, info));
	for (size_t i = 0; i < index; i++) {
		if (strcmp(shape->fields[i]->name, field->name) == 0) {
			return rt_errinfo_set(info, RT_E_INVAL, "the name is declared twice");
		}
		if (type->protobuf && shape->fields[i]->number == field->number) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"field number %u is already used by %s", field->number,
				shape->fields[i]->name);
		}
	}
	return type->protobuf ? declared_check_protobuf_field(field, info) : RT_OK;
}

static rt_err declared_check_shape(
	const Troupe__Work__Type *type, size_t index, struct rt_errinfo *info)
{
	const Troupe__Work__Shape *shape = type->messages[index];
	bool twice = index > 0 && strcmp(type->messages[index - 1]->name, shape->name) == 0;
	RT_TRY(declared_check_type_name(shape->name, twice, info));
	RT_TRY(declared_check_count(shape->n_fields, AC_SHAPE_FIELDS_MAX, "fields", info));
	for (size_t i = 0; i < shape->n_fields; i++) {
		if (declared_check_field(type, shape, i, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "field \"%.80s\"", shape->fields[i]->name);
		}
	}
	return RT_OK;
}

static rt_err declared_check_enum(
	const Troupe__Work__Type *type, size_t index, struct rt_errinfo *info)
{
	const Troupe__Work__Enum *one = type->enums[index];
	bool twice = (index > 0 && strcmp(type->enums[index - 1]->name, one->name) == 0) ||
		     ac_declared_shape(type, one->name) >= 0;
	RT_TRY(declared_check_type_name(one->name, twice, info));
	RT_TRY(declared_check_count(one->n_values, VALUES_MAX, "values", info));
	if (one->n_values == 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "the enum has no values");
	}
	if (type->protobuf && one->n_numbers != one->n_values) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"has %zu values but %zu numbers; with protobuf each value needs a number",
			one->n_values, one->n_numbers);
	}
	for (size_t i = 0; i < one->n_values; i++) {
		for (size_t k = 0; k < i; k++) {
			if (strcmp(one->values[k], one->values[i]) == 0) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"the value \"%s\" is declared twice", one->values[i]);
			}
		}
	}
	return RT_OK;
}

static rt_err declared_check_use(
	const Troupe__Work__Type *type, const char *shape, bool needed, struct rt_errinfo *info)
{
	if (shape[0] == '\0') {
		return needed ? rt_errinfo_set(info, RT_E_INVAL,
					"with protobuf, a message must be declared for it")
			      : RT_OK;
	}
	return ac_declared_shape(type, shape) >= 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "\"%s\" is not among the declared messages", shape);
}

static rt_err declared_check_name(const char *name, bool twice, struct rt_errinfo *info)
{
	if (twice || !ac_message_name_is_good(name)) {
		return rt_errinfo_set(info, RT_E_INVAL, "the name %s",
			twice ? "is declared twice" : "must match [A-Za-z0-9_.]{1,64}");
	}
	return RT_OK;
}

static rt_err declared_check_signatures(const Troupe__Work__Type *type, const char *what,
	Troupe__Work__Signature *const *table, size_t count, struct rt_errinfo *info)
{
	for (size_t i = 0; i < count; i++) {
		bool twice = false;
		for (size_t k = 0; k < i; k++) {
			twice = twice || strcmp(table[k]->name, table[i]->name) == 0;
		}
		if (declared_check_name(table[i]->name, twice, info) != RT_OK ||
			declared_check_use(type, table[i]->message, type->protobuf, info) !=
				RT_OK ||
			declared_check_use(type, table[i]->reply, false, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "%s \"%.80s\"", what, table[i]->name);
		}
	}
	return RT_OK;
}

static rt_err declared_check_event(
	const Troupe__Work__Type *type, size_t index, struct rt_errinfo *info)
{
	Troupe__Work__EventType *event = type->events[index];
	bool twice = false;
	for (size_t i = 0; i < index; i++) {
		twice = twice || strcmp(type->events[i]->name, event->name) == 0;
	}
	RT_TRY(declared_check_name(event->name, twice, info));
	event->version = event->version == 0 ? 1 : event->version;
	event->oldest = event->oldest == 0 ? event->version : event->oldest;
	if (event->oldest > event->version) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the oldest readable version (`oldest`) is %u, which is above the current "
			"version %u",
			event->oldest, event->version);
	}
	if ((type->protobuf || event->n_older > 0) &&
		event->n_older != event->version - event->oldest) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"`older` must list one message for each version from %u up to but "
			"excluding %u, but has %zu",
			event->oldest, event->version, event->n_older);
	}
	for (size_t i = 0; i < event->n_older; i++) {
		RT_TRY(declared_check_use(type, event->older[i], type->protobuf, info));
	}
	return declared_check_use(type, event->message, type->protobuf, info);
}

static rt_err declared_check_messages(Troupe__Work__Type *type, struct rt_errinfo *info)
{
	if (type->n_messages > 0) {
		qsort(type->messages, type->n_messages, sizeof(void *), declared_shape_order);
	}
	if (type->n_enums > 0) {
		qsort(type->enums, type->n_enums, sizeof(void *), declared_enum_order);
	}
	for (size_t i = 0; i < type->n_messages; i++) {
		if (declared_check_shape(type, i, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "message \"%.80s\"", type->messages[i]->name);
		}
	}
	for (size_t i = 0; i < type->n_enums; i++) {
		if (declared_check_enum(type, i, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "enum \"%.80s\"", type->enums[i]->name);
		}
	}
	return RT_OK;
}

static rt_err declared_check_note(
	const char *field, const char *text, uint32_t most, struct rt_errinfo *info)
{
	return text[0] == '\0' ||
			       (strlen(text) <= most && declared_check_label(text, NULL) == RT_OK)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "%s: must have at most %u bytes, without control characters",
				 field, most);
}

rt_err ac_declared_check(Troupe__Work__Type *type, struct rt_arena *arena, struct rt_errinfo *info)
{
	RT_TRY(declared_check_note("code", type->code, NOTE_MAX, info));
	RT_TRY(declared_check_note("label (TROUPE_RELEASE)", type->label, NOTE_MAX, info));
	RT_TRY(declared_check_note("source", type->source, LABEL_MAX, info));
	RT_TRY(declared_check_count(type->n_commands, TABLE_MAX, "commands", info));
	RT_TRY(declared_check_count(type->n_queries, TABLE_MAX, "queries", info));
	RT_TRY(declared_check_count(type->n_events, TABLE_MAX, "events", info));
	RT_TRY(declared_check_messages(type, info));
	for (size_t i = 0; i < type->n_events; i++) {
		if (declared_check_event(type, i, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "event \"%.80s\"", type->events[i]->name);
		}
	}
	RT_TRY(ac_personal_check(type, arena, info));
	RT_TRY(declared_check_signatures(type, "command", type->commands, type->n_commands, info));
	RT_TRY(ac_never_alone_check(type, info));
	return declared_check_signatures(type, "query", type->queries, type->n_queries, info);
}
