/* personal.c - converts a C module's table of personal fields to the form that workers declare. */
#include "actors/catalog/personal.h"

#include "actors/catalog/declared_core.h"
#include "actors/catalog/module_declaration.h"
#include "actors/catalog/schema_core.h"
#include "runtime/base/assert.h"

struct ac_personal ac_type_personal(const struct ac_type *type)
{
	return (struct ac_personal){type->personal, type->personal_count};
}

struct ac_by ac_mark_by(const Troupe__Work__Personal *mark)
{
	struct ac_by by = {.name = mark->by};
	if (strncmp(by.name, "$.", 2) == 0 || strncmp(by.name, "./", 2) == 0) {
		return (struct ac_by){by.name + 2, by.name[0] == '$' ? AC_BY_TOP : AC_BY_LEVEL, 0};
	}
	while (strncmp(by.name, "../", 3) == 0) {
		by = (struct ac_by){by.name + 3, AC_BY_LEVEL, by.level + 1};
	}
	return by;
}

/* Returns true if two conditions on a key allow a common value. Each is a list of values or a text,
 * which also matches a number or boolean that is written so. */
static bool personal_values_overlap(const json_t *one, const json_t *other)
{
	bool overlap = json_equal(one, other) ||
		       (json_is_string(one) && ac_json_is(other, json_string_value(one))) ||
		       (json_is_string(other) && ac_json_is(one, json_string_value(other)));
	const json_t *list = json_is_array(one) ? one : other;
	for (size_t i = 0; !overlap && i < json_array_size(list); i++) {
		overlap =
			personal_values_overlap(json_array_get(list, i), list == one ? other : one);
	}
	return overlap;
}

static bool personal_steps_are_disjoint(json_t *one, const json_t *other)
{
	bool are = json_is_integer(one) && json_is_integer(other) && !json_equal(one, other);
	for (void *at = json_object_iter(one); !are && at != NULL;
		at = json_object_iter_next(one, at)) {
		const json_t *values = json_object_get(other, json_object_iter_key(at));
		are = values != NULL &&
		      !personal_values_overlap(json_object_iter_value(at), values);
	}
	return are;
}

/* Orders the steps from one object to the next: into lists, then a condition, then a member. */
static int personal_step_rank(const json_t *step)
{
	return json_is_string(step) || json_is_null(step) ? 2 : json_is_object(step);
}

/* Returns true if two routes of one path certainly lead to different values. Their texts cannot
 * show that, because each package spells the route to a member in its own way. */
static bool personal_routes_are_disjoint(const char *one_text, const char *other_text)
{
	json_t *one = json_loads(one_text, 0, NULL), *other = json_loads(other_text, 0, NULL);
	bool are = false;
	for (size_t i = 0, k = 0; !are && i < json_array_size(one) && k < json_array_size(other);) {
		json_t *step = json_array_get(one, i), *other_step = json_array_get(other, k);
		are = personal_steps_are_disjoint(step, other_step);
		i += personal_step_rank(step) <= personal_step_rank(other_step);
		k += personal_step_rank(other_step) <= personal_step_rank(step);
	}
	json_decref(one);
	json_decref(other);
	return are;
}

static bool personal_is_same_field(
	const Troupe__Work__Personal *one, const Troupe__Work__Personal *other)
{
	return one->version == other->version && strcmp(one->field, other->field) == 0 &&
	       strcmp(one->event, other->event) == 0 &&
	       (strcmp(one->route, other->route) == 0 ||
		       !personal_routes_are_disjoint(one->route, other->route));
}

const Troupe__Work__Personal *ac_personal_find_conflict(
	struct ac_personal all, const Troupe__Work__Personal *mark)
{
	const Troupe__Work__Personal *conflict = NULL;
	for (size_t i = 0; i < all.count && !ac_mark_is_ended(mark); i++) {
		const Troupe__Work__Personal *other = all.marks[i];
		if (ac_mark_is_ended(other) || !personal_is_same_field(mark, other)) {
			continue;
		}
		if (strcmp(other->subject, mark->subject) == 0 &&
			strcmp(other->by, mark->by) == 0) {
			return NULL;
		}
		conflict = other;
	}
	return conflict;
}

void ac_personal_merge(struct ac_personal *all, struct ac_personal older, bool can_end)
{
	const size_t newer = all->count;
	all->marks = RT_MUST(realloc(all->marks, (newer + older.count + 1) * sizeof(void *)));
	for (size_t i = 0; i < older.count; i++) {
		const Troupe__Work__Personal *mark = older.marks[i];
		bool has = false;
		for (size_t k = 0; !has && k < newer; k++) {
			has = (can_end || !ac_mark_is_ended(all->marks[k])) &&
			      personal_is_same_field(all->marks[k], mark);
		}
		all->marks[all->count] = older.marks[i];
		all->count += !has;
	}
}

static char *personal_text(const char *text)
{
	return (char *)(uintptr_t)(text != NULL ? text : "");
}

/* Sets type->personal from the table, in one allocation that borrows the module's strings. */
static void personal_convert(struct ac_type *type, const struct troupe_personal *table, size_t most)
{
	Troupe__Work__Personal **list =
		RT_MUST(malloc(most * (sizeof(void *) + sizeof(Troupe__Work__Personal))));
	Troupe__Work__Personal *mark = (void *)(list + most);
	type->personal = list;
	for (; table->type != NULL; table++) {
		if (strcmp(table->type, type->aggregate->name) == 0) {
			troupe__work__personal__init(mark);
			mark->event = personal_text(table->event);
			mark->version = table->version;
			mark->field = personal_text(table->field);
			mark->subject = personal_text(table->subject);
			mark->by = personal_text(table->by);
			mark->stand_in = personal_text(table->stand_in);
			list[type->personal_count++] = mark++;
		}
	}
}

static rt_err personal_check_type(const struct ac_type *type, struct rt_errinfo *info)
{
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	Troupe__Work__Type *declared = ac_module_declaration(type->aggregate, &arena);
	declared->personal = type->personal;
	declared->n_personal = type->personal_count;
	const rt_err err = ac_declared_check(declared, &arena, info);
	rt_arena_done(&arena);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "type %s", type->aggregate->name);
}

rt_err ac_registry_add_personal(
	struct ac_registry *registry, const struct troupe_personal *table, struct rt_errinfo *info)
{
	size_t count = 0;
	while (table[count].type != NULL) {
		count++;
	}
	for (size_t i = 0; i < count; i++) {
		struct ac_type *type = registry->types;
		while (type < registry->types + registry->count &&
			strcmp(type->aggregate->name, table[i].type) != 0) {
			type++;
		}
		if (type == registry->types + registry->count) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"troupe_personal: there is no aggregate type \"%.40s\"",
				table[i].type);
		}
		if (type->personal == NULL) {
			type->personal_from = table;
			personal_convert(type, table, count);
			RT_TRY(personal_check_type(type, info));
		} else if (type->personal_from != table) {
			return rt_errinfo_set(info, RT_E_EXISTS,
				"troupe_personal: another module marks the fields of %s",
				table[i].type);
		}
	}
	return RT_OK;
}

void ac_registry_set_sender_kinds(struct ac_registry *registry, const char *const *kinds)
{
	registry->sender_kinds = kinds;
}

bool ac_registry_has_sender_kind(const struct ac_registry *registry, struct rt_bytes kind)
{
	bool has = false;
	for (const char *const *at = registry->sender_kinds; at != NULL && *at != NULL; at++) {
		has = has || rt_bytes_is(kind, *at);
	}
	return has;
}
