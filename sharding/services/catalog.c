/*
 * catalog.c - reads and writes the catalog of workers' types (actors/catalog/catalog.h).
 *
 * The work is done by jobs. A job makes one call at a time, and continues on the thread where the
 * response arrives. Many jobs may run at once, so each write uses optimistic concurrency: it
 * expects the entries on which it was decided.
 *
 *   read --> next new type --> check it (release_check.h) --> read --> write, or reject
 *    ^                                                                   |
 *    `-------------------------------------------------------------------'
 *
 * The types in a worker's hello pass through this loop twice, first without the writes. So if one
 * type is rejected, the hello leaves nothing in the catalog.
 */
#include <stdio.h>

#include "actors/catalog/example_names.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "runtime/base/search.h"
#include "sharding/node/node_core.h"
#include "sharding/recover/catalog_rows.h"
#include "sharding/services/release_check.h"

#define READ_MS     500u /* read timeout; clients give up on a node after 1 s of silence */
/* The timeout of each call that declares a worker's types. It is shorter than the time for which a
 * shutdown waits for calls. */
#define DECLARE_MS  1500u
#define HELLO_MS    5000u /* how long workers wait for a hello's response */
/* a release check that takes longer may end after the worker has stopped waiting */
#define SLOW_MS     3000u
#define REMEMBER_MS 15000u /* how long the result of a slow check is kept */
#define TICK_MS     1000u
#define QUIET_TICKS 30u /* ticks between reads while the meta group's log is unchanged */
/* how long a slow release check that has not ended is remembered; by then it has ended, or its job
 * has failed */
#define CHECK_MS    60000u
/* The catalog shows clients one release of a type. After this many ticks without a worker for that
 * release, it shows one that has workers. */
#define GONE_TICKS  5u

struct catalog_job {
	struct ac_call call; /* must be first: cast to the job */
	struct sh_node *node;
	struct ac_catalog_read read;
	struct rt_bytes payload; /* payload of the job's last command to the catalog; malloc'd */
	bool stale;
	const struct ac_type *const *types; /* the types that are left to declare */
	size_t count;
	struct rt_bytes by; /* name of the token with which the worker sent its Hello call */
	uint64_t since_ms;  /* when the hello came */
	/* all types have passed their checks, so their catalog entries may be written */
	bool writing;
	/* For each type that the worker's Hello declares: whether it passed its check, and which
	 * release of the type was current at that check. */
	struct catalog_verdict {
		bool passed;
		const struct ac_release *against;
	} *verdicts;
	/* the job's place in the queue that limits concurrent release checks; held from its first
	 * check until the job ends */
	struct sh_check_ticket ticket;
	/* the number of catalog entries when the job chose its next step; its write fails if the
	 * catalog has grown since */
	uint64_t entries;
	/* a release to enter into the catalog again, so that it becomes the shown one */
	const struct ac_type *show;
	const struct ac_type *drop;   /* a release to drop */
	const struct ac_type *retire; /* a release whose stored snapshots are to be invalidated */
	uint32_t retirements;
	/* If the worker's type has the name of a built-in example, all shards must first stop
	 * serving that example (example_names.h). This is the catalog's length at the start of the
	 * last pass over the shards that achieved that. */
	uint64_t fenced_at;
	const Troupe__Work__Hello *hello;
	/* the job's latest check that a new release can read the stored data */
	struct sh_check check;
	const struct ac_release *checked_against;
	enum sh_check_result result;
	char why[SH_REJECTION_TEXT]; /* the reason, unless `result` is clean */
	void (*declared)(void *arg, uint32_t code, const char *why);
	void (*fresh)(void *arg, bool sure);
	void *arg;
};

static void catalog_job_read(struct catalog_job *job);

static struct rt_thread *node_catalog_thread(struct sh_node *node)
{
	return rt_system_thread(node->system, node->shard_count % node->thread_count);
}

static struct rt_bytes catalog_name_of(const struct ac_type *type)
{
	return rt_bytes_str(ac_type_aggregate(type)->name);
}

/* ---- the workers of a type that are connected here ---- */
struct present {
	const struct ac_type *type;
	/* another declaration of `type`, which a connected worker runs; or NULL */
	const struct ac_type *other;
	bool same, recoded;
};

static bool present_note(void *arg, const struct ac_type *type)
{
	struct present *present = arg;
	if (type == present->type) {
		present->same = true;
	} else if (ac_type_declaration(type)->protobuf !=
		   ac_type_declaration(present->type)->protobuf) {
		present->recoded = true;
	} else {
		present->other = type;
	}
	return false;
}

static struct present present_of(struct sh_node *node, const struct ac_type *type)
{
	struct present present = {.type = type};
	(void)ac_sessions_choose(node->sessions, catalog_name_of(type), present_note, &present);
	return present;
}

/* ---- jobs ---- */
/* Copies the job to the heap, and starts it with a read of the catalog. */
static void catalog_job_start(struct catalog_job job)
{
	catalog_job_read(memcpy(RT_MUST(malloc(sizeof(job))), &job, sizeof(job)));
}

static void catalog_job_end(struct catalog_job *job, uint32_t code, const char *why)
{
	sh_check_queue_leave(&job->node->catalog.checks, &job->ticket);
	if (job->declared != NULL) {
		job->declared(job->arg, code, why);
	} else if (job->fresh != NULL) {
		/* NOT_FOUND counts as a successful read: the meta group's leader runs a version of
		 * Troupe without a catalog, so no type can have been declared. */
		job->fresh(job->arg, code == TROUPE__CODE__CODE_OK ||
					     job->call.out.code == TROUPE__CODE__CODE_NOT_FOUND);
	}
	ac_call_clear(&job->call);
	free(job->verdicts);
	rt_bytes_free(job->payload);
	free(job);
}

static void catalog_job_fail(struct catalog_job *job)
{
	const struct pr_answer *out = &job->call.out;
	struct rt_bytes error = out->code == TROUPE__CODE__CODE_NOT_FOUND
					? rt_bytes_str("the coordinator runs an older Troupe "
						       "version that does not support workers")
					: out->error;
	char why[RT_ERRINFO_TEXT];
	snprintf(why, sizeof(why), "the cluster cannot record the worker's types now: %.*s",
		RT_BYTES_ARG(error));
	catalog_job_end(job, TROUPE__CODE__CODE_UNAVAILABLE, why);
}

static void catalog_job_say_recoded(struct catalog_job *job, const char *who)
{
	const Troupe__Work__Type *said = ac_type_declaration(job->types[0]);
	snprintf(job->why, sizeof(job->why),
		"type %s: this program uses %s, but %s %s, and a type cannot mix the two "
		"encodings; give the type another name",
		said->name, said->protobuf ? "protobuf" : "JSON", who,
		said->protobuf ? "JSON" : "protobuf");
}

static void catalog_job_call(
	struct catalog_job *job, struct pr_call in, void (*done)(struct ac_call *call))
{
	in.type = rt_bytes_str(AC_CATALOG_TYPE);
	in.id = rt_bytes_str(AC_CATALOG_ID);
	ac_call_clear(&job->call);
	job->call = (struct ac_call){.in = in,
		.done = done,
		.owner = &job->node->catalog,
		.deadline_ms = rt_clock_now_ms() + (job->declared != NULL ? DECLARE_MS : READ_MS)};
	sh_node_submit(job->node, &job->call);
}

static void catalog_job_written(struct ac_call *call)
{
	struct catalog_job *job = (struct catalog_job *)call;
	job->show = NULL;
	job->retire = call->out.code == TROUPE__CODE__CODE_OK ? NULL : job->retire;
	if (call->out.code == TROUPE__CODE__CODE_OK ||
		call->out.code == TROUPE__CODE__CODE_CONFLICT) {
		catalog_job_read(job);
	} else {
		catalog_job_fail(job);
	}
}

static void catalog_job_append(
	struct catalog_job *job, Troupe__Work__Type declared, Troupe__Work__CatalogEntry entry)
{
	char by[PR_NAME_MAX + 1];
	snprintf(by, sizeof(by), "%.*s", RT_BYTES_ARG(job->by));
	entry.by = by;
	entry.time_ms = rt_clock_wall_ms();
	declared.catalog = &entry;
	rt_bytes_free(job->payload);
	job->payload = pr_pack(&declared.base);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.name = rt_bytes_str(AC_CATALOG_COMMAND),
		.payload = job->payload,
		.expected = job->entries + 1};
	catalog_job_call(job, in, catalog_job_written);
}

static void catalog_job_write(struct catalog_job *job, const struct ac_type *type)
{
	Troupe__Work__CatalogEntry entry = TROUPE__WORK__CATALOG_ENTRY__INIT;
	entry.dropped = type == job->drop;
	entry.retirements = job->retirements;
	if (ac_example_state(job->node->registry, catalog_name_of(type)) != AC_EXAMPLE_NONE) {
		entry.example = AC_EXAMPLE_TAKEN;
	}
	catalog_job_append(job, *ac_type_declaration(type), entry);
}

/* ---- taking an example's name (example_names.h) ---- */
static void catalog_job_write_name(
	struct catalog_job *job, const char *name, enum ac_example_state state)
{
	Troupe__Work__Type declared = TROUPE__WORK__TYPE__INIT;
	Troupe__Work__CatalogEntry entry = TROUPE__WORK__CATALOG_ENTRY__INIT;
	declared.name = (char *)(uintptr_t)name;
	entry.example = state;
	job->stale = false;
	catalog_job_append(job, declared, entry);
}

static void catalog_job_fenced(void *arg, enum sh_check_result result, const char *text)
{
	struct catalog_job *job = arg;
	job->fenced_at = result == SH_CHECK_CLEAN ? job->entries : 0;
	if (result == SH_CHECK_FOUND) {
		ac_example_note_events(job->node->registry, catalog_name_of(job->types[0]));
	}
	if (result == SH_CHECK_FAILED) {
		catalog_job_end(job, TROUPE__CODE__CODE_UNAVAILABLE, text);
	} else {
		catalog_job_read(job);
	}
}

/* Writes the job's next type to the catalog. If a built-in example uses the same type name, two
 * steps come first: reserving the name, and stopping every shard from serving the example
 * (example_names.h). */
static void catalog_job_enter(struct catalog_job *job)
{
	const struct ac_type *type = job->types[0];
	const enum ac_example_state state =
		ac_example_state(job->node->registry, catalog_name_of(type));
	if (state == AC_EXAMPLE_FREE || state == AC_EXAMPLE_UNSURE) {
		catalog_job_write_name(job, ac_type_aggregate(type)->name, AC_EXAMPLE_RESERVED);
	} else if (state == AC_EXAMPLE_RESERVED && job->fenced_at != job->entries) {
		sh_release_check(job->node, &(struct sh_check){.goal = SH_CHECK_FENCE,
						    .reader = type,
						    .mark = job->entries,
						    .done = catalog_job_fenced,
						    .arg = job});
	} else {
		catalog_job_write(job, type);
	}
}

/* ---- the check of a new release ---- */
static bool catalog_job_defines(const struct catalog_job *job, const char *name)
{
	return job->hello->n_defined == 0 ||
	       rt_search_strings(job->hello->defined, job->hello->n_defined, rt_bytes_str(name));
}

/* Looks for the type's former name, in case its class was renamed. Returns a type that the program
 * no longer defines, that came from the same source file, and whose events the new type all has.
 * Returns NULL if there is none. */
static const struct ac_type *catalog_job_former_name(
	const struct catalog_job *job, const struct ac_type *type)
{
	const struct ac_registry *registry = job->node->registry;
	const char *source = ac_type_declaration(type)->source;
	for (uint32_t i = 0; source[0] != '\0' && i < ac_registry_published_count(registry); i++) {
		const char *name = ac_type_aggregate(ac_registry_published_at(registry, i))->name;
		const struct ac_release *release = ac_release_current(registry, rt_bytes_str(name));
		const Troupe__Work__Type *other =
			release != NULL ? ac_type_declaration(release->type) : NULL;
		bool alike = other != NULL && other->n_events > 0 &&
			     strcmp(other->source, source) == 0 && !catalog_job_defines(job, name);
		for (size_t k = 0; alike && k < other->n_events; k++) {
			alike = ac_type_event(type, rt_bytes_str(other->events[k]->name)) >= 0;
		}
		if (alike) {
			return release->type;
		}
	}
	return NULL;
}

/* Receives the result of a release check, on any thread. */
static void catalog_job_checked(void *arg, enum sh_check_result result, const char *text)
{
	struct catalog_job *job = arg;
	const char *name = ac_type_aggregate(job->check.reader)->name;
	job->result = result;
	if (result == SH_CHECK_FAILED) {
		snprintf(job->why, sizeof(job->why),
			"type %s cannot be checked against the stored data now: %s", name, text);
	} else if (job->check.goal == SH_CHECK_ENCODING) {
		catalog_job_say_recoded(job, "its stored events are");
	} else if (job->check.goal == SH_CHECK_ANY) {
		const char *former = ac_type_aggregate(job->check.before)->name;
		snprintf(job->why, sizeof(job->why),
			"type %s looks like %s under a new name, and would begin without its "
			"events (%s). To keep "
			"them write name=\"%s\" among the bases of the class; for a new type run: "
			"troupe release "
			"drop %s --force",
			name, former, text, former, former);
	} else {
		snprintf(job->why, sizeof(job->why), "type %s: this release %s", name, text);
	}
	catalog_job_read(job);
}

static void catalog_job_retry(struct sh_check_ticket *ticket)
{
	catalog_job_read(RT_CONTAINER(ticket, struct catalog_job, ticket));
}

/* Returns true if the check queue lets the job run a check now. Otherwise the job has failed, or is
 * queued and restarts when another check ends. */
static bool catalog_job_may_check(struct catalog_job *job)
{
	if (job->ticket.running) {
		return true;
	}
	bool waited = job->ticket.retry != NULL;
	if (waited && rt_clock_now_ms() > job->since_ms + HELLO_MS) {
		catalog_job_end(job, TROUPE__CODE__CODE_UNAVAILABLE,
			"this release has waited too long for the checks of other releases; retry "
			"later");
		return false;
	}
	job->ticket = (struct sh_check_ticket){
		.declaration = job->types[0], .by = job->by, .retry = catalog_job_retry};
	rt_err err = sh_check_queue_enter(&job->node->catalog.checks, &job->ticket);
	if (err == RT_E_FULL) {
		catalog_job_end(job, TROUPE__CODE__CODE_UNAVAILABLE,
			"too many of this caller's new releases are waiting to be checked; retry "
			"later");
	}
	return err == RT_OK;
}

/* Starts to check that the worker's next declared type, job->types[0], can read the data that the
 * earlier release `before` has stored. `before` is NULL if no earlier release has the same type
 * name and encoding. Returns false if no check is needed. */
static bool catalog_job_check(struct catalog_job *job, const struct ac_type *before)
{
	const struct ac_type *type = job->types[0];
	struct sh_slow_check *slow = &job->node->catalog.check;
	struct sh_check check = {.reader = type,
		.language = job->hello->language,
		.done = catalog_job_checked,
		.arg = job};
	if (before != NULL) {
		check.before = before;
	} else if (ac_registry_has_events(job->node->registry, catalog_name_of(type)) &&
		   ac_registry_find(job->node->registry, catalog_name_of(type)) == NULL) {
		check.goal = SH_CHECK_ENCODING;
	} else {
		check.goal = SH_CHECK_ANY;
		check.before = catalog_job_former_name(job, type);
	}
	if (check.goal == SH_CHECK_ANY && check.before == NULL) {
		return false;
	}
	if (!catalog_job_may_check(job)) {
		return true;
	}
	if (slow->type == NULL) {
		ac_registry_retain(job->node->registry, type);
		*slow = (struct sh_slow_check){.type = type, .since_ms = rt_clock_now_ms()};
	}
	job->check = check;
	sh_release_check(job->node, &check);
	return true;
}

/* If a release check has rejected a type so late that the worker may have stopped waiting, keeps
 * that result for the worker's next hello. Also discards a kept result that is too old. Called on
 * the catalog's thread after each read of the catalog. */
static void catalog_job_remember(struct catalog_job *job)
{
	struct sh_slow_check *slow = &job->node->catalog.check;
	const struct ac_type *held = slow->type;
	uint64_t now_ms = rt_clock_now_ms();
	if (slow->type != NULL && slow->type == job->check.reader && !slow->rejected) {
		bool late = now_ms > slow->since_ms + SLOW_MS || now_ms > job->since_ms + SLOW_MS;
		slow->rejected = job->result == SH_CHECK_FOUND && late;
		slow->type = slow->rejected ? slow->type : NULL;
		slow->since_ms = now_ms;
		memcpy(slow->why, job->why, sizeof(slow->why));
	} else if (now_ms > slow->since_ms + (slow->rejected ? REMEMBER_MS : CHECK_MS)) {
		*slow = (struct sh_slow_check){0};
	}
	if (slow->type == NULL) {
		ac_registry_release(job->node->registry, held);
	}
}

/* Checks a new release against the shown release too (the one whose commands clients see). After a
 * rollback that is an older release, and it has written events that the newest release in the
 * catalog may not read. Returns false if that check is done or not needed. */
static bool catalog_job_check_shown(struct catalog_job *job, const struct ac_release *current)
{
	const struct ac_type *shown =
		ac_registry_known(job->node->registry, catalog_name_of(job->types[0]));
	const struct ac_release *release = shown != NULL ? ac_release_of(shown) : NULL;
	if (current == NULL || job->check.before != current->type || release == NULL ||
		release == current || release->dropped ||
		ac_type_declaration(shown)->protobuf !=
			ac_type_declaration(current->type)->protobuf) {
		return false;
	}
	return catalog_job_check(job, shown);
}

/* Starts the compatibility check of the new declaration against its type's current release. Returns
 * false if no check is needed. */
static bool catalog_job_check_current(
	struct catalog_job *job, const struct ac_release *current, enum ac_catalog_state standing)
{
	bool follows = standing == AC_CATALOG_CHANGED && current != NULL &&
		       ac_type_declaration(current->type)->protobuf ==
			       ac_type_declaration(job->types[0])->protobuf;
	job->checked_against = current;
	return catalog_job_check(job, follows ? current->type : NULL);
}

/* Checks whether the job's next declared type, which is not in the catalog yet, may be added.
 * Returns true if the type has passed its release checks. Otherwise a check continues
 * asynchronously, or the job has ended with an error. */
static bool catalog_job_admit(struct catalog_job *job, enum ac_catalog_state standing)
{
	const struct ac_type *type = job->types[0];
	const struct sh_slow_check *slow = &job->node->catalog.check;
	const struct ac_release *current =
		ac_release_current(job->node->registry, catalog_name_of(type));
	bool checked = job->check.reader == type && job->checked_against == current;
	struct catalog_verdict *verdict = &job->verdicts[job->hello->n_types - job->count];
	if (verdict->passed && verdict->against == current) {
		return true;
	}
	if (checked && job->result != SH_CHECK_CLEAN) {
		catalog_job_end(job,
			job->result == SH_CHECK_FOUND ? TROUPE__CODE__CODE_BAD_REQUEST
						      : TROUPE__CODE__CODE_UNAVAILABLE,
			job->why);
	} else if (!checked && slow->type == type && slow->rejected) {
		catalog_job_end(job, TROUPE__CODE__CODE_BAD_REQUEST, slow->why);
	} else if (!checked && slow->type == type && rt_clock_now_ms() > slow->since_ms + SLOW_MS) {
		catalog_job_end(job, TROUPE__CODE__CODE_UNAVAILABLE,
			"this release is being checked against the stored events");
	} else if (checked ? !catalog_job_check_shown(job, current)
			   : !catalog_job_check_current(job, current, standing)) {
		*verdict = (struct catalog_verdict){true, current};
		return true;
	}
	return false;
}

/* Advances the job past the types that are already in the catalog. Returns the catalog state of the
 * first remaining type, or AC_CATALOG_SHOWN if none remains. */
static enum ac_catalog_state catalog_job_advance(struct catalog_job *job)
{
	for (; job->count > 0; job->count--, job->types++) {
		enum ac_catalog_state standing =
			ac_catalog_state_of(job->node->registry, job->types[0], &job->entries);
		if (standing != AC_CATALOG_SHOWN && standing != AC_CATALOG_ENTERED) {
			return standing;
		}
	}
	return AC_CATALOG_SHOWN;
}

/* Returns false, and fails the job, if one of the types to declare has the name of a built-in
 * example that cannot be replaced (example_names.h), or if the types would exceed a limit of the
 * catalog. */
static bool catalog_job_fits(struct catalog_job *job)
{
	struct rt_errinfo info = {0};
	rt_err err = ac_catalog_admit(job->node->registry, job->types, job->count, job->by, &info);
	for (size_t i = 0; err == RT_OK && i < job->count; i++) {
		err = ac_example_check(
			job->node->registry, ac_type_aggregate(job->types[i])->name, &info);
	}
	if (err != RT_OK) {
		catalog_job_end(job, TROUPE__CODE__CODE_BAD_REQUEST, info.text);
		return false;
	}
	return true;
}

/* Returns true if a release check that outlasted an earlier hello (a worker's registration) has
 * rejected a type of this hello. The worker must learn that before its other types are checked
 * again, which may take longer than the worker waits. */
static bool catalog_job_was_rejected(const struct catalog_job *job)
{
	const struct sh_slow_check *slow = &job->node->catalog.check;
	for (size_t i = 0; slow->rejected && job->check.reader == NULL && i < job->count; i++) {
		if (job->types[i] == slow->type) {
			const struct ac_release *release = ac_release_of(slow->type);
			return release == NULL || release->dropped;
		}
	}
	return false;
}

static void catalog_job_declare(struct catalog_job *job)
{
	if (job->hello != NULL && !catalog_job_fits(job)) {
		return;
	}
	if (catalog_job_was_rejected(job)) {
		catalog_job_end(job, TROUPE__CODE__CODE_BAD_REQUEST, job->node->catalog.check.why);
		return;
	}
	for (;;) {
		enum ac_catalog_state standing = catalog_job_advance(job);
		if (job->count == 0 && (job->hello == NULL || job->writing)) {
			catalog_job_end(job, TROUPE__CODE__CODE_OK, "");
			return;
		}
		if (job->count == 0) {
			job->writing = true;
			job->count = job->hello->n_types;
			job->types -= job->count;
			if (!catalog_job_fits(job)) {
				return;
			}
			continue;
		}
		if (present_of(job->node, job->types[0]).recoded) {
			catalog_job_say_recoded(job, "a worker that is connected uses");
			catalog_job_end(job, TROUPE__CODE__CODE_BAD_REQUEST, job->why);
			return;
		}
		if (!catalog_job_admit(job, standing)) {
			return;
		}
		if (job->writing) {
			catalog_job_enter(job);
			return;
		}
		job->types++;
		job->count--;
	}
}

static bool catalog_job_is_entered(
	struct catalog_job *job, const struct ac_type *type, bool or_shown)
{
	enum ac_catalog_state standing =
		ac_catalog_state_of(job->node->registry, type, &job->entries);
	return standing == AC_CATALOG_ENTERED || (or_shown && standing == AC_CATALOG_SHOWN);
}

/* Returns true if the job should write a catalog entry that invalidates the type's snapshots. That
 * entry declares again the release that clients see, so an older node reads it as a repeated
 * declaration that changes nothing. */
static bool catalog_job_may_retire(struct catalog_job *job)
{
	const struct ac_registry *registry = job->node->registry;
	if (job->retire == NULL || ac_release_retirements(job->retire) >= job->retirements) {
		return false;
	}
	const struct ac_type *shown = ac_registry_known(registry, catalog_name_of(job->retire));
	if (shown == NULL ||
		ac_catalog_state_of(registry, shown, &job->entries) != AC_CATALOG_SHOWN) {
		return false;
	}
	if (!ac_catalog_may_retire(registry, shown)) {
		rt_log(RT_LOG_WARN, "workers",
			"type %s: the catalog is too full to retire its snapshots; raise its "
			"snapshot_version",
			ac_type_aggregate(shown)->name);
		return false;
	}
	job->retire = shown;
	return true;
}

static void catalog_job_has_read(struct ac_call *call)
{
	struct catalog_job *job = (struct catalog_job *)call;
	struct sh_node *node = job->node;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		catalog_job_fail(job);
		return;
	}
	struct rt_thread *thread = node_catalog_thread(node);
	bool again = ac_catalog_read_end(node->registry, &job->read, call->out.payload, job->stale);
	/* This callback runs on the catalog's thread, which owns the shard that the call has
	 * read. */
	RT_ASSERT(rt_thread_self() == thread);
	sh_catalog_rows_save(rt_thread_data(thread), node->registry);
	catalog_job_remember(job);
	job->entries = ac_catalog_count(node->registry);
	const char *reserved = ac_example_to_free(node->registry, rt_clock_now_ms());
	if (again) {
		catalog_job_read(job);
	} else if (job->drop != NULL && catalog_job_is_entered(job, job->drop, true)) {
		catalog_job_write(job, job->drop);
	} else if (job->show != NULL && catalog_job_is_entered(job, job->show, false) &&
		   ac_catalog_may_repeat(node->registry, job->show)) {
		catalog_job_write(job, job->show);
	} else if (catalog_job_may_retire(job)) {
		catalog_job_write(job, job->retire);
	} else if (reserved != NULL) {
		catalog_job_write_name(job, reserved, AC_EXAMPLE_FREE);
	} else {
		catalog_job_declare(job);
	}
}

static void catalog_job_read(struct catalog_job *job)
{
	job->read = ac_catalog_read_begin(job->node->registry);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
		.payload = rt_bytes_of(job->read.payload, job->read.size),
		.stale = job->stale};
	catalog_job_call(job, in, catalog_job_has_read);
}

void sh_catalog_declare(struct sh_node *node, const Troupe__Work__Hello *hello,
	const struct ac_type *const *types, struct rt_bytes by,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg)
{
	struct catalog_job job = {.node = node,
		.hello = hello,
		.types = types,
		.count = hello->n_types,
		.by = by,
		.since_ms = rt_clock_now_ms(),
		.declared = done,
		.arg = arg};
	if (catalog_job_advance(&job) == AC_CATALOG_SHOWN) {
		done(arg, TROUPE__CODE__CODE_OK, "");
	} else {
		job.verdicts = RT_MUST(calloc(hello->n_types, sizeof(*job.verdicts)));
		catalog_job_start(job);
	}
}

void sh_catalog_drop(struct sh_node *node, const struct ac_type *type,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg)
{
	catalog_job_start(
		(struct catalog_job){.node = node, .drop = type, .declared = done, .arg = arg});
}

void sh_catalog_retire(void *node, const struct ac_type *type, uint32_t count)
{
	catalog_job_start((struct catalog_job){.node = node, .retire = type, .retirements = count});
}

void sh_catalog_refresh(void *node, void (*done)(void *arg, bool sure), void *arg)
{
	catalog_job_start((struct catalog_job){.node = node, .fresh = done, .arg = arg});
}

/* ---- once a second ---- */

/* After a rollback, makes the catalog show clients the release that workers actually run. Only the
 * coordinator does so, since nodes with workers of different releases would otherwise overwrite
 * each other. */
static void node_catalog_follow_workers(struct sh_node *node, bool coordinates)
{
	for (uint32_t i = 0; i < ac_registry_published_count(node->registry); i++) {
		struct present present = {0};
		uint8_t *gone = &node->catalog.gone_ticks[i];
		if (coordinates) {
			present = present_of(node, ac_registry_published_at(node->registry, i));
		}
		if (present.same || present.other == NULL) {
			*gone = 0;
		} else if (*gone + 1u < GONE_TICKS) {
			++*gone;
		} else if (ac_catalog_may_repeat(node->registry, present.other)) {
			*gone = 0;
			catalog_job_start(
				(struct catalog_job){.node = node, .show = present.other});
		} else if (*gone < GONE_TICKS) {
			*gone = GONE_TICKS; /* so that the warning is logged once */
			rt_log(RT_LOG_WARN, "catalog",
				"type %s: cannot show the commands and queries of the release that "
				"runs: the type, its token or the catalog is at its limit; drop "
				"unused releases with `troupe release drop`",
				ac_type_aggregate(present.other)->name);
		}
	}
}

/* Refreshes the catalog. A node with a replica of the meta group reads its own log when that log
 * has grown; other nodes ask the leader. */
static void node_catalog_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_node *node = RT_CONTAINER(timer, struct sh_node, catalog.timer);
	struct sh_catalog *catalog = &node->catalog;
	if (node->closing) {
		return;
	}
	uint64_t committed = node->committed[node->shard_count];
	if (committed == 0 || committed != catalog->committed ||
		++catalog->ticks % QUIET_TICKS == 0) {
		catalog->committed = committed;
		catalog_job_start((struct catalog_job){.node = node, .stale = true});
	}
	if (ac_catalog_is_behind(node->registry)) {
		catalog_job_start((struct catalog_job){.node = node});
	}
	node_catalog_follow_workers(
		node, sh_region_serves(rt_thread_data(thread), node->shard_count));
	rt_timer_start(thread, timer, TICK_MS);
}

void sh_catalog_start(struct sh_node *node, struct sh_region *region)
{
	if (sh_region_host(region)->thread == node_catalog_thread(node)) {
		rt_timer_init(&node->catalog.timer, node_catalog_tick);
		rt_timer_start(node_catalog_thread(node), &node->catalog.timer, TICK_MS);
	}
}
