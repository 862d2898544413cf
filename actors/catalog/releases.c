/* releases.c - keeps the list of releases of each type, and decides which release reads a message
 * or a snapshot. */
#include "actors/catalog/releases.h"

#include "actors/catalog/catalog_core.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

/* The releases of one type name. */
struct lineage {
	_Atomic(struct release *) newest;
	_Atomic(struct release *) last_unchecked;
	/* How often the type's snapshots were invalidated because a state differed from a replay.
	 * All releases share the count, because those with the same `evolve` share their
	 * snapshots. */
	_Atomic uint32_t retirements;
};

struct release {
	struct ac_release base; /* must be first */
	struct lineage *lineage;
	struct release *next; /* links the releases of all types, so that they can be freed */
	/* the earliest release that declares the same commands, queries and events; may be this
	 * release */
	struct release *twin;
	uint64_t messages_hash, evolve_hash;
	/* Sequence number of the last catalog entry that recorded this release without a
	 * compatibility check. */
	_Atomic uint64_t unchecked_entry;
	/* For each command, query and event: true if this release may misread the payloads that
	 * another release writes for it. Releases that declare the same messages all use the flags
	 * of their `twin`. */
	_Atomic bool may_misread[AC_MESSAGE_KINDS][AC_RELEASE_MESSAGES];
};

struct ac_releases {
	struct release *all;
	struct lineage lineages[AC_PUBLISHED_MAX]; /* indexed like the published type names */
};

static struct release *release_of(const struct ac_release *base)
{
	return (struct release *)(uintptr_t)base;
}

const struct ac_release *ac_release_of(const struct ac_type *type)
{
	return type->release != NULL ? atomic_load(type->release) : NULL;
}

uint32_t ac_release_number(const struct ac_type *type)
{
	const struct ac_release *release = ac_release_of(type);
	return release != NULL ? release->number : 0;
}

static struct lineage *release_lineage(const struct ac_registry *registry, struct rt_bytes name)
{
	uint32_t index = ac_registry_published_index(registry, name);
	return index < AC_PUBLISHED_MAX ? &registry->catalog->releases->lineages[index] : NULL;
}

const struct ac_release *ac_release_newest(const struct ac_registry *registry, struct rt_bytes name)
{
	struct lineage *lineage = release_lineage(registry, name);
	return lineage != NULL ? (const struct ac_release *)atomic_load(&lineage->newest) : NULL;
}

const struct ac_release *ac_release_current(
	const struct ac_registry *registry, struct rt_bytes name)
{
	const struct ac_release *any = NULL;
	for (const struct ac_release *each = ac_release_newest(registry, name); each != NULL;
		each = each->older) {
		if (each->dropped) {
			continue;
		}
		if (each->checked_ms != 0 ||
			release_of(each) == release_of(each)->lineage->last_unchecked) {
			return each;
		}
		any = any != NULL ? any : each;
	}
	return any;
}

bool ac_release_all_dropped(const struct ac_registry *registry, const struct ac_type *type)
{
	struct rt_bytes name = rt_bytes_str(type->aggregate->name);
	return type->declaration == NULL ? type->example == AC_EXAMPLE_TAKEN
					 : ac_release_newest(registry, name) != NULL &&
						   ac_release_current(registry, name) == NULL;
}

/* ---- checking what a release can read ---- */
static bool release_is_comparable(const struct release *one, const struct release *other)
{
	return one->twin != other->twin &&
	       one->base.type->declaration->protobuf == other->base.type->declaration->protobuf;
}

/* Returns true if the release `reader` must be able to read, without loss, the payloads that the
 * release `writer` has written. */
static bool release_counts(const struct release *writer, const struct release *reader)
{
	if (writer->base.dropped || !release_is_comparable(writer, reader)) {
		return false;
	}
	if (writer->base.checked_ms != 0) {
		return true;
	}
	return reader->base.checked_ms != 0 ? writer == writer->lineage->last_unchecked
					    : writer->unchecked_entry > reader->unchecked_entry;
}

/* For a message type that the release `reader` does not declare, sets out->writer to a release that
 * does. */
static void release_find_writer(
	const struct release *reader, const struct ac_message *message, struct ac_fit *out)
{
	for (const struct release *each = reader->lineage->newest;
		each != NULL && out->writer == NULL; each = release_of(each->base.older)) {
		if (release_counts(each, reader) &&
			ac_schema_index(each->base.type, message->kind, message->name) >= 0) {
			out->writer = each->base.type;
		}
	}
}

static bool release_has_message(
	const struct ac_type *type, const struct ac_message *message, int *out_index)
{
	if (message->kind == AC_MESSAGE_EVENT) {
		return ac_type_reads(type, message->name, message->version, out_index, NULL) ==
		       RT_OK;
	}
	*out_index = ac_schema_index(type, message->kind, message->name);
	return *out_index >= 0;
}

bool ac_release_reads(const struct ac_type *type, const struct ac_message *message,
	struct rt_arena *arena, struct ac_fit *out)
{
	const struct release *reader = release_of(ac_release_of(type)), *tried = NULL;
	int index;
	out->payload = message->payload;
	out->writer = NULL;
	if (!release_has_message(type, message, &index)) {
		if (reader != NULL) {
			release_find_writer(reader, message, out);
		}
		return ac_schema_fits(type, message, &out->why);
	}
	if (reader == NULL || !reader->twin->may_misread[message->kind][index]) {
		return true;
	}
	/* Protobuf's wire format does not distinguish int64 from sint64, so a payload that matches
	 * this release's schema may still come from a newer release and mean something else. */
	bool fits = ac_schema_fits(type, message, &out->why);
	if (fits && (!type->declaration->protobuf || message->kind != AC_MESSAGE_EVENT)) {
		return true;
	}
	for (const struct release *each = reader->lineage->newest;
		each != NULL && !(fits && each == reader); each = release_of(each->base.older)) {
		if (each->twin == tried || !release_counts(each, reader)) {
			continue;
		}
		tried = each->twin;
		if (ac_schema_fits(each->base.type, message, &out->why)) {
			out->writer = each->base.type;
			if (!ac_schema_reads(
				    type, out->writer, message, arena, &out->payload, &out->why)) {
				return false;
			}
		}
	}
	return true;
}

/* ---- checking what a consumer can read ---- */
static bool event_reader_heeds(const struct ac_event_reader *reader, const struct release *writer)
{
	return !writer->base.dropped &&
	       writer->base.type->declaration->protobuf == reader->type->declaration->protobuf &&
	       (writer->base.checked_ms != 0 || writer == writer->lineage->last_unchecked);
}

static void event_reader_compare(struct ac_event_reader *reader, const struct ac_type *writer)
{
	for (uint32_t i = 0; i < ac_schema_count(writer, AC_MESSAGE_EVENT); i++) {
		int index = ac_type_event(
			reader->type, rt_bytes_str(ac_schema_name(writer, AC_MESSAGE_EVENT, i)));
		if (index < 0) {
			reader->may_misread_any = true;
		} else if (!ac_schema_covers(reader->type, writer, AC_MESSAGE_EVENT, i)) {
			reader->may_misread_any = reader->may_misread[index] = true;
		}
	}
}

/* Finds the events that the reader's declaration may misread, by comparing it with the releases
 * that were added since the last call. */
static void event_reader_update(struct ac_event_reader *reader, const struct ac_registry *registry)
{
	const struct ac_release *newest =
		ac_release_newest(registry, rt_bytes_str(reader->type->aggregate->name));
	const struct release *tried = NULL;
	for (const struct ac_release *each = newest; each != NULL && each != reader->compared;
		each = each->older) {
		if (release_of(each)->twin != tried &&
			event_reader_heeds(reader, release_of(each))) {
			tried = release_of(each)->twin;
			event_reader_compare(reader, each->type);
		}
	}
	reader->compared = newest;
}

bool ac_event_reader_may_misread(struct ac_event_reader *reader, const struct ac_registry *registry)
{
	/* Discard the results of earlier comparisons, because an operator may have dropped releases
	 * since. */
	*reader = (struct ac_event_reader){.type = reader->type};
	event_reader_update(reader, registry);
	return reader->may_misread_any;
}

bool ac_event_reader_reads(struct ac_event_reader *reader, const struct ac_registry *registry,
	const struct ac_message *event, struct ac_fit *out)
{
	event_reader_update(reader, registry);
	if (!reader->may_misread_any) {
		return true;
	}
	int index = ac_type_event(reader->type, event->name);
	if ((index >= 0 && !reader->may_misread[index]) ||
		ac_schema_fits(reader->type, event, &out->why)) {
		return true;
	}
	const struct release *tried = NULL;
	for (const struct ac_release *each = reader->compared; each != NULL; each = each->older) {
		if (release_of(each)->twin == tried ||
			!event_reader_heeds(reader, release_of(each))) {
			continue;
		}
		tried = release_of(each)->twin;
		out->writer = each->type;
		if (ac_schema_fits(each->type, event, &out->why) &&
			!ac_schema_reads(
				reader->type, each->type, event, NULL, &out->payload, &out->why)) {
			return false;
		}
	}
	return true;
}

/* ---- snapshots ---- */
uint32_t ac_release_retirements(const struct ac_type *type)
{
	const struct release *release = release_of(ac_release_of(type));
	return release != NULL ? release->lineage->retirements : 0;
}

/* Hashes each event's name, version and `evolve` code. The set of events matters because a snapshot
 * must not hide an event from a release that does not know that event. */
static uint64_t release_hash_evolve(const Troupe__Work__Type *declared)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < declared->n_events; i++) {
		const Troupe__Work__EventType *event = declared->events[i];
		sum += rt_hash_mix(rt_hash(event->name, strlen(event->name)) + event->version +
				   ((uint64_t)event->evolve_code << 32));
	}
	return sum;
}

static uint32_t release_snapshot_version(const struct ac_type *type, uint64_t evolve_hash)
{
	const uint64_t own = type->declaration->snapshot_version +
			     ((uint64_t)ac_release_retirements(type) << 32);
	return (uint32_t)((rt_hash_mix(own) + evolve_hash) >> 32) | 1u << 31;
}

uint32_t ac_release_snapshot_version(const struct ac_type *type)
{
	return release_snapshot_version(type, release_hash_evolve(type->declaration));
}

/* Returns true if the release `reader` applies each event of the release `writer` with the same
 * `evolve` code, so that it can use the writer's snapshots. */
static bool release_extends(const struct ac_type *reader, const struct ac_type *writer)
{
	const Troupe__Work__Type *reads = reader->declaration, *writes = writer->declaration;
	bool same = reads->snapshot_version == writes->snapshot_version &&
		    reads->protobuf == writes->protobuf;
	for (size_t i = 0; same && i < writes->n_events; i++) {
		const Troupe__Work__EventType *written = writes->events[i];
		int index = ac_type_event(reader, rt_bytes_str(written->name));
		same = index >= 0 && written->evolve_code != 0 &&
		       reads->events[index]->evolve_code == written->evolve_code &&
		       reads->events[index]->version == written->version;
	}
	return same;
}

bool ac_release_takes_snapshot(const struct ac_type *type, uint32_t version)
{
	const struct release *reader = release_of(ac_release_of(type));
	if (version == ac_release_snapshot_version(type)) {
		return true;
	}
	for (const struct release *each = reader != NULL ? reader->lineage->newest : NULL;
		each != NULL; each = release_of(each->base.older)) {
		if (release_snapshot_version(each->base.type, each->evolve_hash) == version) {
			return release_extends(type, each->base.type);
		}
	}
	return false;
}

/* ---- functions that the catalog calls ---- */
struct ac_releases *ac_releases_new(void)
{
	return RT_MUST(calloc(1, sizeof(struct ac_releases)));
}

void ac_releases_free(struct ac_releases *releases)
{
	while (releases->all != NULL) {
		struct release *release = releases->all;
		releases->all = release->next;
		free(release);
	}
	free(releases);
}

void ac_releases_forget(struct ac_releases *releases)
{
	for (struct release *release = releases->all; release != NULL; release = release->next) {
		release->lineage->newest = NULL;
		release->lineage->last_unchecked = NULL;
		release->lineage->retirements = 0;
		atomic_store(release->base.type->release, NULL);
	}
}

static uint64_t release_hash_message(uint64_t hash, const ProtobufCMessage *message)
{
	struct rt_bytes packed = pr_pack(message);
	hash = rt_hash_mix(hash * 31 + rt_hash(packed.data, packed.size));
	rt_bytes_free(packed);
	return hash;
}

/* Hashes the parts of a declaration that determine what the type reads. Most releases differ from
 * their predecessor only in code. */
static uint64_t release_hash_messages(const Troupe__Work__Type *declared)
{
	Troupe__Work__Type rest = *declared;
	uint64_t hash = declared->code[0] != '\0';
	for (size_t i = 0; i < declared->n_events; i++) {
		Troupe__Work__EventType event = *declared->events[i];
		event.evolve_code = event.upcast_code = 0;
		hash = release_hash_message(hash, &event.base);
	}
	rest.code = rest.label = rest.source = NULL;
	rest.snapshot_version = 0;
	rest.n_events = 0;
	return release_hash_message(hash, &rest.base);
}

static void release_compare(struct release *reader, const struct ac_type *writer)
{
	const struct ac_type *type = reader->base.type;
	for (enum ac_message_kind kind = 0; kind < AC_MESSAGE_KINDS; kind++) {
		for (uint32_t i = 0; i < ac_schema_count(type, kind); i++) {
			int index = ac_schema_index(
				writer, kind, rt_bytes_str(ac_schema_name(type, kind, i)));
			if (index >= 0 && !reader->may_misread[kind][i] &&
				!ac_schema_covers(type, writer, kind, (uint32_t)index)) {
				reader->may_misread[kind][i] = true;
			}
		}
	}
}

static struct release *release_add(struct ac_releases *releases, struct lineage *lineage,
	const struct ac_type *type, uint64_t checked_ms)
{
	struct release *older = lineage->newest, *release = RT_MUST(calloc(1, sizeof(*release)));
	release->base.type = type;
	release->base.older = (const struct ac_release *)older;
	release->base.number = older != NULL ? older->base.number + 1 : 1;
	release->base.checked_ms = checked_ms;
	release->lineage = lineage;
	release->messages_hash = release_hash_messages(type->declaration);
	release->evolve_hash = release_hash_evolve(type->declaration);
	release->twin = release;
	for (struct release *each = older; each != NULL; each = release_of(each->base.older)) {
		release->twin =
			each->messages_hash == release->messages_hash ? each->twin : release->twin;
	}
	for (struct release *each = older; release->twin == release && each != NULL;
		each = release_of(each->base.older)) {
		if (each->twin == each && release_is_comparable(each, release)) {
			release_compare(each, type);
			release_compare(release, each->base.type);
		}
	}
	release->next = releases->all;
	releases->all = release;
	/* Set type->release before `newest`: a thread that sees the new `newest` reads that
	 * field. */
	atomic_store(type->release, &release->base);
	lineage->newest = release;
	return release;
}

void ac_releases_enter(const struct ac_registry *registry, const struct ac_type *type,
	const Troupe__Work__CatalogEntry *entry, uint64_t seq)
{
	struct lineage *lineage = release_lineage(registry, rt_bytes_str(type->aggregate->name));
	struct release *release = release_of(ac_release_of(type));
	if (entry != NULL && entry->dropped) {
		if (release != NULL) {
			release->base.dropped = true;
		}
		return;
	}
	if (lineage == NULL) {
		return;
	}
	if (release == NULL || release->base.dropped) {
		release = release_add(registry->catalog->releases, lineage, type,
			entry != NULL ? entry->time_ms : 0);
	}
	if (entry != NULL && entry->retirements > lineage->retirements) {
		lineage->retirements = entry->retirements;
	}
	if (entry == NULL &&
		ac_registry_known(registry, rt_bytes_str(type->aggregate->name)) == type) {
		release->unchecked_entry = seq;
		lineage->last_unchecked = release;
	}
}
