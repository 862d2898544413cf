/*
 * personal.h - the personal fields of a type's events (Personal in work.proto), which `troupe
 * erase` replaces.
 *
 * Threads: any thread may read them. ac_registry_add_personal runs before the shard threads start.
 */
#ifndef ACTORS_CATALOG_PERSONAL_H
#define ACTORS_CATALOG_PERSONAL_H

#include "actors/catalog/declared.h"
#include "runtime/base/arena.h"

#define AC_PERSONAL_MAX 512u /* most personal fields in one type */

struct ac_personal {
	Troupe__Work__Personal **marks; /* one for each personal field; `version` is never 0 */
	size_t count;
};
struct ac_personal ac_type_personal(const struct ac_type *type);
/* Adds each field of `older` that `all` does not have yet. all->marks is malloc'd, and borrows its
 * items. An item with the subject TROUPE_PERSONAL_NOBODY (no longer personal) overrides older items
 * for its field only if `can_end` is set. Two disjoint routes count as two fields. */
void ac_personal_merge(struct ac_personal *all, struct ac_personal older, bool can_end);

static inline bool ac_mark_is_ended(const Troupe__Work__Personal *mark)
{
	return strcmp(mark->subject, TROUPE_PERSONAL_NOBODY) == 0;
}

/* Returns true if the personal field is a metadata key, not a field of an event. */
static inline bool ac_mark_is_of_metadata(const Troupe__Work__Personal *mark)
{
	return strcmp(mark->event, TROUPE_PERSONAL_METADATA) == 0;
}

/* Returns a marker that gives the field of `mark` to another person, unless one agrees with it. */
const Troupe__Work__Personal *ac_personal_find_conflict(
	struct ac_personal all, const Troupe__Work__Personal *mark);

/* A marker's `by`, which says where the person's id is. */
struct ac_by {
	const char *name; /* without its prefix; empty for the entity's id */
	enum {
		AC_BY_NEAREST, /* "who" */
		AC_BY_TOP,     /* "$.who" */
		AC_BY_LEVEL    /* "./who", "../who", "../../who" */
	} place;
	uint32_t
		level; /* how many objects above the marked field's own; lists and maps do not count */
};
struct ac_by ac_mark_by(const Troupe__Work__Personal *mark);

/* Validates the table that a module exports, and adds it to the module's aggregates. */
rt_err ac_registry_add_personal(
	struct ac_registry *registry, const struct troupe_personal *table, struct rt_errinfo *info);

/* Sets the kinds of people whom PR_METADATA_SUBJECT names, which is personal without a marker. The
 * NULL-terminated list is borrowed, and may be NULL. Call it before the shard threads start. */
void ac_registry_set_sender_kinds(struct ac_registry *registry, const char *const *kinds);
bool ac_registry_has_sender_kind(const struct ac_registry *registry, struct rt_bytes kind);

/* Checks type->personal against the type's events, whose messages must be sorted, and fills in
 * versions that were left at 0 (schema_personal.c). With JSON, a path that names a member of a union
 * or tuple becomes a plain path and a route, which are allocated in `arena`. */
rt_err ac_personal_check(Troupe__Work__Type *type, struct rt_arena *arena, struct rt_errinfo *info);
/* Checks one of the type's markers against the releases that declared the fields of the marker's
 * version, which a release that only upcasts that version does not. Returns RT_E_INVAL if there are
 * such releases and the marker fits none of them. */
rt_err ac_personal_check_stored(const struct ac_registry *registry, const struct ac_type *type,
	const Troupe__Work__Personal *mark, struct rt_errinfo *info);

/* Removes the first component from a path such as "lines.note", and returns it. */
static inline struct rt_bytes ac_path_take(struct rt_bytes *path)
{
	const uint8_t *dot = path->size > 0 ? memchr(path->data, '.', path->size) : NULL;
	const struct rt_bytes part =
		rt_bytes_of(path->data, dot != NULL ? (size_t)(dot - path->data) : path->size);
	*path = dot != NULL ? rt_bytes_of(dot + 1, path->size - part.size - 1)
			    : (struct rt_bytes){0};
	return part;
}

static inline bool ac_path_part_is_index(struct rt_bytes part)
{
	size_t digits = 0;
	while (digits < part.size && part.data[digits] >= '0' && part.data[digits] <= '9') {
		digits++;
	}
	return digits == part.size && digits > 0 && digits <= 9;
}

#endif
