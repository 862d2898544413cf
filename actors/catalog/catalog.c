/* catalog.c - the catalog's entity, the local copy of its entries, and the rule that decides which
 * declaration is shown. */
#include "actors/catalog/catalog.h"

#include "actors/catalog/catalog_core.h"
#include "actors/catalog/releases.h"
#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

/* ---- the entity, which needs no state because writers use optimistic concurrency ---- */
static bool catalog_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	(void)state;
	troupe_emit(out, command->message);
	return true;
}

static bool catalog_evolve(void *state, const struct troupe_event *event)
{
	(void)state;
	(void)event;
	return true;
}

static const struct troupe_command_type commands[] = {
	{AC_CATALOG_COMMAND, &troupe__work__type__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {{0}};
static const struct troupe_event_type events[] = {
	{AC_CATALOG_EVENT, 1, &troupe__work__type__descriptor, NULL}, {0}};
const struct troupe_aggregate ac_catalog_aggregate = {.name = AC_CATALOG_TYPE,
	.state_size = 1,
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = catalog_decide,
	.evolve = catalog_evolve};

/* ---- the local copy ---- */
struct ac_catalog *ac_catalog_new(void)
{
	struct ac_catalog *catalog = RT_MUST(calloc(1, sizeof(*catalog)));
	pthread_mutex_init(&catalog->mutex, NULL);
	catalog->releases = ac_releases_new();
	return catalog;
}

static void catalog_forget(struct ac_catalog *catalog)
{
	catalog->published = 0;
	while (catalog->count > 0) {
		rt_bytes_free(catalog->entries[--catalog->count].packed);
		free(catalog->entries[catalog->count].by);
	}
	free(catalog->sums);
	catalog->sums = NULL;
	catalog->saved = 0;
	ac_releases_forget(catalog->releases);
}

void ac_catalog_free(struct ac_catalog *catalog)
{
	catalog_forget(catalog);
	ac_releases_free(catalog->releases);
	pthread_mutex_destroy(&catalog->mutex);
	free(catalog->entries);
	free(catalog);
}

struct ac_catalog *ac_catalog_lock(const struct ac_registry *registry)
{
	pthread_mutex_lock(&registry->catalog->mutex);
	return registry->catalog;
}

static bool catalog_is_namesake(const struct ac_catalog_entry *entry, const struct ac_type *type)
{
	return entry->type != NULL &&
	       strcmp(entry->type->aggregate->name, type->aggregate->name) == 0;
}

static enum ac_catalog_state catalog_state(const struct ac_catalog *catalog,
	const struct ac_type *type, const struct ac_type **out_shown)
{
	const struct ac_type *shown = NULL;
	bool entered = false;
	for (size_t i = 0; i < catalog->count; i++) {
		const struct ac_catalog_entry *entry = &catalog->entries[i];
		entered = entered || (entry->type == type && !entry->dropped);
		shown = entry->shown && catalog_is_namesake(entry, type) ? entry->type : shown;
	}
	*out_shown = shown;
	if (shown == NULL) {
		return AC_CATALOG_FIRST;
	}
	if (shown->declaration->protobuf != type->declaration->protobuf) {
		return AC_CATALOG_RECODED;
	}
	return shown == type ? AC_CATALOG_SHOWN : entered ? AC_CATALOG_ENTERED : AC_CATALOG_CHANGED;
}

enum ac_catalog_state ac_catalog_state_of(
	const struct ac_registry *registry, const struct ac_type *type, uint64_t *out_count)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	const struct ac_type *shown;
	enum ac_catalog_state state = catalog_state(catalog, type, &shown);
	*out_count = catalog->count;
	pthread_mutex_unlock(&catalog->mutex);
	return state;
}

static bool catalog_is_to_show(const struct ac_catalog *catalog, const struct ac_type *type)
{
	const struct ac_type *shown;
	if (catalog_state(catalog, type, &shown) != AC_CATALOG_CHANGED) {
		return true;
	}
	for (const struct troupe_event_type *event = type->aggregate->events; event->name != NULL;
		event++) {
		int index = ac_type_event(shown, rt_bytes_str(event->name));
		if (index >= 0 && shown->aggregate->events[index].version > event->version) {
			return false;
		}
	}
	return true;
}

/* Drops a declaration. If it was the shown one, shows the newest remaining entry of that name. */
static void catalog_drop(
	const struct ac_registry *registry, struct ac_catalog *catalog, const struct ac_type *type)
{
	const struct ac_type *shown;
	struct ac_catalog_entry *last = NULL;
	bool was_shown = catalog_state(catalog, type, &shown) == AC_CATALOG_SHOWN;
	for (struct ac_catalog_entry *entry = catalog->entries;
		entry < catalog->entries + catalog->count; entry++) {
		if (entry->type == type) {
			entry->dropped = true;
			entry->shown = false;
		} else if (!entry->dropped && catalog_is_namesake(entry, type)) {
			last = entry;
		}
	}
	if (was_shown && last != NULL) {
		last->shown = true;
		ac_registry_publish(registry, last->type);
	}
}

const char *ac_catalog_first_token(const struct ac_catalog *catalog, const struct ac_type *type)
{
	for (size_t i = 0; i < catalog->count; i++) {
		if (catalog->entries[i].type == type && !catalog->entries[i].dropped) {
			return catalog->entries[i].by;
		}
	}
	return NULL;
}

void ac_catalog_append(const struct ac_registry *registry, struct rt_bytes packed, uint64_t stub)
{
	struct ac_catalog *catalog = registry->catalog;
	struct ac_catalog_entry entry = {.packed = rt_bytes_dup(packed)};
	struct rt_errinfo info = {.text = "the entry is malformed"};
	Troupe__Work__Type *declared =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	const uint32_t example =
		declared != NULL && declared->catalog != NULL ? declared->catalog->example : 0;
	/* A recovery may have lost the entry by which a worker took over a built-in example's type
	 * name. So the recovery writes an entry without a name, which gives all examples' names to
	 * workers. */
	const bool takes_all = example == AC_EXAMPLE_TAKEN && declared->name[0] == '\0';
	const bool is_only_name =
		takes_all || example == AC_EXAMPLE_FREE || example == AC_EXAMPLE_RESERVED;
	rt_err err = is_only_name ? RT_E_EXISTS : RT_E_CORRUPT;
	if (declared != NULL && stub != 0) {
		err = ac_catalog_declare_stub(registry, declared, stub, &entry.type, &info);
		entry.stub = err == RT_OK;
	}
	if (declared != NULL && !entry.stub && !is_only_name) {
		err = ac_registry_declare(registry, declared, &entry.type, &info);
	}
	entry.dropped = err == RT_OK && declared->catalog != NULL && declared->catalog->dropped;
	if (entry.dropped) {
		catalog_drop(registry, catalog, entry.type);
	} else if (err == RT_OK && catalog_is_to_show(catalog, entry.type)) {
		entry.shown = true;
		ac_registry_publish(registry, entry.type);
	} else if (err != RT_OK && err != RT_E_EXISTS) {
		rt_log(RT_LOG_WARN, "catalog",
			"ignoring entry %zu of the catalog of declared types: %s",
			catalog->count + 1, info.text);
	}
	if (err == RT_OK) {
		const struct ac_release *known = ac_release_of(entry.type);
		ac_catalog_measure_entry(registry, &entry, known != NULL && !known->dropped);
		ac_releases_enter(registry, entry.type, declared->catalog, catalog->count + 1);
		const char *by = declared->catalog != NULL && declared->catalog->by[0] != '\0'
					 ? declared->catalog->by
					 : ac_catalog_first_token(catalog, entry.type);
		if (by != NULL) {
			entry.by = RT_MUST(strdup(by));
		}
	}
	/* A worker's type may replace a built-in example of the same name. Change the example's
	 * state only after that type is published, so that other threads always find one of the
	 * two. */
	if (is_only_name || (entry.shown && example == AC_EXAMPLE_TAKEN)) {
		ac_example_enter(registry, takes_all ? NULL : declared->name,
			(enum ac_example_state)example);
	}
	free(catalog->sums);
	catalog->sums = NULL;
	troupe__work__type__free_unpacked(declared, NULL);
	RT_ARRAY_GROW(catalog->entries, catalog->cap, catalog->count + 1);
	catalog->entries[catalog->count++] = entry;
	catalog->published = catalog->count;
}

bool ac_catalog_take(const struct ac_registry *registry, uint64_t seq, struct rt_bytes entry)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	if (seq == catalog->count + 1 && entry.size > 0) {
		ac_catalog_append(registry, entry, 0);
	}
	bool same = seq == 0 || seq > catalog->count ||
		    rt_bytes_equal(catalog->entries[seq - 1].packed, entry);
	pthread_mutex_unlock(&catalog->mutex);
	return same;
}

struct ac_catalog_read ac_catalog_read_begin(const struct ac_registry *registry)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	struct ac_catalog_read read = {.had = catalog->count, .ticket = catalog->issued};
	pthread_mutex_unlock(&catalog->mutex);
	Troupe__ReadEvents request = TROUPE__READ_EVENTS__INIT;
	request.from_seq = read.had;
	read.size = troupe__read_events__pack(&request, read.payload);
	return read;
}

bool ac_catalog_read_end(const struct ac_registry *registry, const struct ac_catalog_read *read,
	struct rt_bytes page, bool stale)
{
	struct pr_page head;
	struct pr_event event;
	if (!pr_page_read(page, &head)) {
		return false;
	}
	bool same = head.events > 0 || read->had == 0 || stale;
	while (same && pr_page_next(&page, &event) == 1) {
		same = ac_catalog_take(registry, event.seq, event.payload);
	}
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	if (!same) {
		catalog_forget(catalog);
		ac_example_enter(registry, NULL, AC_EXAMPLE_FREE);
	}
	bool again = !same || (head.more && catalog->count != read->had);
	if (!again && !stale && read->ticket > catalog->served) {
		catalog->served = read->ticket;
	}
	pthread_mutex_unlock(&catalog->mutex);
	return again;
}

uint64_t ac_catalog_count(const struct ac_registry *registry)
{
	return registry->catalog->published;
}

struct ac_catalog_need ac_catalog_need(const struct ac_registry *registry, uint64_t entries)
{
	struct ac_catalog *catalog = registry->catalog;
	return (struct ac_catalog_need){
		entries, entries > catalog->published ? ++catalog->issued : 0};
}

bool ac_catalog_is_behind(const struct ac_registry *registry)
{
	return registry->catalog->served < registry->catalog->issued;
}

struct ac_catalog_need ac_catalog_needs_so_far(const struct ac_registry *registry)
{
	return (struct ac_catalog_need){UINT64_MAX, registry->catalog->issued};
}

bool ac_catalog_meets(const struct ac_registry *registry, struct ac_catalog_need need)
{
	return need.entries <= registry->catalog->published ||
	       need.ticket <= registry->catalog->served;
}

void ac_catalog_save(const struct ac_registry *registry,
	void (*keep)(void *arg, uint64_t seq, struct rt_bytes entry), void *arg)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	if (keep != NULL && catalog->saved <= catalog->count) {
		for (size_t seq = catalog->saved == 0 ? 1 : catalog->saved; seq <= catalog->count;
			seq++) {
			keep(arg, seq, catalog->entries[seq - 1].packed);
		}
		keep(arg, catalog->count + 1, rt_bytes_str(""));
	}
	catalog->saved = catalog->count + 1;
	pthread_mutex_unlock(&catalog->mutex);
}

/* ---- earlier declarations of a type ---- */
static const struct ac_type *catalog_next(const struct ac_registry *registry,
	const struct ac_type *type, size_t *cursor, bool dropped_too)
{
	if (*cursor == 0) {
		*cursor = 1;
		return type;
	}
	const struct ac_type *found = NULL;
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	while (found == NULL && type->declaration != NULL && *cursor <= catalog->count) {
		const struct ac_catalog_entry *entry =
			&catalog->entries[catalog->count - (*cursor)++];
		if (entry->type != type && (dropped_too || !entry->dropped) &&
			catalog_is_namesake(entry, type) &&
			entry->type->declaration->protobuf == type->declaration->protobuf) {
			found = entry->type;
		}
	}
	pthread_mutex_unlock(&catalog->mutex);
	return found;
}

const struct ac_type *ac_catalog_next(
	const struct ac_registry *registry, const struct ac_type *type, size_t *cursor)
{
	return catalog_next(registry, type, cursor, false);
}

static const struct troupe_event_type *catalog_event_of(struct ac_catalog_event event)
{
	return &event.type->aggregate->events[event.index];
}

size_t ac_catalog_events(const struct ac_registry *registry, const struct ac_type *type,
	struct ac_catalog_event out[AC_CATALOG_EVENTS])
{
	size_t count = 0, cursor = 0;
	struct ac_catalog_event each;
	while ((each.type = ac_catalog_next(registry, type, &cursor)) != NULL) {
		for (each.index = 0; catalog_event_of(each)->name != NULL; each.index++) {
			const struct troupe_event_type *event = catalog_event_of(each);
			size_t at = 0;
			while (at < count &&
				strcmp(catalog_event_of(out[at])->name, event->name) != 0) {
				at++;
			}
			if (at == count && count < AC_CATALOG_EVENTS) {
				out[count++] = each;
			} else if (at < count &&
				   event->version > catalog_event_of(out[at])->version) {
				out[at] = each;
			}
		}
	}
	return count;
}

const ProtobufCMessageDescriptor *ac_catalog_message(const struct ac_registry *registry,
	struct rt_bytes type, struct rt_bytes manifest, uint32_t version)
{
	const struct ac_type *shown = ac_registry_known(registry, type), *each;
	size_t cursor = 0;
	if (shown == NULL || shown->declaration == NULL || !shown->declaration->protobuf) {
		return NULL;
	}
	while ((each = catalog_next(registry, shown, &cursor, true)) != NULL) {
		int index;
		if (ac_type_reads(each, manifest, version, &index, NULL) != RT_OK) {
			continue;
		}
		each = ac_catalog_resolve_stub(registry, each);
		if (each != NULL) {
			const struct troupe_event_type *event = &each->aggregate->events[index];
			return version == event->version
				       ? event->message
				       : event->upcasts[version - event->upcasts[0].from_version]
						 .from;
		}
	}
	return NULL;
}
