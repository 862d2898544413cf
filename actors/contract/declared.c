#include <pthread.h>
#include <stdatomic.h>

#include "actors/contract/declared_core.h"
#include "runtime/base/assert.h"

/* Other threads may hold a type at any time, so none is freed. */
#define MEMORY_MAX (256u * 1024u * 1024u)

struct declared_type {
	struct ac_type type;
	struct troupe_aggregate aggregate;
	struct rt_bytes packed; /* as it was given */
	struct rt_arena arena;
	struct declared_type *next;
};

struct ac_declared {
	pthread_mutex_t mutex; /* of all who write */
	struct declared_type *all;
	size_t memory_bytes;
	_Atomic uint32_t count; /* grows after the entry is there */
	_Atomic(const struct ac_type *) published[AC_DECLARED_MAX];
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

static rt_err declared_add(struct ac_declared *declared, struct rt_bytes packed,
	const struct ac_type **out, struct rt_errinfo *info)
{
	for (const struct declared_type *one = declared->all; one != NULL; one = one->next) {
		if (rt_bytes_equal(one->packed, packed)) {
			*out = &one->type;
			return RT_OK;
		}
	}
	if (declared->memory_bytes > MEMORY_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the different declarations since this node started take %zu bytes, %u "
			"at most; start it again",
			declared->memory_bytes, MEMORY_MAX);
	}
	struct declared_type *one = RT_MUST(calloc(1, sizeof(*one)));
	rt_arena_init(&one->arena, 2048, 0);
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &one->arena};
	Troupe__Work__Type *said =
		RT_MUST(troupe__work__type__unpack(&allocator, packed.size, packed.data));
	rt_err err = ac_declared_check(said, info);
	if (err != RT_OK) {
		declared_type_free(one);
		return err;
	}
	one->packed = rt_bytes_of(
		RT_MUST(rt_arena_copy(&one->arena, packed.data, packed.size)), packed.size);
	one->aggregate = declared_aggregate(&one->arena, said);
	one->type = (struct ac_type){.aggregate = &one->aggregate,
		.from = "workers",
		.name_size = strlen(said->name),
		.declaration = said};
	one->next = declared->all;
	declared->all = one;
	declared->memory_bytes += one->arena.used_bytes + one->arena.block_bytes;
	*out = &one->type;
	return RT_OK;
}

rt_err ac_registry_declare(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct ac_type **out, struct rt_errinfo *info)
{
	const char *name = declaration->name;
	if (!ac_type_name_is_good(name)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"type \"%s\": its name needs [a-z][a-z0-9_-]{0,31}", name);
	}
	const struct ac_type *own = ac_registry_find(registry, rt_bytes_str(name));
	if (own != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS, "type %s: the name is taken by %s%s%s",
			name, own->from != NULL ? "the application " : "Troupe itself",
			own->from != NULL ? own->from : "",
			own->from != NULL
				? " in the node (trouped --examples no leaves out the examples)"
				: "");
	}
	size_t size = troupe__work__type__get_packed_size(declaration);
	if (size > AC_DECLARATION_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"type %s: its declaration has %zu bytes, %u at most", name, size,
			AC_DECLARATION_MAX);
	}
	struct ac_declared *declared = ac_registry_declared(registry);
	uint8_t *packed = RT_MUST(malloc(size));
	troupe__work__type__pack(declaration, packed);
	pthread_mutex_lock(&declared->mutex);
	rt_err err = declared_add(declared, rt_bytes_of(packed, size), out, info);
	pthread_mutex_unlock(&declared->mutex);
	free(packed);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "type %s", name);
}

/* Among the published ones; -1: not there. */
static int declared_index(struct ac_declared *declared, struct rt_bytes name)
{
	uint32_t count = declared->count;
	for (uint32_t i = 0; i < count; i++) {
		const struct ac_type *type = declared->published[i];
		if (rt_bytes_equal(rt_bytes_of(type->aggregate->name, type->name_size), name)) {
			return (int)i;
		}
	}
	return -1;
}

void ac_registry_publish(const struct ac_registry *registry, const struct ac_type *type)
{
	struct ac_declared *declared = ac_registry_declared(registry);
	pthread_mutex_lock(&declared->mutex);
	int index = declared_index(declared, rt_bytes_str(type->aggregate->name));
	if (index >= 0) {
		declared->published[index] = type;
	} else if (declared->count < AC_DECLARED_MAX) {
		declared->published[declared->count] = type;
		declared->count++;
	}
	pthread_mutex_unlock(&declared->mutex);
}

const struct ac_type *ac_registry_known(const struct ac_registry *registry, struct rt_bytes name)
{
	const struct ac_type *own = ac_registry_find(registry, name);
	if (own != NULL) {
		return own;
	}
	struct ac_declared *declared = ac_registry_declared(registry);
	int index = declared_index(declared, name);
	return index < 0 ? NULL : declared->published[index];
}

const Troupe__Work__Type *ac_type_declaration(const struct ac_type *type)
{
	return type->declaration;
}
