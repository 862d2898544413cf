/*
 * catalog_load.c - loads the catalog at startup, with stubs in place of dropped declarations.
 *
 * Any thread may hold a declared type, so a running node never frees a type that has been in the
 * catalog. At startup the node knows which declarations end up dropped, and builds only a small
 * placeholder, a stub, for each. With the stubs, all nodes still number the releases alike, and
 * publish the same declaration of each name to clients.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/catalog_core.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

#define CATALOG_FIELD 12u /* field number of Type.catalog */
#define DROPPED_FIELD 2u  /* field number of CatalogEntry.dropped */
/* Prefix of the field `code` in a stub, the placeholder for a dropped release. A number follows. */
#define STUB_CODE     "dropped-"

/* A packed Type message, split into the bytes before and after its CatalogEntry field. */
struct parts {
	struct rt_bytes before, after;
	bool dropped;
};

static struct parts load_split(struct rt_bytes packed)
{
	struct parts parts = {.before = packed};
	struct pr_field field, inner;
	for (struct rt_bytes rest = packed, at = rest; pr_field_next(&rest, &field) > 0;
		at = rest) {
		if (field.number != CATALOG_FIELD || field.wire != PR_WIRE_BYTES) {
			continue;
		}
		parts.before.size = packed.size - at.size;
		parts.after = rest;
		while (pr_field_next(&field.bytes, &inner) > 0) {
			parts.dropped =
				inner.number == DROPPED_FIELD ? inner.value != 0 : parts.dropped;
		}
		break;
	}
	return parts;
}

static bool load_is_same(const struct parts *one, const struct parts *other)
{
	return rt_bytes_equal(one->before, other->before) &&
	       rt_bytes_equal(one->after, other->after);
}

/* For each catalog entry i whose declaration is dropped and never declared again, sets stubs[i] to
 * the sequence number of the entry that finally drops it. Such an entry may be loaded as a stub,
 * without its full declaration. */
static void load_find_stubs(const struct parts *parts, size_t count, uint64_t *stubs)
{
	for (size_t drop = count; drop-- > 0;) {
		bool last = parts[drop].dropped && stubs[drop] == 0;
		for (size_t i = drop + 1; last && i < count; i++) {
			last = !load_is_same(&parts[i], &parts[drop]);
		}
		for (size_t i = 0; last && i <= drop; i++) {
			stubs[i] = load_is_same(&parts[i], &parts[drop]) ? drop + 1 : stubs[i];
		}
	}
}

void ac_catalog_load(
	const struct ac_registry *registry, const struct rt_bytes *entries, size_t count)
{
	struct parts *parts = RT_MUST(calloc(count + 1, sizeof(*parts)));
	uint64_t *stubs = RT_MUST(calloc(count + 1, sizeof(*stubs)));
	for (size_t i = 0; i < count; i++) {
		parts[i] = load_split(entries[i]);
	}
	load_find_stubs(parts, count, stubs);
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	/* Use stubs (placeholders for dropped releases) only if this node's copy of the catalog is
	 * empty: existing entries already have full declarations. */
	bool empty = catalog->count == 0;
	for (size_t i = catalog->count; i < count; i++) {
		ac_catalog_append(registry, entries[i], empty ? stubs[i] : 0);
	}
	pthread_mutex_unlock(&catalog->mutex);
	free(stubs);
	free(parts);
}

rt_err ac_catalog_declare_stub(const struct ac_registry *registry,
	const Troupe__Work__Type *declared, uint64_t number, const struct ac_type **out,
	struct rt_errinfo *info)
{
	static char shape_name[] = "Dropped";
	char code[32];
	struct rt_arena arena;
	Troupe__Work__Shape shape = TROUPE__WORK__SHAPE__INIT, *shapes = &shape;
	Troupe__Work__Type stub = TROUPE__WORK__TYPE__INIT;
	rt_arena_init(&arena, 0, 0);
	snprintf(code, sizeof(code), STUB_CODE "%" PRIu64, number);
	shape.name = shape_name;
	stub.name = declared->name;
	stub.protobuf = declared->protobuf;
	stub.snapshot_version = declared->snapshot_version;
	stub.code = code;
	stub.catalog = declared->catalog;
	stub.messages = &shapes;
	stub.n_messages = 1;
	stub.n_events = declared->n_events;
	stub.events =
		ac_declared_table(&arena, declared->n_events, sizeof(Troupe__Work__EventType *));
	for (size_t i = 0; i < declared->n_events; i++) {
		Troupe__Work__EventType *event = ac_declared_table(&arena, 0, sizeof(*event));
		*event = *declared->events[i];
		event->message = shape_name;
		event->older = ac_declared_table(&arena, event->n_older, sizeof(char *));
		for (size_t k = 0; k < event->n_older; k++) {
			event->older[k] = shape_name;
		}
		stub.events[i] = event;
	}
	rt_err err = ac_registry_declare(registry, &stub, out, info);
	rt_arena_done(&arena);
	return err;
}

const struct ac_type *ac_catalog_resolve_stub(
	const struct ac_registry *registry, const struct ac_type *type)
{
	if (strncmp(type->declaration->code, STUB_CODE, sizeof(STUB_CODE) - 1) != 0) {
		return type;
	}
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	struct ac_catalog_entry *entry = catalog->entries, *end = entry + catalog->count;
	while (entry < end && entry->type != type) {
		entry++;
	}
	if (entry < end && entry->stub && entry->whole == NULL) {
		struct rt_errinfo info = {0};
		Troupe__Work__Type *declared = RT_MUST(
			pr_validate_unpack(&troupe__work__type__descriptor, NULL, entry->packed));
		if (ac_registry_declare(registry, declared, &entry->whole, &info) != RT_OK) {
			entry->whole = NULL;
		}
		troupe__work__type__free_unpacked(declared, NULL);
	}
	type = entry == end ? NULL : entry->stub ? entry->whole : type;
	pthread_mutex_unlock(&catalog->mutex);
	return type;
}
