/* event_versions.c - records in the store each version of an event type that is written, and checks
 * at startup that the aggregates can read all recorded versions. */
#include "actors/entity/event_versions.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/call.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/declared.h"
#include "actors/catalog/example_names.h"
#include "persistence/key.h"
#include "persistence/together.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

/* A row's key is "event", 0, type, 0, manifest, 0, u32 version. No name has a NUL (record.h). */
static const char prefix[] = "event"; /* with its NUL */

/* Most event versions that a thread remembers as recorded in the store. For any further version,
 * the row that records it is written again with each event. */
#define COUNT_MAX 16384u

/* An entry of ac_versions.written, the cache of event versions whose row has been written. */
struct version {
	struct rt_bytes key;
	bool readable;
};

struct event_name {
	struct rt_bytes type, manifest;
	uint32_t version;
};

struct rt_bytes ac_versions_key(uint8_t key[AC_VERSIONS_KEY_BYTES], struct rt_bytes type,
	struct rt_bytes manifest, uint32_t version)
{
	RT_ASSERT(type.size <= PS_PID_MAX && manifest.size <= PS_MANIFEST_MAX);
	memcpy(key, prefix, sizeof(prefix));
	uint8_t *at = rt_bytes_put(key + sizeof(prefix), type);
	*at++ = '\0';
	at = rt_bytes_put(at, manifest);
	*at++ = '\0';
	return rt_bytes_of(key, (size_t)(ps_put_u32(at, version) - key));
}

/* ---- while events are written ---- */

static void versions_remember(struct ac_versions *versions, struct rt_bytes key, bool readable)
{
	if (versions->written.count < COUNT_MAX) {
		versions->written.entry_size = sizeof(struct version);
		struct version *version = ps_pid_table_put(&versions->written, key);
		version->readable = readable;
	}
}

void ac_versions_done(struct ac_versions *versions)
{
	ps_pid_table_clear(&versions->written);
	*versions = (struct ac_versions){0};
}

static struct rt_bytes versions_type_of(struct rt_bytes pid)
{
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	return type;
}

/* Returns the record's events or, for a transaction's lock record, the events that will be written
 * if the transaction commits. Their versions are checked and noted already, since no node can
 * reject them later. */
static struct rt_bytes versions_events_of(const struct ps_record *record)
{
	struct ps_record prepared;
	return ps_together_prepared(record, &prepared) ? prepared.events : record->events;
}

static rt_err versions_readable(
	const struct ac_registry *registry, const struct event_name *name, struct rt_errinfo *info)
{
	const struct ac_type *type = ac_registry_find(registry, name->type);
	int index;
	rt_err err = type == NULL
			     ? RT_OK
			     : ac_type_reads(type, name->manifest, name->version, &index, info);
	return err == RT_OK
		       ? err
		       : rt_errinfo_wrap(info, err, "aggregate %.*s", RT_BYTES_ARG(name->type));
}

/* Returns true if a worker wrote the event under a type name that it took over from a built-in
 * example. The event's version is not stored then: the node could crash before it has stored the
 * takeover in the catalog, and would then refuse to start. */
static bool versions_note_example(
	const struct ac_registry *registry, struct rt_bytes type, rt_err readable)
{
	if (registry == NULL) {
		return false;
	}
	const enum ac_example_state state = ac_example_state(registry, type);
	ac_example_note_events(registry, type);
	return state == AC_EXAMPLE_TAKEN || (readable != RT_OK && state > AC_EXAMPLE_FREE);
}

/* Adds the metadata row which records that the logs hold this version of an event type. `registry`
 * is used to check that the version is readable; it is NULL for events that this node produced,
 * which need no check. */
static rt_err versions_note(struct ac_versions *versions, struct ps_round *round,
	const struct ac_registry *registry, const struct event_name *name, struct rt_errinfo *info)
{
	uint8_t bytes[AC_VERSIONS_KEY_BYTES];
	if (ac_event_is_deleted(name->manifest)) {
		return RT_OK;
	}
	struct rt_bytes key = ac_versions_key(bytes, name->type, name->manifest, name->version);
	const struct version *known = ps_pid_table_find(&versions->written, key);
	if (known != NULL && known->readable) {
		return RT_OK;
	}
	rt_err found = registry == NULL ? RT_OK : versions_readable(registry, name, info);
	const bool is_workers = versions_note_example(versions->registry, name->type, found);
	found = is_workers ? RT_OK : found;
	if (known != NULL) {
		return found;
	}
	RT_TRY(is_workers ? RT_OK : ps_round_add_meta(round, key, rt_bytes_of("", 1)));
	versions_remember(versions, key, found == RT_OK);
	return found;
}

rt_err ac_versions_add(struct ac_versions *versions, struct ps_round *round, struct rt_bytes pid,
	struct rt_bytes manifest, uint32_t version)
{
	const struct event_name name = {versions_type_of(pid), manifest, version};
	return versions_note(versions, round, NULL, &name, NULL);
}

rt_err ac_versions_record(struct ac_versions *versions, struct ps_round *round,
	const struct ac_registry *registry, const struct ps_record *record, struct rt_errinfo *info)
{
	struct rt_bytes rest = versions_events_of(record);
	struct ps_event event;
	rt_err found = RT_OK;
	while (ps_record_next_event(&rest, &event)) {
		const struct event_name name = {
			versions_type_of(record->pid), event.manifest, event.version};
		rt_err err = versions_note(
			versions, round, registry, &name, found == RT_OK ? info : NULL);
		if (err != RT_OK && err != RT_E_VERSION) {
			return err;
		}
		found = found == RT_OK ? err : found;
	}
	return found;
}

rt_err ac_versions_store(struct ac_versions *versions, struct ps_store *store,
	const struct ps_record *record, struct rt_errinfo *info)
{
	struct rt_bytes rest = versions_events_of(record);
	struct ps_event event;
	while (ps_record_next_event(&rest, &event) && !ac_event_is_deleted(event.manifest)) {
		uint8_t bytes[AC_VERSIONS_KEY_BYTES];
		const struct ps_meta_row row = {
			ac_versions_key(bytes, versions_type_of(record->pid), event.manifest,
				event.version),
			rt_bytes_of("", 1)};
		if (ps_pid_table_find(&versions->written, row.key) == NULL) {
			RT_TRY(ps_store_append(store, NULL, 0, &row, 1, info));
			versions_remember(versions, row.key, true);
		}
	}
	return RT_OK;
}

/* ---- at startup ---- */
struct check {
	const struct ac_registry *registry;
	struct rt_errinfo *info;
	rt_err err;
	char unknown_type[PS_PID_MAX + 1]; /* the last type that no aggregate was found for */
};

/* Moves the key's next NUL-terminated part to *out. Returns false if there is no NUL. */
static bool take_part(struct rt_bytes *key, struct rt_bytes *out)
{
	const uint8_t *end = memchr(key->data, 0, key->size);
	if (end == NULL) {
		return false;
	}
	*out = rt_bytes_of(key->data, (size_t)(end - key->data));
	*key = rt_bytes_of(end + 1, key->size - out->size - 1);
	return true;
}

static void versions_warn_unknown_type(struct check *check, struct rt_bytes type)
{
	if (rt_bytes_is(type, check->unknown_type)) {
		return;
	}
	snprintf(check->unknown_type, sizeof(check->unknown_type), "%.*s", RT_BYTES_ARG(type));
	rt_log(RT_LOG_WARN, "node",
		"events of aggregate %s may be stored here, and no module that is loaded has it, "
		"nor has a worker declared it: the events are kept and replicated, but cannot be "
		"read",
		check->unknown_type);
}

static bool versions_check_row(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	struct check *check = arg;
	struct rt_bytes event;
	struct event_name name;
	(void)value;
	if (!take_part(&key, &event) || !take_part(&key, &name.type) ||
		!take_part(&key, &name.manifest) || key.size != 4) {
		check->err = rt_errinfo_set(check->info, RT_E_CORRUPT,
			"the store's list of event versions has a corrupt entry");
		return false;
	}
	name.version = ps_get_u32(key.data);
	ac_example_note_events(check->registry, name.type);
	if (ac_registry_known(check->registry, name.type) == NULL) {
		ac_registry_note_stored(check->registry, name.type);
		versions_warn_unknown_type(check, name.type);
	} else {
		check->err = versions_readable(check->registry, &name, check->info);
	}
	return check->err == RT_OK;
}

rt_err ac_versions_check(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	struct check check = {.registry = registry, .info = info};
	rt_err err = ps_store_meta_scan(
		store, rt_bytes_of(prefix, sizeof(prefix)), versions_check_row, &check, info);
	err = err == RT_OK ? check.err : err;
	return err == RT_E_VERSION
		       ? rt_errinfo_wrap(info, err,
				 "the stored events need a newer or another module than is loaded")
		       : err;
}
