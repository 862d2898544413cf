/* schema_personal.c - checks the personal fields of a declaration. A misspelt name would otherwise
 * make an erasure silently miss data. */

#include "actors/catalog/personal.h"
#include "actors/catalog/releases.h"
#include "actors/catalog/schema_core.h"
#include "proto/metadata.h"
#include "runtime/base/assert.h"

#define TEXT_MAX  4096u
#define STEPS_MAX 256u /* of a route; personal_find recurses for each step */

/* The search for a marker's field in the declaration of its event. */
struct personal_leaf {
	json_t *route;
	struct ac_by by;
	struct ac_form form; /* of the field */
	/* the enclosing message; NULL within a map, or if unknown */
	const Troupe__Work__Shape *shape;
	bool is_undeclared; /* the field is within a value of the type "any" */
	uint32_t levels;    /* the number of objects around the field, including the event */
	bool has_id;        /* one of those objects has the id that `by` names */
};

/* ---- routes ---- */

/* Returns the size of the component at the start of `path` if it has the form "name[key=value]" and
 * another follows, or else 0. The value may contain dots. */
static size_t personal_member_size(const char *path)
{
	const char *open = path + strcspn(path, ".["), *close = strchr(open, ']');
	return open[0] == '[' && close != NULL && close[1] == '.' &&
			       memchr(open, '=', (size_t)(close - open)) != NULL
		       ? (size_t)(close + 1 - path)
		       : 0;
}

/* Returns the route of a path. If `plain` is not NULL, the path may name members, as in
 * "pay[kind=card].no" and "pair.1.name", and `plain` gets the path without them. */
static json_t *personal_route_of(const char *path, struct pr_buffer *plain)
{
	json_t *route = RT_MUST(json_array());
	while (path[0] != '\0') {
		const size_t member = plain != NULL ? personal_member_size(path) : 0;
		const struct rt_bytes name =
			rt_bytes_of(path, strcspn(path, member > 0 ? "[" : "."));
		if (plain != NULL && ac_path_part_is_index(name)) {
			json_array_append_new(route, json_integer(strtol(path, NULL, 10)));
		} else {
			json_array_append_new(route, json_true());
			json_array_append_new(route,
				rt_bytes_is(name, "*") ? json_null()
						       : json_stringn_nocheck(path, name.size));
			if (plain != NULL) {
				pr_buffer_printf(plain, "%s%.*s", plain->size > 0 ? "." : "",
					RT_BYTES_ARG(name));
			}
		}
		if (member > 0) {
			const char *key = path + name.size + 1, *value = strchr(key, '=') + 1;
			json_array_append_new(route, json_true());
			json_array_append_new(
				route, json_pack("{s%s%}", key, (size_t)(value - 1 - key), value,
					       (size_t)(path + member - 1 - value)));
		}
		path += member > 0 ? member : name.size;
		path += path[0] == '.';
	}
	return route;
}

/* Returns false if a field of this form cannot have the value that a condition asks for. */
static bool personal_may_be(struct ac_form form, const json_t *wanted)
{
	const char *text = json_is_string(wanted) ? json_string_value(wanted) : "";
	bool may = json_is_null(wanted) ||
		   (form.kind != AC_FORM_CONSTANTS && form.kind != AC_FORM_ENUM);
	for (size_t i = 0; !may && i < json_array_size(wanted); i++) {
		may = personal_may_be(form, json_array_get(wanted, i));
	}
	for (size_t i = 0; !may && form.kind == AC_FORM_CONSTANTS && i < form.field->n_constants;
		i++) {
		may = ac_json_is(wanted, form.field->constants[i]) ||
		      strcmp(text, form.field->constants[i]) == 0;
	}
	for (size_t i = 0;
		!may && form.kind == AC_FORM_ENUM && i < form.type->enums[form.index]->n_values;
		i++) {
		may = strcmp(text, form.type->enums[form.index]->values[i]) == 0;
	}
	return may;
}

static bool personal_may_meet(struct ac_form form, json_t *condition)
{
	bool may = form.kind == AC_FORM_SHAPE;
	for (void *at = json_object_iter(condition); may && at != NULL;
		at = json_object_iter_next(condition, at)) {
		const Troupe__Work__Field *field =
			ac_shape_field(form.type->messages[form.index], json_object_iter_key(at));
		may = field != NULL &&
		      personal_may_be(ac_form_of(form.type, field), json_object_iter_value(at));
	}
	return may;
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

static bool personal_find(struct ac_form form, size_t at, struct personal_leaf *leaf);

static bool personal_find_in_list(struct ac_form form, size_t at, struct personal_leaf *leaf)
{
	const json_t *step = json_array_get(leaf->route, at);
	const size_t count = form.field->n_tuple, next = json_is_true(step) ? at : at + 1;
	bool found = false;
	if (count == 0 && json_is_integer(step)) {
		/* An index means an item of a tuple, so the route has to pass through this list. */
		json_array_insert_new(leaf->route, at, json_array());
		found = personal_find(ac_form_item(form), next, leaf);
		if (!found) {
			json_array_remove(leaf->route, at);
		}
	} else if (count == 0) {
		found = personal_find(ac_form_item(form), next, leaf);
	}
	/* An index is no name, even if another item of the tuple may have any fields. */
	const char *name = json_string_value(json_array_get(leaf->route, at + 1));
	if (json_is_true(step) && name != NULL && ac_path_part_is_index(rt_bytes_str(name))) {
		return found;
	}
	for (size_t i = 0; !found && i < count; i++) {
		found = (!json_is_integer(step) || json_integer_value(step) == (json_int_t)i) &&
			personal_find(ac_form_of(form.type, form.field->tuple[i]), next, leaf);
	}
	return found;
}

static bool personal_find_in_object(struct ac_form form, size_t at, struct personal_leaf *leaf)
{
	const Troupe__Work__Shape *shape = leaf->shape = form.type->messages[form.index];
	const Troupe__Work__Field *field =
		ac_shape_field(shape, json_string_value(json_array_get(leaf->route, at)));
	if (field == NULL || !personal_find(ac_form_of(form.type, field), at + 1, leaf)) {
		return false;
	}
	if (leaf->by.place == AC_BY_NEAREST ||
		(leaf->by.place == AC_BY_LEVEL && leaf->by.level == leaf->levels)) {
		leaf->has_id |= personal_is_id(form.type, ac_shape_field(shape, leaf->by.name));
	}
	leaf->levels++;
	return true;
}

/* Follows leaf->route from its step `at`, to the first declared field that it reaches. */
static bool personal_find(struct ac_form form, size_t at, struct personal_leaf *leaf)
{
	json_t *step = json_array_get(leaf->route, at);
	if (step == NULL || form.kind == AC_FORM_ANY) {
		leaf->form = form;
		leaf->is_undeclared = step != NULL;
		leaf->shape = step == NULL ? leaf->shape : NULL;
		return true;
	}
	for (size_t i = 0; form.kind == AC_FORM_UNION && i < form.field->n_choices; i++) {
		if (personal_find(ac_form_of(form.type, form.field->choices[i]), at, leaf)) {
			return true;
		}
	}
	switch (json_typeof(step)) {
	case JSON_STRING:
		return form.kind == AC_FORM_SHAPE && personal_find_in_object(form, at, leaf);
	case JSON_OBJECT:
		return personal_may_meet(form, step) && personal_find(form, at + 1, leaf);
	case JSON_NULL:
		leaf->shape = NULL;
		return form.kind == AC_FORM_MAP && personal_find(ac_form_item(form), at + 1, leaf);
	default:
		return form.kind == AC_FORM_LIST
			       ? personal_find_in_list(form, at, leaf)
			       : form.kind != AC_FORM_UNION && json_is_true(step) &&
					 personal_find(form, at + 1, leaf);
	}
}

/* Searches along `route`, which `leaf` then owns. */
static bool personal_follow(struct ac_form event, json_t *route, struct personal_leaf *leaf)
{
	json_decref(leaf->route);
	*leaf = (struct personal_leaf){.route = route, .by = leaf->by};
	return personal_find(event, 0, leaf);
}

/* Finds a marker's field. If its path names a member, rewrites it as a plain path and a route. A
 * declared field whose name only looks like that comes first. */
static bool personal_resolve(struct ac_form event, Troupe__Work__Personal *mark,
	struct rt_arena *arena, struct personal_leaf *leaf)
{
	if (mark->route[0] != '\0' && !event.type->protobuf) {
		return personal_follow(event, json_loads(mark->route, 0, NULL), leaf);
	}
	bool found = personal_follow(event, personal_route_of(mark->field, NULL), leaf);
	if (event.type->protobuf || (found && !leaf->is_undeclared)) {
		return found;
	}
	struct pr_buffer plain = {0};
	json_t *route = personal_route_of(mark->field, &plain);
	bool has_condition = false;
	for (size_t i = 0; i < json_array_size(route); i++) {
		has_condition = has_condition || json_is_object(json_array_get(route, i));
	}
	/* Without a declaration, digits may be an index or a key, and ac_fields_find takes both. */
	if ((!found || has_condition) &&
		(found = personal_follow(event, json_incref(route), leaf))) {
		char *text = RT_MUST(json_dumps(route, JSON_COMPACT));
		mark->route = RT_MUST(rt_arena_copy(arena, text, strlen(text) + 1));
		pr_buffer_add(&plain, "", 1);
		mark->field = RT_MUST(rt_arena_copy(arena, plain.data, plain.size));
		free(text);
	}
	json_decref(route);
	pr_buffer_clear(&plain);
	return found;
}

/* ---- checks ---- */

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

static bool personal_has_top_id(const Troupe__Work__Type *type, const char *by)
{
	bool found = false;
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

static bool personal_has_by(const Troupe__Work__Type *type, const struct personal_leaf *leaf)
{
	const char *by = leaf->by.name;
	if (leaf->by.place == AC_BY_LEVEL) {
		return leaf->has_id || leaf->is_undeclared;
	}
	if (leaf->by.place == AC_BY_NEAREST && ac_shape_field(leaf->shape, by) != NULL) {
		return personal_is_id(type, ac_shape_field(leaf->shape, by));
	}
	return leaf->has_id || (leaf->form.kind == AC_FORM_ANY && leaf->shape == NULL) ||
	       personal_has_top_id(type, by);
}

static rt_err personal_check_names(const Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	const struct ac_by by = ac_mark_by(mark);
	uint32_t levels = 0;
	for (struct rt_bytes path = rt_bytes_str(mark->field); path.size > 0;) {
		const struct rt_bytes part = ac_path_take(&path);
		levels += !rt_bytes_is(part, "*");
	}
	if (strchr(by.name, '.') != NULL || (by.place != AC_BY_NEAREST && by.name[0] == '\0') ||
		(by.level > 0 && (by.level >= levels || ac_mark_is_of_metadata(mark)))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"`by` is \"%.64s\", but must be a name without dots, after \"$.\" for the "
			"top "
			"of the event, \"./\" for the field's own object, or \"../\" for each "
			"object "
			"above that",
			mark->by);
	}
	return strlen(mark->field) + strlen(mark->by) + strlen(mark->stand_in) <= TEXT_MAX &&
			       (ac_mark_is_ended(mark) ||
				       ac_type_name_is_good(rt_bytes_str(mark->subject)))
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "the subject must match [a-z][a-z0-9_-]{0,31}, and the stand-in "
				 "must "
				 "be shorter than 4 KiB");
}

/* Checks that a marker's route, if it has one, is not too long, and that its names spell the field. */
static rt_err personal_check_route(const Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	json_t *steps = json_loads(mark->route, 0, NULL);
	struct rt_bytes path = rt_bytes_str(mark->field);
	const size_t count = json_array_size(steps);
	bool fits = path.size > 0;
	for (size_t i = 0; fits && i < count; i++) {
		const json_t *step = json_array_get(steps, i);
		if (json_is_string(step) || json_is_null(step)) {
			fits = rt_bytes_is(ac_path_take(&path),
				json_is_null(step) ? "*" : json_string_value(step));
		} else {
			fits = !json_is_real(step) && !json_is_false(step);
		}
	}
	json_decref(steps);
	if (count > STEPS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"its route has %zu steps, but the limit is %u", count, STEPS_MAX);
	}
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

static rt_err personal_check_mark(const Troupe__Work__Type *type, Troupe__Work__Personal *mark,
	struct rt_arena *arena, struct rt_errinfo *info)
{
	struct personal_leaf leaf = {.by = ac_mark_by(mark)};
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
	const bool found = personal_resolve(
		personal_event_form(type, index, mark->version), mark, arena, &leaf);
	json_decref(leaf.route);
	if (!found) {
		return rt_errinfo_set(info, RT_E_INVAL, "version %u of the event has no such field",
			mark->version);
	}
	/* The catalog stores the resolved marker, and ignores a release that fails these checks. */
	RT_TRY(personal_check_names(mark, info));
	RT_TRY(personal_check_route(mark, info));
	if (mark->by[0] != '\0' && !personal_has_by(type, &leaf)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"`by` is \"%.64s\", but no text or integer field has that name %s",
			mark->by,
			leaf.by.place != AC_BY_NEAREST ? "there"
						       : "beside this one, in an object around it, "
							 "or at the top of an event");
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
				"declare that it has none (docs/personal-data.md)",
				event->name, (unsigned)version);
		}
	}
	return RT_OK;
}

rt_err ac_personal_check(Troupe__Work__Type *type, struct rt_arena *arena, struct rt_errinfo *info)
{
	if (type->n_personal > AC_PERSONAL_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"has %zu personal fields, but the limit is %u", type->n_personal,
			AC_PERSONAL_MAX);
	}
	for (size_t i = 0; i < type->n_personal; i++) {
		if (personal_check_mark(type, type->personal[i], arena, info) != RT_OK) {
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

/* ---- older versions of events ---- */

/* Checks a marker of `type` against `event`, the form that some release gave the marker's version. */
static rt_err personal_check_form(const struct ac_type *type, const Troupe__Work__Personal *mark,
	struct ac_form event, struct rt_errinfo *info)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	const int index = ac_type_event(type, rt_bytes_str(mark->event));
	const Troupe__Work__Shape *current = ac_schema_shape(
		declared, AC_MESSAGE_EVENT, index, declared->events[index]->version);
	struct personal_leaf leaf = {.by = ac_mark_by(mark)};
	Troupe__Work__Personal copy = *mark;
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	const bool found = personal_resolve(event, &copy, &arena, &leaf);
	json_decref(leaf.route);
	rt_arena_done(&arena);
	/* The id may be in an event that was added later. But a plain name that the current version
	 * of this event has may be the new name of a stored id. */
	bool is_renamed = false;
	const Troupe__Work__Shape *shape = event.type->messages[event.index];
	for (size_t i = 0; leaf.by.place == AC_BY_NEAREST && i < shape->n_fields; i++) {
		is_renamed |= ac_shape_field(current, leaf.by.name) != NULL &&
			      ac_shape_field(current, shape->fields[i]->name) == NULL &&
			      personal_is_id(event.type, shape->fields[i]);
	}
	if (found && (mark->by[0] == '\0' || personal_has_by(event.type, &leaf) ||
			     (leaf.by.place != AC_BY_LEVEL && !is_renamed &&
				     personal_has_top_id(declared, leaf.by.name)))) {
		return RT_OK;
	}
	const char *member = mark->route + strcspn(mark->route, "{");
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "version %u of %s lacks ", mark->version, mark->event);
	if (found) {
		pr_buffer_printf(&text, "the id \"%.64s\" of ", mark->by);
	}
	pr_buffer_printf(&text, "the personal field \"%.80s\"", mark->field);
	if (member[0] != '\0') {
		pr_buffer_printf(&text, " in the member %.*s}", (int)strcspn(member, "}"), member);
	}
	pr_buffer_str(&text, ", so an erasure may leave values; deploy a marker with the stored "
			     "names. That version has the fields");
	for (size_t i = 0; i < shape->n_fields; i++) {
		pr_buffer_printf(&text, "%s %s", i > 0 ? "," : "", shape->fields[i]->name);
	}
	(void)rt_errinfo_set(
		info, RT_E_INVAL, "%s: %.*s", declared->name, (int)text.size, text.data);
	pr_buffer_clear(&text);
	return RT_E_INVAL;
}

rt_err ac_personal_check_stored(const struct ac_registry *registry, const struct ac_type *type,
	const Troupe__Work__Personal *mark, struct rt_errinfo *info)
{
	const Troupe__Work__Type *declared = ac_type_declaration(type);
	rt_err err = RT_OK;
	if (declared == NULL || mark->field[0] == '\0' || ac_mark_is_of_metadata(mark)) {
		return RT_OK;
	}
	/* Dropped releases count too, because their events are still stored. */
	for (const struct ac_release *release =
			ac_release_newest(registry, rt_bytes_str(declared->name));
		release != NULL; release = release->older) {
		const Troupe__Work__Type *writer = ac_type_declaration(release->type);
		const int index = ac_type_event(release->type, rt_bytes_str(mark->event));
		if (index < 0 || writer->protobuf != declared->protobuf) {
			continue;
		}
		const struct ac_form event =
			personal_event_form(writer, (size_t)index, mark->version);
		struct rt_errinfo older;
		/* A release that wrote this version without a schema may have stored any field. */
		if (event.kind == AC_FORM_ANY ? writer->events[index]->version == mark->version
					      : personal_check_form(type, mark, event,
							err == RT_OK ? info : &older) == RT_OK) {
			return RT_OK;
		}
		err = event.kind == AC_FORM_ANY ? err : RT_E_INVAL;
	}
	return err;
}
