/* registry.c - validates and stores aggregates, projections and applications, and looks them up by
 * name. */
#include "actors/catalog/registry.h"

#include <ctype.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>

#include "actors/access/access.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/declared_core.h"
#include "actors/module/rules.h"
#include "actors/system/consumer_table.h"
#include "actors/system/journal_type.h"
#include "actors/system/progress.h"
#include "actors/system/removal_log.h"
#include "persistence/view/view.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "runtime/base/memory.h"

#define NAME_MAX_BYTES 64u
#define BUDGET_PARTS   32u /* the catalog's budget is the memory limit divided by this */
#define BUDGET_MIN     (UINT64_C(16) << 20)
#define BUDGET_MAX     (UINT64_C(256) << 20)

struct ac_registry *ac_registry_new(void)
{
	struct ac_registry *registry = RT_MUST(calloc(1, sizeof(*registry)));
	uint64_t part = rt_memory_limit() / BUDGET_PARTS;
	registry->budget_bytes = part < BUDGET_MIN   ? BUDGET_MIN
				 : part < BUDGET_MAX ? part
						     : BUDGET_MAX;
	registry->stored.entry_size = sizeof(struct rt_bytes);
	registry->declared = ac_declared_new();
	registry->catalog = ac_catalog_new();
	return registry;
}

void ac_registry_free(struct ac_registry *registry)
{
	if (registry == NULL) {
		return;
	}
	for (uint32_t i = 0; i < registry->count; i++) {
		free(registry->types[i].adapted);
		free(registry->types[i].personal);
		free(registry->types[i].never_alone);
	}
	for (uint32_t i = 0; i < registry->module_count; i++) {
		dlclose(registry->modules[i]);
	}
	ac_catalog_free(registry->catalog);
	ac_declared_free(registry->declared);
	ps_pid_table_clear(&registry->stored);
	free(registry);
}

bool ac_type_name_is_good(struct rt_bytes name)
{
	bool good = name.size >= 1 && name.size <= 32;
	for (size_t i = 0; good && i < name.size; i++) {
		uint8_t sign = name.data[i];
		good = (sign >= 'a' && sign <= 'z') ||
		       (i > 0 && ((sign >= '0' && sign <= '9') || sign == '-' || sign == '_'));
	}
	return good;
}

static bool type_name_is_good(const char *name)
{
	return name != NULL && ac_type_name_is_good(rt_bytes_str(name));
}

#define NAME_RULE "a name of 1 to 64 letters, digits, '_' or '.'"

bool ac_message_name_is_good(const char *name)
{
	size_t size = strlen(name);
	if (size == 0 || size > NAME_MAX_BYTES) {
		return false;
	}
	for (size_t i = 0; i < size; i++) {
		if (!isalnum((unsigned char)name[i]) && name[i] != '_' && name[i] != '.') {
			return false;
		}
	}
	return true;
}

static rt_err check_events(const struct troupe_aggregate *a, struct rt_errinfo *info)
{
	for (uint32_t i = 0; a->events[i].name != NULL; i++) {
		const struct troupe_event_type *event = &a->events[i];
		if (!ac_message_name_is_good(event->name) || event->message == NULL ||
			event->version == 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"event %u: needs a valid name, a version of at least 1 and a "
				"message",
				i);
		}
		for (uint32_t k = 0; k < i; k++) {
			if (strcmp(a->events[k].name, event->name) == 0 ||
				a->events[k].message == event->message) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"event %s: the name or the message type is declared twice",
					event->name);
			}
		}
		uint32_t expected = 0;
		const struct troupe_upcast *step = event->upcasts;
		for (; step != NULL && step->from != NULL; step++) {
			if (step->step == NULL ||
				(expected != 0 && step->from_version != expected)) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"event %s: each upcaster must have a function and advance "
					"by exactly one version",
					event->name);
			}
			expected = step->from_version + 1;
		}
		if (expected != 0 && expected != event->version) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"event %s: upcasters end at version %u, but the event is version "
				"%u",
				event->name, expected, event->version);
		}
	}
	return RT_OK;
}

static rt_err registry_check(const struct troupe_aggregate *a, struct rt_errinfo *info)
{
	const char *missing = a->commands == NULL                               ? "commands"
			      : a->queries == NULL                              ? "queries"
			      : a->events == NULL                               ? "events"
			      : a->decide == NULL                               ? "decide"
			      : a->evolve == NULL                               ? "evolve"
			      : a->answer == NULL && a->queries[0].name != NULL ? "answer"
										: NULL;
	if (missing != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s is missing (an empty table still needs its terminating {0} entry)",
			missing);
	}
	if (a->state_size == 0 || a->state_size > 1024u * 1024u) {
		return rt_errinfo_set(info, RT_E_INVAL, "state size must be 1 byte to 1 MiB");
	}
	if ((a->save == NULL) != (a->restore == NULL) || (a->save != NULL && a->snapshot == NULL)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "snapshot, save and restore must be set together");
	}
	for (uint32_t i = 0; a->commands[i].name != NULL; i++) {
		if (!ac_message_name_is_good(a->commands[i].name) ||
			a->commands[i].message == NULL) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "command %u: needs a message and " NAME_RULE, i);
		}
	}
	for (uint32_t i = 0; a->queries[i].name != NULL; i++) {
		if (!ac_message_name_is_good(a->queries[i].name) || a->queries[i].message == NULL ||
			a->queries[i].reply == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"query %u: needs a message, a reply and " NAME_RULE, i);
		}
	}
	return check_events(a, info);
}

static rt_err registry_add_ordinary(struct ac_registry *registry,
	const struct troupe_aggregate *aggregate, struct rt_errinfo *info)
{
	if (!type_name_is_good(aggregate->name)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"aggregate name \"%s\": must match [a-z][a-z0-9_-]{0,31}",
			aggregate->name ? aggregate->name : "");
	}
	if (registry_check(aggregate, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "aggregate %s", aggregate->name);
	}
	const struct ac_type *same = ac_registry_find(registry, rt_bytes_str(aggregate->name));
	if (same != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS, "aggregate %s: the name is taken by %s%s",
			aggregate->name, same->from != NULL ? "the application " : "Troupe itself",
			same->from != NULL ? same->from : "");
	}
	if (registry->count == AC_TYPES_MAX) {
		return rt_errinfo_set(info, RT_E_FULL,
			"a node cannot have more than %u aggregate types", AC_TYPES_MAX);
	}
	struct ac_type *type = &registry->types[registry->count++];
	type->aggregate = aggregate;
	type->name_size = strlen(aggregate->name);
	return RT_OK;
}

rt_err ac_registry_add(struct ac_registry *registry, const struct troupe_aggregate *aggregate,
	struct rt_errinfo *info)
{
	struct troupe_aggregate *adapted;
	RT_TRY(ac_rules_adapt(aggregate, &adapted, info));
	rt_err err = registry_add_ordinary(registry, adapted != NULL ? adapted : aggregate, info);
	if (err == RT_OK) {
		registry->types[registry->count - 1].adapted = adapted;
	} else {
		free(adapted);
	}
	return err;
}

rt_err ac_registry_add_projection(struct ac_registry *registry,
	const struct troupe_projection *projection, struct rt_errinfo *info)
{
	RT_TRY(ps_view_check(projection, info));
	if (ac_registry_projection(registry, projection->name) != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"projection %s: the name is taken by another projection", projection->name);
	}
	if (registry->projection_count == AC_PROJECTIONS_MAX) {
		return rt_errinfo_set(info, RT_E_FULL,
			"a node cannot have more than %u projections", AC_PROJECTIONS_MAX);
	}
	registry->projections[registry->projection_count++] = projection;
	return RT_OK;
}

/* ---- process managers ---- */
static bool process_name_is_taken(const struct ac_registry *registry, const char *name)
{
	for (uint32_t i = 0; i < registry->application_count; i++) {
		const struct troupe_process *const *process = registry->applications[i]->processes;
		for (; process != NULL && *process != NULL; process++) {
			/* Command ids contain the name's hash, so equal hashes would make ids
			 * collide. */
			if (ac_process_key((*process)->name) == ac_process_key(name)) {
				return true;
			}
		}
	}
	return false;
}

static rt_err check_process(const struct ac_registry *registry,
	const struct troupe_process *process, struct rt_errinfo *info)
{
	if (!type_name_is_good(process->name) || strchr(process->name, '-') != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager \"%s\": the name must match [a-z][a-z0-9_]{0,31}",
			process->name != NULL ? process->name : "");
	}
	if (process->types == NULL || process->types[0] == NULL || process->react == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager %s: `types` and `react` must be set", process->name);
	}
	if (process_name_is_taken(registry, process->name)) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"process manager %s: another process manager has the same name, or a name "
			"with the same hash",
			process->name);
	}
	return RT_OK;
}

/* Warns if the name of the process manager *at collides with an earlier name in the application's
 * list. This is no error, because earlier releases run such an application. */
static void process_warn_of_collision(
	const struct troupe_application *application, const struct troupe_process *const *at)
{
	const char *name = (*at)->name;
	for (const struct troupe_process *const *other = application->processes; other != at;
		other++) {
		if (ac_process_key((*other)->name) == ac_process_key(name)) {
			rt_log(RT_LOG_WARN, "registry",
				"application %s: process managers %s and %s have %s, so their "
				"command ids can collide, and the work of one can be lost; rename "
				"one of them",
				application->name, (*other)->name, name,
				strcmp((*other)->name, name) == 0 ? "the same name"
								  : "names with the same hash");
			return;
		}
	}
}

/* Checks the application's process managers. If it has any, registers the ordinary aggregate that
 * stores their checkpoints (progress.h). */
static rt_err add_processes(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info)
{
	const struct troupe_process *const *process = application->processes;
	if (process == NULL || *process == NULL) {
		return RT_OK;
	}
	for (; *process != NULL; process++) {
		RT_TRY(check_process(registry, *process, info));
		process_warn_of_collision(application, process);
	}
	if (ac_registry_find(registry, rt_bytes_str(ac_progress_aggregate.name)) != NULL) {
		return RT_OK;
	}
	return ac_registry_add(registry, &ac_progress_aggregate, info);
}

rt_err ac_registry_add_all(struct ac_registry *registry, const char *from,
	const struct troupe_aggregate *const *aggregates, struct rt_errinfo *info)
{
	for (; aggregates != NULL && *aggregates != NULL; aggregates++) {
		RT_TRY(ac_registry_add(registry, *aggregates, info));
		registry->types[registry->count - 1].from = from;
	}
	return RT_OK;
}

rt_err ac_registry_add_application(struct ac_registry *registry,
	const struct troupe_application *application, struct rt_errinfo *info)
{
	const struct troupe_projection *const *projection = application->projections;
	rt_err err =
		ac_registry_add_all(registry, application->name, application->aggregates, info);
	for (; err == RT_OK && projection != NULL && *projection != NULL; projection++) {
		err = ac_registry_add_projection(registry, *projection, info);
	}
	if (err == RT_OK) {
		err = add_processes(registry, application, info);
	}
	if (err == RT_OK && registry->application_count == AC_APPLICATIONS_MAX) {
		err = rt_errinfo_set(info, RT_E_FULL,
			"a node cannot have more than %u applications", AC_APPLICATIONS_MAX);
	}
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "application %s", application->name);
	}
	registry->applications[registry->application_count++] = application;
	return RT_OK;
}

/* The built-in types of every node. No module can use their names, and no list of types shows
 * them. */
static const struct ac_type unlisted[] = {
	{.aggregate = &ac_backups_aggregate, .name_size = sizeof(AC_BACKUPS_TYPE) - 1},
	{.aggregate = &ac_consumer_table_aggregate,
		.name_size = sizeof(AC_CONSUMER_TABLE_TYPE) - 1},
	{.aggregate = &ac_journal_aggregate, .name_size = sizeof(AC_JOURNAL_TYPE) - 1},
	{.aggregate = &ac_catalog_aggregate, .name_size = sizeof(AC_CATALOG_TYPE) - 1},
	{.aggregate = &ac_tokens_aggregate, .name_size = sizeof(AC_TOKENS_TYPE) - 1},
	{.aggregate = &ac_audit_log_aggregate, .name_size = sizeof(AC_AUDIT_LOG_TYPE) - 1},
	{.aggregate = &ac_erasures_aggregate, .name_size = sizeof(AC_ERASURES_TYPE) - 1},
};

static const struct ac_type *registry_find_in(
	const struct ac_type *types, size_t count, struct rt_bytes name)
{
	for (const struct ac_type *type = types; type < types + count; type++) {
		if (type->name_size == name.size &&
			memcmp(type->aggregate->name, name.data, name.size) == 0 &&
			type->example != AC_EXAMPLE_TAKEN) {
			return type;
		}
	}
	return NULL;
}

const struct ac_type *ac_registry_find(const struct ac_registry *registry, struct rt_bytes name)
{
	const struct ac_type *type = registry_find_in(registry->types, registry->count, name);
	return type != NULL
		       ? type
		       : registry_find_in(unlisted, sizeof(unlisted) / sizeof(unlisted[0]), name);
}

void ac_registry_note_stored(const struct ac_registry *registry, struct rt_bytes type)
{
	(void)ps_pid_table_put(&((struct ac_registry *)(uintptr_t)registry)->stored, type);
}

bool ac_registry_has_events(const struct ac_registry *registry, struct rt_bytes type)
{
	return ac_registry_known(registry, type) != NULL ||
	       ps_pid_table_find(&registry->stored, type) != NULL;
}

uint32_t ac_registry_count(const struct ac_registry *registry)
{
	return registry->count;
}

const struct ac_type *ac_registry_at(const struct ac_registry *registry, uint32_t index)
{
	RT_ASSERT(index < registry->count);
	return &registry->types[index];
}

const struct troupe_aggregate *ac_type_aggregate(const struct ac_type *type)
{
	return type->aggregate;
}

const char *ac_type_application(const struct ac_type *type)
{
	return type->from;
}

static bool registry_named(const char *name, struct rt_bytes wanted)
{
	return strncmp(name, (const char *)wanted.data, wanted.size) == 0 &&
	       name[wanted.size] == '\0';
}

int ac_type_command(const struct ac_type *type, struct rt_bytes name)
{
	for (uint32_t i = 0; type->aggregate->commands[i].name != NULL; i++) {
		if (registry_named(type->aggregate->commands[i].name, name)) {
			return (int)i;
		}
	}
	return -1;
}

int ac_type_query(const struct ac_type *type, struct rt_bytes name)
{
	for (uint32_t i = 0; type->aggregate->queries[i].name != NULL; i++) {
		if (registry_named(type->aggregate->queries[i].name, name)) {
			return (int)i;
		}
	}
	return -1;
}

int ac_type_event(const struct ac_type *type, struct rt_bytes manifest)
{
	for (uint32_t i = 0; type->aggregate->events[i].name != NULL; i++) {
		if (registry_named(type->aggregate->events[i].name, manifest)) {
			return (int)i;
		}
	}
	return -1;
}

const struct troupe_projection *ac_registry_projection(
	const struct ac_registry *registry, const char *name)
{
	for (uint32_t i = 0; i < registry->projection_count; i++) {
		if (strcmp(registry->projections[i]->name, name) == 0) {
			return registry->projections[i];
		}
	}
	return NULL;
}

uint32_t ac_registry_projection_count(const struct ac_registry *registry)
{
	return registry->projection_count;
}

const struct troupe_projection *ac_registry_projection_at(
	const struct ac_registry *registry, uint32_t index)
{
	RT_ASSERT(index < registry->projection_count);
	return registry->projections[index];
}

uint32_t ac_registry_application_count(const struct ac_registry *registry)
{
	return registry->application_count;
}

const struct troupe_application *ac_registry_application_at(
	const struct ac_registry *registry, uint32_t index)
{
	RT_ASSERT(index < registry->application_count);
	return registry->applications[index];
}

const struct troupe_upcast *ac_event_upcaster(
	const struct troupe_event_type *event, uint32_t version)
{
	const struct troupe_upcast *step = event->upcasts;
	while (step != NULL && step->from != NULL && step->from_version != version) {
		step++;
	}
	return step != NULL && step->from != NULL ? step : NULL;
}

rt_err ac_type_reads(const struct ac_type *type, struct rt_bytes manifest, uint32_t version,
	int *out_index, struct rt_errinfo *info)
{
	int index = ac_type_event(type, manifest);
	int shown = (int)manifest.size;
	const char *name = (const char *)manifest.data;
	if (index < 0) {
		return rt_errinfo_set(
			info, RT_E_VERSION, "event type %.*s is not known", shown, name);
	}
	const struct troupe_event_type *event = &type->aggregate->events[index];
	if (version > event->version) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"event %.*s has version %u, %s knows up to %u", shown, name, version,
			type->declaration != NULL ? "the worker" : "this node", event->version);
	}
	if (type->declaration != NULL
			? version < type->declaration->events[index]->oldest
			: version < event->version && ac_event_upcaster(event, version) == NULL) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"event %.*s has version %u and no upcaster leads to %u", shown, name,
			version, event->version);
	}
	*out_index = index;
	return RT_OK;
}
