/* example_names.c - tracks, from the catalog's entries, whether the type name of each built-in
 * example is free, reserved for a worker, or taken by a worker. */
#include "actors/catalog/example_names.h"

#include <stdatomic.h>

#include "actors/catalog/declared_core.h"
#include "actors/catalog/features.h"
#include "runtime/base/clock.h"

/* A worker's takeover of an example's type name counts as abandoned after this time. */
#define RESERVATION_MS 30000u

rt_err ac_registry_add_example(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info)
{
	uint32_t i = registry->count;
	RT_TRY(ac_registry_add_application(registry, application, info));
	for (; i < registry->count; i++) {
		/* Skip the built-in aggregate for process managers' checkpoints. It belongs to no
		 * application, so its `from` is NULL. */
		if (registry->types[i].from != NULL) {
			registry->types[i].example = AC_EXAMPLE_FREE;
			registry->examples_end = i + 1;
		}
	}
	return RT_OK;
}

/* Returns the built-in example's type with this name, or NULL. The result is not const, because the
 * type has atomic fields that change at run time. */
static struct ac_type *example_named(const struct ac_registry *registry, struct rt_bytes name)
{
	for (uint32_t i = 0; i < registry->examples_end; i++) {
		const struct ac_type *type = &registry->types[i];
		if (type->name_size == name.size && rt_bytes_is(name, type->aggregate->name)) {
			return (struct ac_type *)(uintptr_t)type;
		}
	}
	return NULL;
}

static bool example_is_behind_fence(const struct ac_registry *registry)
{
	const struct ac_catalog_need need = {UINT64_MAX, registry->fence_ticket};
	return need.ticket != 0 && !ac_catalog_meets(registry, need);
}

enum ac_example_state ac_example_state_of_type(
	const struct ac_registry *registry, const struct ac_type *type)
{
	if (type == NULL || type->example == AC_EXAMPLE_NONE) {
		return AC_EXAMPLE_NONE;
	}
	/* Read type->example after is_behind. The thread that reserves an example's name sets that
	 * field before the catalog counts as caught up, so a reserved name is never seen as
	 * FREE. */
	const bool is_behind = example_is_behind_fence(registry);
	const enum ac_example_state state = type->example;
	return state == AC_EXAMPLE_FREE && is_behind ? AC_EXAMPLE_UNSURE : state;
}

enum ac_example_state ac_example_state(const struct ac_registry *registry, struct rt_bytes type)
{
	return ac_example_state_of_type(registry, example_named(registry, type));
}

bool ac_example_is_taken(const struct ac_registry *registry, const char *type)
{
	return ac_example_state(registry, rt_bytes_str(type)) == AC_EXAMPLE_TAKEN;
}

enum ac_example_state ac_example_state_of_application(
	const struct ac_registry *registry, const char *name)
{
	enum ac_example_state highest = AC_EXAMPLE_NONE;
	for (uint32_t i = 0; name != NULL && i < registry->examples_end; i++) {
		const enum ac_example_state state =
			ac_example_state_of_type(registry, &registry->types[i]);
		if (state > highest && strcmp(registry->types[i].from, name) == 0) {
			highest = state;
		}
	}
	return highest;
}

bool ac_example_is_changing(const struct ac_registry *registry)
{
	return example_is_behind_fence(registry) || registry->has_reserved;
}

void ac_example_note_fence(const struct ac_registry *registry, struct ac_catalog_need need)
{
	_Atomic uint64_t *newest = &((struct ac_registry *)(uintptr_t)registry)->fence_ticket;
	uint64_t seen = *newest;
	while (seen < need.ticket && !atomic_compare_exchange_weak(newest, &seen, need.ticket)) {
	}
}

uint64_t ac_example_taken_at(const struct ac_registry *registry)
{
	return registry->taken_at;
}

void ac_example_note_events(const struct ac_registry *registry, struct rt_bytes type)
{
	struct ac_type *example = example_named(registry, type);
	if (example != NULL) {
		example->has_events = true;
	}
}

bool ac_example_has_events(const struct ac_registry *registry, struct rt_bytes type)
{
	const struct ac_type *example = example_named(registry, type);
	return example != NULL && example->has_events;
}

rt_err ac_example_check(
	const struct ac_registry *registry, const char *type, struct rt_errinfo *info)
{
	const struct ac_type *example = ac_registry_find(registry, rt_bytes_str(type));
	if (example == NULL ||
		(!example->has_events && ac_feature_is_on(registry, AC_FEATURE_EXAMPLE_NAMES))) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_EXISTS,
		"type %s: the name is taken by the built-in example %s, %s (trouped --examples no "
		"leaves out the examples)",
		type, example->from,
		example->has_events
			? "which has stored events of this type. Give the type another "
			  "name, or use a new data directory"
			: "until all nodes are upgraded and `troupe cluster upgrade` has run");
}

const char *ac_example_to_free(const struct ac_registry *registry, uint64_t now_ms)
{
	for (uint32_t i = 0; i < registry->examples_end; i++) {
		const struct ac_type *type = &registry->types[i];
		if (type->example == AC_EXAMPLE_RESERVED &&
			(type->has_events || now_ms > type->entered_ms + RESERVATION_MS)) {
			return type->aggregate->name;
		}
	}
	return NULL;
}

void ac_example_enter(
	const struct ac_registry *registry, const char *type, enum ac_example_state state)
{
	struct ac_registry *changed = (struct ac_registry *)(uintptr_t)registry;
	bool has_reserved = false;
	for (uint32_t i = 0; i < registry->examples_end; i++) {
		struct ac_type *example = &changed->types[i];
		if (example->example != AC_EXAMPLE_NONE && example->example != AC_EXAMPLE_TAKEN &&
			(type == NULL || strcmp(example->aggregate->name, type) == 0)) {
			example->entered_ms = rt_clock_now_ms();
			example->example = state;
			if (state == AC_EXAMPLE_TAKEN) {
				changed->taken_at = ac_catalog_count(registry) + 1;
			}
		}
		has_reserved = has_reserved || example->example == AC_EXAMPLE_RESERVED;
	}
	changed->has_reserved = has_reserved;
}
