/* declared.c - builds types from the declarations of workers, keeps each distinct declaration once,
 * and publishes one type for each name. */
#include <pthread.h>
#include <stdatomic.h>

#include "actors/call/fair_share.h"
#include "actors/catalog/declared_core.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

struct declared_type {
	struct ac_type type; /* must be first */
	struct troupe_aggregate aggregate;
	/* The encoded declaration. Validation sorts its commands, queries and events first, so the
	 * order in which a worker lists them does not affect these bytes. */
	struct rt_bytes packed;
	_Atomic(const struct ac_release *) release;
	struct rt_arena arena;
	struct declared_type *next;
	bool permanent; /* true if any thread may use the type at any time, without a reference */
	uint32_t holds;
	/* name of the token that first passed this type to ac_registry_hold; malloc'd */
	struct rt_bytes by;
};

struct ac_declared {
	pthread_mutex_t mutex; /* held by any thread that changes this struct */
	struct declared_type *all;
	_Atomic uint32_t count; /* incremented only after the entry in `published` is set */
	_Atomic(const struct ac_type *) published[AC_PUBLISHED_MAX];
};

struct ac_declared *ac_declared_new(void)
{
	struct ac_declared *declared = RT_MUST(calloc(1, sizeof(*declared)));
	pthread_mutex_init(&declared->mutex, NULL);
	return declared;
}

static void declared_type_free(struct declared_type *one)
{
	rt_arena_done(&one->arena);
	rt_bytes_free(one->by);
	free(one);
}

void ac_declared_free(struct ac_declared *declared)
{
	while (declared->all != NULL) {
		struct declared_type *one = declared->all;
		declared->all = one->next;
		declared_type_free(one);
	}
	pthread_mutex_destroy(&declared->mutex);
	free(declared);
}

void *ac_declared_table(struct rt_arena *arena, size_t count, size_t size)
{
	return memset(RT_MUST(rt_arena_alloc(arena, (count + 1) * size)), 0, (count + 1) * size);
}

static const ProtobufCMessageDescriptor *declared_descriptor(
	const Troupe__Work__Type *said, const ProtobufCMessageDescriptor *all, const char *name)
{
	int index = ac_declared_shape(said, name);
	return all == NULL || index < 0 ? NULL : &all[index];
}

static const struct troupe_event_type *declared_events(struct rt_arena *arena,
	const Troupe__Work__Type *said, const ProtobufCMessageDescriptor *all)
{
	struct troupe_event_type *events =
		ac_declared_table(arena, said->n_events, sizeof(*events));
	for (size_t i = 0; i < said->n_events; i++) {
		const Troupe__Work__EventType *event = said->events[i];
		struct troupe_upcast *older =
			ac_declared_table(arena, event->n_older, sizeof(*older));
		for (uint32_t k = 0; k < event->n_older; k++) {
			older[k].from_version = event->oldest + k;
			older[k].from = declared_descriptor(said, all, event->older[k]);
		}
		events[i] = (struct troupe_event_type){event->name, event->version,
			declared_descriptor(said, all, event->message), older};
	}
	return events;
}

static struct troupe_aggregate declared_aggregate(
	struct rt_arena *arena, const Troupe__Work__Type *said)
{
	const ProtobufCMessageDescriptor *all =
		said->protobuf ? ac_declared_descriptors(arena, said) : NULL;
	struct troupe_command_type *commands =
		ac_declared_table(arena, said->n_commands, sizeof(*commands));
	struct troupe_query_type *queries =
		ac_declared_table(arena, said->n_queries, sizeof(*queries));
	for (size_t i = 0; i < said->n_commands; i++) {
		commands[i] = (struct troupe_command_type){said->commands[i]->name,
			declared_descriptor(said, all, said->commands[i]->message),
			declared_descriptor(said, all, said->commands[i]->reply)};
	}
	for (size_t i = 0; i < said->n_queries; i++) {
		queries[i] = (struct troupe_query_type){said->queries[i]->name,
			declared_descriptor(said, all, said->queries[i]->message),
			declared_descriptor(said, all, said->queries[i]->reply)};
	}
	return (struct troupe_aggregate){.name = said->name,
		.commands = commands,
		.queries = queries,
		.events = declared_events(arena, said, all),
		.snapshot_version = said->snapshot_version};
}

static rt_err declared_pack(
	struct declared_type *one, const Troupe__Work__Type *said, struct rt_errinfo *info)
{
	size_t size = troupe__work__type__get_packed_size(said);
	if (size > AC_DECLARATION_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the declaration has %zu bytes, but the limit is %u", size,
			AC_DECLARATION_MAX);
	}
	uint8_t *packed = RT_MUST(rt_arena_alloc(&one->arena, size));
	one->packed = rt_bytes_of(packed, troupe__work__type__pack(said, packed));
	return pr_validate(said->base.descriptor, one->packed, info) == RT_OK ? RT_OK : RT_E_INVAL;
}

static rt_err declared_build(
	struct declared_type *one, const Troupe__Work__Type *given, struct rt_errinfo *info)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &one->arena};
	Troupe__Work__Type bare = *given;
	bare.catalog = NULL;
	RT_TRY(declared_pack(one, &bare, info));
	Troupe__Work__Type *said =
		RT_MUST(troupe__work__type__unpack(&allocator, one->packed.size, one->packed.data));
	RT_TRY(ac_declared_check(said, &one->arena, info));
	one->aggregate = declared_aggregate(&one->arena, said);
	one->type = (struct ac_type){.aggregate = &one->aggregate,
		.from = "workers",
		.name_size = strlen(said->name),
		.declaration = said,
		.release = &one->release,
		.personal = said->personal,
		.personal_count = said->n_personal,
		.never_alone = said->never_alone,
		.never_alone_count = said->n_never_alone};
	one->type.shapes = ac_shapes_prepare(&one->arena, &one->type);
	return declared_pack(one, said, info);
}

static struct declared_type *declared_type_of(const struct ac_type *type)
{
	return (struct declared_type *)(uintptr_t)type;
}

uint64_t ac_declared_bytes(const struct ac_type *type)
{
	const struct rt_arena *arena = &declared_type_of(type)->arena;
	return arena->used_bytes + arena->block_bytes;
}

/* Returns true if the types that the token named `by` has declared use less than that token's share
 * of the memory for reference-counted types (ac_registry_hold). The caller holds the lock. */
static bool declared_may_hold(const struct ac_registry *registry, struct rt_bytes by)
{
	uint64_t all = 0, own = 0;
	for (const struct declared_type *each = registry->declared->all; each != NULL;
		each = each->next) {
		uint64_t bytes = each->permanent ? 0 : ac_declared_bytes(&each->type);
		all += bytes;
		own += rt_bytes_equal(each->by, by) ? bytes : 0;
	}
	return by.size > 0 ? own < ac_fair_share(own, all, registry->budget_bytes)
			   : all < registry->budget_bytes;
}

/* Interns a type: returns an equal one if it exists, and otherwise stores and returns `one`.
 * Returns NULL if `one` is reference-counted rather than permanent, and the access token that it is
 * charged to (one->by) has used up its share of memory. */
static const struct declared_type *declared_intern(
	const struct ac_registry *registry, struct declared_type *one)
{
	struct ac_declared *declared = registry->declared;
	pthread_mutex_lock(&declared->mutex);
	struct declared_type *same = declared->all;
	while (same != NULL && !rt_bytes_equal(same->packed, one->packed)) {
		same = same->next;
	}
	if (same == NULL && (one->permanent || declared_may_hold(registry, one->by))) {
		one->next = declared->all;
		same = declared->all = one;
	}
	if (same != NULL) {
		same->permanent = same->permanent || one->permanent;
		same->holds += !same->permanent;
	}
	pthread_mutex_unlock(&declared->mutex);
	return same;
}

/* Adds a reference-counted type that is charged to the token `by` or, if `by` is NULL, a type that
 * lives as long as the registry. */
static rt_err declared_add(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct rt_bytes *by,
	const struct ac_type **out, struct rt_errinfo *info)
{
	const char *name = declaration->name;
	if (!ac_type_name_is_good(rt_bytes_str(name))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"type \"%s\": the name must match [a-z][a-z0-9_-]{0,31}", name);
	}
	const struct ac_type *own = ac_registry_find(registry, rt_bytes_str(name));
	const bool takes_example = ac_example_state_of_type(registry, own) != AC_EXAMPLE_NONE &&
				   declaration->catalog != NULL &&
				   declaration->catalog->example == AC_EXAMPLE_TAKEN;
	if (own != NULL && !takes_example) {
		return rt_errinfo_set(info, RT_E_EXISTS, "type %s: the name is taken by %s%s", name,
			own->from != NULL ? "the application " : "Troupe itself",
			own->from != NULL ? own->from : "");
	}
	struct declared_type *one = RT_MUST(calloc(1, sizeof(*one)));
	rt_arena_init(&one->arena, 2048, 0);
	one->permanent = by == NULL;
	if (by != NULL && by->size > 0) {
		one->by = rt_bytes_dup(*by);
	}
	rt_err err = declared_build(one, declaration, info);
	const struct declared_type *kept = err == RT_OK ? declared_intern(registry, one) : NULL;
	if (kept != one) {
		declared_type_free(one);
	}
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "type %s", name);
	}
	if (kept == NULL) {
		return rt_errinfo_set(info, RT_E_FULL,
			"type %s: cannot accept the declaration: this caller's declarations that "
			"are not in the catalog already use its share of memory",
			name);
	}
	*out = &kept->type;
	return RT_OK;
}

rt_err ac_registry_declare(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct ac_type **out, struct rt_errinfo *info)
{
	return declared_add(registry, declaration, NULL, out, info);
}

rt_err ac_registry_hold(const struct ac_registry *registry, const Troupe__Work__Type *declaration,
	struct rt_bytes by, const struct ac_type **out, struct rt_errinfo *info)
{
	return declared_add(registry, declaration, &by, out, info);
}

void ac_registry_retain(const struct ac_registry *registry, const struct ac_type *type)
{
	struct ac_declared *declared = registry->declared;
	struct declared_type *one = declared_type_of(type);
	pthread_mutex_lock(&declared->mutex);
	one->holds += !one->permanent;
	pthread_mutex_unlock(&declared->mutex);
}

void ac_registry_release(const struct ac_registry *registry, const struct ac_type *type)
{
	if (type == NULL) {
		return;
	}
	struct ac_declared *declared = registry->declared;
	struct declared_type *one = declared_type_of(type);
	pthread_mutex_lock(&declared->mutex);
	if (!one->permanent && --one->holds == 0) {
		struct declared_type **at = &declared->all;
		while (*at != one) {
			at = &(*at)->next;
		}
		*at = one->next;
		declared_type_free(one);
	}
	pthread_mutex_unlock(&declared->mutex);
}

uint64_t ac_registry_declared_bytes(const struct ac_registry *registry)
{
	struct ac_declared *declared = registry->declared;
	uint64_t bytes = 0;
	pthread_mutex_lock(&declared->mutex);
	for (const struct declared_type *each = declared->all; each != NULL; each = each->next) {
		bytes += ac_declared_bytes(&each->type);
	}
	pthread_mutex_unlock(&declared->mutex);
	return bytes;
}

uint32_t ac_registry_published_count(const struct ac_registry *registry)
{
	return registry->declared->count;
}

const struct ac_type *ac_registry_published_at(const struct ac_registry *registry, uint32_t index)
{
	struct ac_declared *declared = registry->declared;
	return index < declared->count ? declared->published[index] : NULL;
}

uint32_t ac_registry_published_index(const struct ac_registry *registry, struct rt_bytes name)
{
	struct ac_declared *declared = registry->declared;
	uint32_t count = declared->count;
	for (uint32_t i = 0; i < count; i++) {
		const struct ac_type *type = declared->published[i];
		if (rt_bytes_equal(rt_bytes_of(type->aggregate->name, type->name_size), name)) {
			return i;
		}
	}
	return UINT32_MAX;
}

void ac_registry_publish(const struct ac_registry *registry, const struct ac_type *type)
{
	struct ac_declared *declared = registry->declared;
	pthread_mutex_lock(&declared->mutex);
	uint32_t index = ac_registry_published_index(registry, rt_bytes_str(type->aggregate->name));
	if (index != UINT32_MAX) {
		declared->published[index] = type;
	} else if (declared->count < AC_PUBLISHED_MAX) {
		declared->published[declared->count] = type;
		declared->count++;
	}
	pthread_mutex_unlock(&declared->mutex);
}

const struct ac_type *ac_registry_known(const struct ac_registry *registry, struct rt_bytes name)
{
	const struct ac_type *own = ac_registry_find(registry, name);
	return own != NULL ? own
			   : ac_registry_published_at(
				     registry, ac_registry_published_index(registry, name));
}

const struct ac_type *ac_registry_known_at(const struct ac_registry *registry, uint32_t index)
{
	uint32_t own = ac_registry_count(registry);
	return index < own ? ac_registry_at(registry, index)
			   : ac_registry_published_at(registry, index - own);
}

const Troupe__Work__Type *ac_type_declaration(const struct ac_type *type)
{
	return type->declaration;
}
