/* readers.c - checks the events to be sent to a worker against the event declarations in that
 * worker's Join request. */
#include "actors/consumer/process/readers.h"

#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "proto/json.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define READS_MAX   256u
#define IGNORED_MAX 256u /* most ignored events stored for a release; the rest count as handled */
#define TEXT_MAX    1000u

char *ac_event_label(const struct pr_event *event, char out[AC_EVENT_LABEL])
{
	(void)snprintf(out, AC_EVENT_LABEL, "%.*s/%.*s event %llu (%.*s)",
		RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id), (unsigned long long)event->seq,
		RT_BYTES_ARG(event->manifest));
	return out;
}

const Troupe__Consumer__Release *ac_newest_release(const Troupe__Consumer__Registration *entry)
{
	const Troupe__Consumer__Release *newest = NULL;
	for (size_t i = 0; i < entry->n_releases; i++) {
		if (newest == NULL || entry->releases[i]->version >= newest->version) {
			newest = entry->releases[i];
		}
	}
	return newest;
}

static int join_compare_types(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

void ac_join_sort_types(Troupe__Consumers__Join *join)
{
	size_t kept = 0;
	if (join->n_types > 0) {
		qsort(join->types, join->n_types, sizeof(char *), join_compare_types);
	}
	for (size_t i = 0; i < join->n_types; i++) {
		if (kept > 0 && strcmp(join->types[i], join->types[kept - 1]) == 0) {
			free(join->types[i]);
		} else {
			join->types[kept++] = join->types[i];
		}
	}
	join->n_types = kept;
}

/* Replaces *text with the buffer's text, and clears the buffer. */
static void readers_keep_text(char **text, struct pr_buffer *buffer)
{
	const struct rt_bytes kept =
		rt_text_truncate(rt_bytes_of(buffer->data, buffer->size), TEXT_MAX);
	free(*text);
	*text = RT_MUST(strndup(rt_bytes_chars(kept), kept.size));
	pr_buffer_clear(buffer);
}

/* ---- declarations ---- */

static uint32_t readers_hash_event(const char *type, struct rt_bytes name)
{
	return (uint32_t)rt_hash_mix(
		rt_hash(type, strlen(type)) * 31 + rt_hash(name.data, name.size));
}

static uint64_t readers_hash_declarations(const Troupe__Consumers__Join *join)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < join->n_reads; i++) {
		sum += rt_hash(join->reads[i]->declaration, strlen(join->reads[i]->declaration));
	}
	return sum;
}

/* Parses a declaration; the caller frees the result. Returns NULL, and sets `info`, on error. */
static Troupe__Work__Type *readers_parse(
	const Troupe__Consumers__Reads *reads, struct rt_errinfo *info)
{
	struct rt_bytes packed = {0};
	if (pr_json_parse(&troupe__work__type__descriptor, rt_bytes_str(reads->declaration),
		    &packed, info) != RT_OK) {
		return NULL;
	}
	Troupe__Work__Type *type =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	rt_bytes_free(packed);
	if (type == NULL) {
		(void)rt_errinfo_set(info, RT_E_INVAL, "is not a valid Type message");
	}
	return type;
}

bool ac_readers_check(const Troupe__Consumers__Join *join, struct ac_call *call)
{
	if (join->n_reads > READS_MAX) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field reads: has %zu items, but the limit is %u", join->n_reads,
			READS_MAX);
		return false;
	}
	for (size_t i = 0; i < join->n_reads; i++) {
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = readers_parse(join->reads[i], &info);
		if (type == NULL) {
			ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
				"field reads[%zu].declaration: %s", i, info.text);
			return false;
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
	return true;
}

void ac_readers_describe(const Troupe__Consumers__Join *join, Troupe__Consumer__Release *release)
{
	size_t cap = 0;
	release->reads = readers_hash_declarations(join);
	for (size_t i = 0; i < join->n_reads; i++) {
		const Troupe__Consumers__Reads *reads = join->reads[i];
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = RT_MUST(readers_parse(reads, &info));
		for (size_t k = 0; k < reads->n_ignored && release->n_ignored < IGNORED_MAX; k++) {
			RT_ARRAY_GROW(release->ignored, cap, release->n_ignored + 1);
			release->ignored[release->n_ignored++] =
				readers_hash_event(type->name, rt_bytes_str(reads->ignored[k]));
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
}

/* Registers the declarations with which a consumer's worker reads events. If one cannot be
 * registered, sets *warning for the worker, since nothing then checks that it can read that type's
 * events. RT_E_EXISTS causes no warning: it means that the aggregate runs in the nodes, and so has
 * no releases to compare with. */
void ac_readers_init(struct ac_readers *readers, const struct ac_registry *registry,
	const Troupe__Consumers__Join *join, struct rt_bytes by, char **warning)
{
	*readers = (struct ac_readers){.registry = registry,
		.join = join,
		.all = RT_MUST(calloc(join->n_reads + 1, sizeof(*readers->all))),
		.hash = readers_hash_declarations(join),
		.warning = warning};
	for (size_t i = 0; i < join->n_reads; i++) {
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = RT_MUST(readers_parse(join->reads[i], &info));
		rt_err err = ac_registry_hold(registry, type, by, &readers->all[i].type, &info);
		if (err != RT_OK && err != RT_E_EXISTS) {
			(void)rt_errinfo_wrap(
				&info, err, "gets events without a check that it can read them");
			free(*warning);
			*warning = RT_MUST(strdup(info.text));
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
}

void ac_readers_done(struct ac_readers *readers)
{
	for (size_t i = 0; i < readers->join->n_reads; i++) {
		ac_registry_release(readers->registry, readers->all[i].type);
	}
	free(readers->all);
}

/* ---- events ---- */

/* Returns the index of the worker's declaration (its "reader") for the event's aggregate type, or
 * join->n_reads if there is none. */
static size_t readers_find(const struct ac_readers *readers, const struct pr_event *event)
{
	size_t index = 0;
	while (index < readers->join->n_reads &&
		(readers->all[index].type == NULL ||
			!rt_bytes_is(
				event->type, ac_type_aggregate(readers->all[index].type)->name))) {
		index++;
	}
	return index;
}

static bool readers_list_as_ignored(const Troupe__Consumers__Reads *reads, struct rt_bytes name)
{
	for (size_t i = 0; i < reads->n_ignored; i++) {
		if (rt_bytes_is(name, reads->ignored[i])) {
			return true;
		}
	}
	return false;
}

bool ac_readers_have_no_handler(const struct ac_readers *readers, const struct pr_event *event)
{
	const size_t index = readers_find(readers, event);
	return index < readers->join->n_reads &&
	       readers_list_as_ignored(readers->join->reads[index], event->manifest);
}

bool ac_release_ignores(
	const Troupe__Consumer__Release *release, const char *type, struct rt_bytes name)
{
	const uint32_t hash = readers_hash_event(type, name);
	bool ignores = false;
	for (size_t i = 0; !ignores && i < release->n_ignored; i++) {
		ignores = release->ignored[i] == hash;
	}
	return ignores;
}

/* Returns true if neither the worker's release nor the newest one has a handler for the event. */
static bool readers_ignore(const struct ac_readers *readers,
	const Troupe__Consumer__Release *newest, size_t index, struct rt_bytes name)
{
	const struct ac_type *type = readers->all[index].type;
	bool here = ac_type_event(type, name) < 0 ||
		    readers_list_as_ignored(readers->join->reads[index], name);
	return here && ac_release_ignores(newest, ac_type_aggregate(type)->name, name);
}

static void readers_warn(struct ac_readers *readers, const Troupe__Consumer__Registration *entry,
	const struct ac_message *event, const struct ac_fit *fit)
{
	static const char *const kinds[] = {"process", "projection"};
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "this program ");
	ac_schema_describe(event, &fit->why, &text);
	pr_buffer_printf(&text,
		", which release %u of %s writes; if that matters here, update the declaration%s",
		ac_release_number(fit->writer), ac_type_aggregate(fit->writer)->name,
		entry->projection ? " and raise the version" : "");
	readers_keep_text(readers->warning, &text);
	rt_log(RT_LOG_WARN, "consumer", "%s %s, worker %s: %s", kinds[entry->projection != 0],
		entry->name, readers->join->worker, *readers->warning);
	readers->warned = true;
}

static void readers_hold_back(struct ac_readers *readers, const struct pr_event *event,
	const struct ac_message *message, const struct ac_fit *fit, char **error)
{
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "worker %.128s ", readers->join->worker);
	ac_schema_describe(message, &fit->why, &text);
	pr_buffer_printf(&text, "; start a worker with release %u of %s (troupe release list)",
		ac_release_number(fit->writer), ac_type_aggregate(fit->writer)->name);
	readers_keep_text(error, &text);
	if (!readers->held_back) {
		char label[AC_EVENT_LABEL];
		pr_buffer_printf(&text, "stops at %u:%llu, %s: %s", event->shard,
			(unsigned long long)event->offset, ac_event_label(event, label), *error);
		readers_keep_text(readers->warning, &text);
		readers->held_back = true;
	}
}

bool ac_readers_admit(struct ac_readers *readers, const Troupe__Consumer__Registration *entry,
	const struct pr_event *event, char **error)
{
	const size_t index = readers_find(readers, event);
	if (index == readers->join->n_reads || ac_event_is_notice(event->manifest)) {
		return true;
	}
	const Troupe__Consumer__Release *newest = ac_newest_release(entry);
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version != 0 ? event->version : 1};
	bool strict = readers->join->reads[index]->serves || newest->reads != readers->hash;
	struct ac_fit fit;
	if ((!strict && readers->warned) ||
		ac_event_reader_reads(&readers->all[index], readers->registry, &message, &fit) ||
		readers_ignore(readers, newest, index, message.name)) {
		return true;
	}
	/* Omit the hint that a field may have been renamed: it is only for the author of a new
	 * release. */
	fit.why.renamed = NULL;
	if (strict) {
		readers_hold_back(readers, event, &message, &fit, error);
	} else {
		readers_warn(readers, entry, &message, &fit);
	}
	return !strict;
}

const char *ac_readers_outdated_type(
	struct ac_readers *readers, const Troupe__Consumer__Registration *entry)
{
	for (size_t i = 0;
		ac_newest_release(entry)->reads != readers->hash && i < readers->join->n_reads;
		i++) {
		struct ac_event_reader *reader = &readers->all[i];
		if (reader->type != NULL &&
			ac_event_reader_may_misread(reader, readers->registry)) {
			return ac_type_aggregate(reader->type)->name;
		}
	}
	return NULL;
}
