/* schema_personal.c - checks the personal fields of a declaration. A misspelt name would otherwise
 * make an erasure silently miss data. */

#include "actors/catalog/personal.h"
#include "actors/catalog/schema_core.h"
#include "proto/metadata.h"

#define TEXT_MAX 4096u

/* The field at the end of a path such as "lines.note". */
struct personal_leaf {
	struct ac_form form;
	/* the enclosing message; NULL within a map, or if unknown */
	const Troupe__Work__Shape *shape;
};

static const Troupe__Work__Field *personal_field(
	const Troupe__Work__Shape *shape, struct rt_bytes name)
{
	for (size_t i = 0; i < shape->n_fields; i++) {
		if (rt_bytes_is(name, shape->fields[i]->name)) {
			return shape->fields[i];
		}
	}
	return NULL;
}

static bool personal_find(struct ac_form form, struct rt_bytes path, struct personal_leaf *out)
{
	if (path.size == 0 || form.kind == AC_FORM_ANY) {
		out->form = form;
		out->shape = path.size == 0 ? out->shape : NULL;
		return true;
	}
	const Troupe__Work__Field *field = form.field;
	const size_t nested = form.kind == AC_FORM_UNION  ? field->n_choices
			      : form.kind == AC_FORM_LIST ? field->n_tuple
							  : 0;
	for (size_t i = 0; i < nested; i++) {
		if (personal_find(
			    ac_form_of(form.type, (form.kind == AC_FORM_UNION ? field->choices
									      : field->tuple)[i]),
			    path, out)) {
			return true;
		}
	}
	if (form.kind == AC_FORM_LIST && nested == 0) {
		return personal_find(ac_form_item(form), path, out);
	}
	const struct rt_bytes name = ac_path_take(&path);
	out->shape = form.kind == AC_FORM_SHAPE ? form.type->messages[form.index] : NULL;
	if (form.kind == AC_FORM_MAP) {
		return rt_bytes_is(name, "*") && personal_find(ac_form_item(form), path, out);
	}
	field = out->shape != NULL ? personal_field(out->shape, name) : NULL;
	return field != NULL && personal_find(ac_form_of(form.type, field), path, out);
}

static bool personal_is_text(struct ac_form form)
{
	while (form.kind == AC_FORM_LIST && form.field->n_tuple == 0) {
		form = ac_form_item(form);
	}
	return form.kind == AC_FORM_ANY ||
	       (form.kind == AC_FORM_SCALAR && form.index == PROTOBUF_C_TYPE_STRING &&
		       form.field->format[0] == '\0');
}

/* Returns true if `value`, which is to replace a personal field in an erasure, fits the field's
 * type. A protobuf field always passes: checking it needs the message's descriptor, so that is left
 * to the erasure. */
static bool personal_fits(const struct personal_leaf *leaf, json_t *value)
{
	if (leaf->shape == NULL || leaf->form.type->protobuf) {
		return true;
	}
	struct ac_misread why;
	Troupe__Work__Field *field = (Troupe__Work__Field *)(uintptr_t)leaf->form.field;
	const Troupe__Work__Shape alone = {.fields = &field, .n_fields = 1};
	json_t *object = json_pack("{sO}", field->name, value);
	const bool fits = ac_walk_json(
		&(struct ac_walk){.reader = leaf->form.type, .why = &why}, &alone, NULL, object);
	json_decref(object);
	return fits;
}

static rt_err personal_check_stand_in(const Troupe__Work__Personal *mark,
	const struct personal_leaf *leaf, struct rt_errinfo *info)
{
	if (mark->stand_in[0] == '\0') {
		return personal_is_text(leaf->form)
			       ? RT_OK
			       : rt_errinfo_set(info, RT_E_INVAL,
					 "it is not plain text, so it needs a stand-in: the value "
					 "that replaces it");
	}
	json_t *value = json_loads(mark->stand_in, JSON_DECODE_ANY, NULL);
	const char *wrong = value == NULL                ? "is not JSON; text needs double quotes"
			    : personal_fits(leaf, value) ? NULL
							 : "does not fit the field's type";
	json_decref(value);
	return wrong == NULL ? RT_OK
			     : rt_errinfo_set(info, RT_E_INVAL, "the stand-in %.80s %s",
				       mark->stand_in, wrong);
}

/* Returns the declared structure of this version of the type's event `index`. Its kind is
 * AC_FORM_ANY if the type declares no schema for that version. */
static struct ac_form personal_event_form(
	const Troupe__Work__Type *type, size_t index, uint32_t version)
{
	const Troupe__Work__Shape *shape =
		ac_schema_shape(type, AC_MESSAGE_EVENT, (int)index, version);
	return (struct ac_form){.type = type,
		.kind = shape != NULL ? AC_FORM_SHAPE : AC_FORM_ANY,
		.index = shape != NULL ? ac_declared_shape(type, shape->name) : 0};
}

static bool personal_is_id(const Troupe__Work__Type *type, const Troupe__Work__Field *field)
{
	const struct ac_form form = ac_form_of(type, field);
	return field != NULL && !field->repeated &&
	       (form.kind == AC_FORM_ANY || form.kind == AC_FORM_UNION ||
		       (form.kind == AC_FORM_SCALAR && form.index != PROTOBUF_C_TYPE_BOOL &&
			       form.index != PROTOBUF_C_TYPE_FLOAT &&
			       (form.index != PROTOBUF_C_TYPE_BYTES || !type->protobuf)));
}

static bool personal_has_by(
	const Troupe__Work__Type *type, const struct personal_leaf *leaf, const char *by)
{
	bool found = leaf->form.kind == AC_FORM_ANY && leaf->shape == NULL;
	if (ac_shape_field(leaf->shape, by) != NULL) {
		return personal_is_id(type, ac_shape_field(leaf->shape, by));
	}
	for (size_t i = 0; !found && i < type->n_events; i++) {
		for (uint32_t version = type->events[i]->version;
			!found && version >= type->events[i]->version - type->events[i]->n_older;
			version--) {
			found = personal_is_id(type,
				ac_shape_field(
					ac_schema_shape(type, AC_MESSAGE_EVENT, (int)i, version),
					by));
		}
	}
	return found;
}

static rt_err personal_check_names(const Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	return strlen(mark->field) + strlen(mark->by) + strlen(mark->stand_in) <= TEXT_MAX &&
			       strchr(mark->by, '.') == NULL &&
			       (ac_mark_is_ended(mark) ||
				       ac_type_name_is_good(rt_bytes_str(mark->subject)))
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "the subject must match [a-z][a-z0-9_-]{0,31}, `by` must be a "
				 "name without dots, and the stand-in must be shorter than 4 KiB");
}

/* Checks that the names in a marker's route, if it has one, spell its field. */
static rt_err personal_check_route(const Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	json_t *steps = json_loads(mark->route, 0, NULL);
	struct rt_bytes path = rt_bytes_str(mark->field);
	bool fits = true;
	for (size_t i = 0; fits && i < json_array_size(steps); i++) {
		const json_t *step = json_array_get(steps, i);
		if (json_is_string(step) || json_is_null(step)) {
			fits = rt_bytes_is(ac_path_take(&path),
				json_is_null(step) ? "*" : json_string_value(step));
		} else {
			fits = !json_is_real(step) && !json_is_boolean(step);
		}
	}
	json_decref(steps);
	return mark->route[0] == '\0' || (fits && path.size == 0)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "its route does not lead to it");
}

/* Checks a marker that declares a metadata key as personal. mark->by is not checked for existence:
 * it may name another metadata key, and those are not declared. */
static rt_err personal_check_key(Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	const size_t size = strspn(
		mark->field, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_.-");
	mark->version = 1;
	if (size == 0 || size > PR_METADATA_KEY_MAX || mark->field[size] != '\0' ||
		mark->stand_in[0] != '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a key of the metadata must match [A-Za-z0-9_.-]{1,64}, and takes no "
			"stand-in");
	}
	return personal_check_names(mark, info);
}

static rt_err personal_check_mark(
	const Troupe__Work__Type *type, Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	struct personal_leaf leaf = {0};
	size_t index = 0;
	if (ac_mark_is_of_metadata(mark)) {
		return personal_check_key(mark, info);
	}
	while (index < type->n_events && strcmp(type->events[index]->name, mark->event) != 0) {
		index++;
	}
	if (index == type->n_events) {
		return rt_errinfo_set(info, RT_E_INVAL, "there is no such event");
	}
	const Troupe__Work__EventType *event = type->events[index];
	mark->version = mark->version != 0 ? mark->version : event->version;
	if (mark->version < event->oldest || mark->version > event->version) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the event has no version %u", mark->version);
	}
	if (mark->field[0] == '\0') {
		return RT_OK;
	}
	RT_TRY(personal_check_names(mark, info));
	RT_TRY(personal_check_route(mark, info));
	if (!personal_find(personal_event_form(type, index, mark->version),
		    rt_bytes_str(mark->field), &leaf)) {
		return rt_errinfo_set(info, RT_E_INVAL, "version %u of the event has no such field",
			mark->version);
	}
	if (mark->by[0] != '\0' && !personal_has_by(type, &leaf, mark->by)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"`by` is \"%.64s\", but no text or integer field has that name, beside "
			"this one or at the top of an event",
			mark->by);
	}
	return ac_mark_is_ended(mark) ? RT_OK : personal_check_stand_in(mark, &leaf, info);
}

/* Checks that an event with personal fields declares them for every readable version. Erasure works
 * on events as stored, so the field names after upcasting do not help. */
static rt_err personal_check_versions(const Troupe__Work__Type *type,
	const Troupe__Work__EventType *event, struct rt_errinfo *info)
{
	bool any = false;
	for (size_t i = 0; i < type->n_personal; i++) {
		any = any || strcmp(type->personal[i]->event, event->name) == 0;
	}
	for (uint64_t version = event->oldest; any && version <= event->version; version++) {
		bool found = false;
		for (size_t i = 0; i < type->n_personal; i++) {
			found = found ||
				(type->personal[i]->version == version &&
					strcmp(type->personal[i]->event, event->name) == 0);
		}
		if (!found) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"event \"%s\" has personal fields, but none are declared for its "
				"version %u; mark them under their names in that version, or "
				"declare that it has none (docs/removing.md)",
				event->name, (unsigned)version);
		}
	}
	return RT_OK;
}

rt_err ac_personal_check(Troupe__Work__Type *type, struct rt_errinfo *info)
{
	if (type->n_personal > AC_PERSONAL_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"has %zu personal fields, but the limit is %u", type->n_personal,
			AC_PERSONAL_MAX);
	}
	for (size_t i = 0; i < type->n_personal; i++) {
		if (personal_check_mark(type, type->personal[i], info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL,
				"personal field \"%.80s\" of event \"%.80s\"",
				type->personal[i]->field, type->personal[i]->event);
		}
	}
	for (size_t i = 0; i < type->n_events; i++) {
		RT_TRY(personal_check_versions(type, type->events[i], info));
	}
	return RT_OK;
}
