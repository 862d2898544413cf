/* claims.c - decides who may use a name in the registry of consumers. A name belongs to the
 * releases that are recorded under it. Another release is admitted if it has a higher version, or
 * if it could be the same consumer after an edit. */
#include <stdio.h>

#include "actors/call/fair_share.h"
#include "actors/consumer/consumers_core.h"
#include "actors/consumer/process/processes.h"
#include "actors/system/progress.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"

#define RELEASES_MAX  16u /* most releases kept for a consumer, unless workers still run them */
#define DESCRIPTION   1200u
/* New consumers may fill half of the consumer registry. The rest is for new releases of known
 * consumers. */
#define NEW_BYTES_MAX (AC_CONSUMER_TABLE_BYTES / 2)
#define REMOVE_ADVICE "remove unused ones with troupe process remove or troupe projection remove"

void ac_claims_remove(struct ac_consumer *consumer)
{
	ac_stream_close(consumer);
	consumer->removed = consumer->dirty = true;
	ac_consumers_wake(consumer->host);
}

/* ---- releases ---- */

/* Returns the release that a worker declares in its Join, the call that opens a consumer session.
 * The result borrows the Join's strings. */
static Troupe__Consumer__Release claims_release_of(const Troupe__Consumers__Join *join)
{
	Troupe__Consumer__Release release = TROUPE__CONSUMER__RELEASE__INIT;
	release.version = join->version;
	release.n_types = join->n_types;
	release.types = join->types;
	release.tag = join->tag;
	release.source = join->source;
	release.code = join->code;
	release.likeness = join->likeness;
	return release;
}

static size_t claims_common_types(
	const Troupe__Consumer__Release *a, const Troupe__Consumer__Release *b)
{
	size_t common = 0;
	for (size_t i = 0; i < a->n_types; i++) {
		for (size_t k = 0; k < b->n_types; k++) {
			common += strcmp(a->types[i], b->types[k]) == 0;
		}
	}
	return common;
}

static bool claims_follow_the_same(
	const Troupe__Consumer__Release *a, const Troupe__Consumer__Release *b)
{
	return a->n_types == b->n_types && claims_common_types(a, b) == a->n_types &&
	       strcmp(a->tag, b->tag) == 0;
}

static bool claims_are_equal(const Troupe__Consumer__Release *a, const Troupe__Consumer__Release *b)
{
	return a->version == b->version && claims_follow_the_same(a, b) &&
	       strcmp(a->source, b->source) == 0;
}

static bool claims_have_same_code(
	const Troupe__Consumer__Release *a, const Troupe__Consumer__Release *b)
{
	return strcmp(a->code, b->code) == 0 && a->reads == b->reads &&
	       rt_bytes_equal(rt_bytes_of(a->ignored, a->n_ignored * sizeof(*a->ignored)),
		       rt_bytes_of(b->ignored, b->n_ignored * sizeof(*b->ignored)));
}

/* Returns true if two releases cannot be versions of the same consumer: both their code and their
 * source locations differ, or they follow no aggregate type in common. Releases of a projection
 * must also follow the same events, or its tables would differ from a rebuild by either release. */
static bool claims_clash(
	const Troupe__Consumer__Release *a, const Troupe__Consumer__Release *b, bool projection)
{
	bool moved = a->code[0] != '\0' && strcmp(a->code, b->code) == 0;
	bool elsewhere =
		a->source[0] != '\0' && b->source[0] != '\0' && strcmp(a->source, b->source) != 0;
	bool disjoint = a->n_types > 0 && b->n_types > 0 && claims_common_types(a, b) == 0;
	return (elsewhere && !moved) || disjoint || (projection && !claims_follow_the_same(a, b));
}

const Troupe__Consumer__Release *ac_claims_current(const struct ac_consumer *consumer)
{
	const Troupe__Consumer__Registration *entry = consumer->entry;
	for (size_t i = 0; consumer->owner_count > 0 && i < entry->n_releases; i++) {
		if (entry->releases[i]->number == consumer->owners[0]->release) {
			return entry->releases[i];
		}
	}
	return ac_newest_release(entry);
}

/* `claim` is the release that a joining worker declares. Returns the registered release that shows
 * the name to belong to a different consumer (see claims_clash), or NULL if there is none. */
static const Troupe__Consumer__Release *claims_holder(
	const Troupe__Consumer__Registration *entry, const Troupe__Consumer__Release *claim)
{
	const Troupe__Consumer__Release *holder = ac_newest_release(entry);
	if (holder == NULL || claim->version > holder->version) {
		return NULL;
	}
	for (size_t i = 0; i < entry->n_releases; i++) {
		if (claims_are_equal(entry->releases[i], claim)) {
			return NULL;
		}
		holder =
			entry->releases[i]->version == claim->version ? entry->releases[i] : holder;
	}
	return claims_clash(holder, claim, entry->projection) ? holder : NULL;
}

static bool claims_is_running(const struct ac_consumer *consumer, uint32_t release)
{
	const struct ac_consumer_session *session = TAILQ_FIRST(&consumer->sessions);
	while (session != NULL && session->release != release) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return session != NULL || ac_front_runs_release(consumer, release);
}

/* Forgets the oldest release that no worker runs and that is not the newest. */
static void claims_trim(struct ac_consumer *consumer)
{
	Troupe__Consumer__Registration *entry = consumer->entry;
	const Troupe__Consumer__Release *newest = ac_newest_release(entry);
	for (size_t i = 0; i < entry->n_releases; i++) {
		if (entry->releases[i] != newest &&
			!claims_is_running(consumer, entry->releases[i]->number)) {
			troupe__consumer__release__free_unpacked(entry->releases[i], NULL);
			memmove(entry->releases + i, entry->releases + i + 1,
				(--entry->n_releases - i) * sizeof(Troupe__Consumer__Release *));
			return;
		}
	}
}

static void claims_append(
	Troupe__Consumer__Registration *entry, const Troupe__Consumer__Release *release)
{
	entry->releases = RT_MUST(realloc(
		entry->releases, (entry->n_releases + 1) * sizeof(Troupe__Consumer__Release *)));
	entry->releases[entry->n_releases++] = pr_copy(&release->base, NULL);
}

bool ac_claims_is_of(const struct ac_consumer *consumer, const Troupe__Consumer__Registration *key)
{
	const Troupe__Consumer__Registration *entry = consumer->entry;
	return !consumer->removed && entry->projection == key->projection &&
	       strcmp(entry->name, key->name) == 0 && strcmp(entry->database, key->database) == 0;
}

/* Copies the list of releases and the paused flag from the registry entry of the projection's
 * previous generation, if there is one. */
static void claims_inherit(struct ac_consumer *consumer)
{
	const struct ac_consumer *other, *last = NULL;
	TAILQ_FOREACH (other, &consumer->host->consumers, in_host) {
		if (other != consumer && ac_claims_is_of(other, consumer->entry) &&
			(last == NULL || other->entry->generation > last->entry->generation)) {
			last = other;
		}
	}
	for (size_t i = 0; last != NULL && i < last->entry->n_releases; i++) {
		claims_append(consumer->entry, last->entry->releases[i]);
	}
	if (last != NULL) {
		consumer->entry->paused = last->entry->paused;
		/* Keep the creation order of the previous generation's entry. */
		consumer->created = last->created;
	}
	consumer->dirty = true;
}

/* The usage of the whole registry, and of one token (the `own_` fields). */
struct usage {
	uint64_t bytes, own_bytes, own_count;
	uint32_t count, outlets;
};

static void claims_count(
	struct usage *usage, const Troupe__Consumer__Registration *entry, const char *by)
{
	size_t bytes = troupe__consumer__registration__get_packed_size(entry);
	usage->count++;
	usage->bytes += bytes;
	usage->outlets += ac_registration_is_outlet(entry);
	if (by[0] != '\0' && strcmp(entry->by, by) == 0) {
		usage->own_bytes += bytes;
		usage->own_count++;
	}
}

/* Sums the registry's usage for the token `by`, without the consumer `except` (may be NULL). */
static struct usage claims_usage(
	const struct ac_consumers *host, const char *by, const struct ac_consumer *except)
{
	const struct ac_consumer *consumer;
	struct usage usage = {0};
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (consumer != except && !consumer->removed) {
			claims_count(&usage, consumer->entry, by);
		}
	}
	for (size_t i = 0; i < host->registry.other_count; i++) {
		claims_count(&usage, host->registry.others[i], by);
	}
	return usage;
}

static bool claims_are_full(const struct usage *usage)
{
	return usage->count >= AC_CONSUMERS_MAX || usage->bytes >= NEW_BYTES_MAX;
}

static bool claims_fill_share(const struct usage *usage)
{
	return usage->own_count >=
		       ac_fair_share(usage->own_count, usage->count, AC_CONSUMERS_MAX) ||
	       usage->own_bytes >= ac_fair_share(usage->own_bytes, usage->bytes, NEW_BYTES_MAX);
}

static bool claims_collide(const char *a, const char *b)
{
	return ac_process_key(a) == ac_process_key(b) && strcmp(a, b) != 0;
}

/* Returns the name of another process manager that would have the same command ids as `entry`,
 * because the two names have the same hash. Returns NULL if there is none. */
static const char *claims_find_collision(
	const struct ac_consumers *host, const Troupe__Consumer__Registration *entry)
{
	const struct ac_consumer *own;
	const struct troupe_process *process;
	if (entry->projection) {
		return NULL;
	}
	TAILQ_FOREACH (own, &host->consumers, in_host) {
		if (!own->removed && !own->entry->projection &&
			claims_collide(own->entry->name, entry->name)) {
			return own->entry->name;
		}
	}
	for (size_t i = 0; i < host->registry.other_count; i++) {
		const Troupe__Consumer__Registration *other = host->registry.others[i];
		if (!other->projection && claims_collide(other->name, entry->name)) {
			return other->name;
		}
	}
	for (uint32_t i = 0; (process = ac_process_at(host->options.registry, i)) != NULL; i++) {
		if (claims_collide(process->name, entry->name)) {
			return process->name;
		}
	}
	return NULL;
}

bool ac_claims_fits(const struct ac_consumer *consumer)
{
	const struct usage usage = claims_usage(consumer->host, consumer->entry->by, consumer);
	return !claims_are_full(&usage) && !claims_fill_share(&usage) &&
	       claims_find_collision(consumer->host, consumer->entry) == NULL &&
	       (!ac_consumer_is_outlet(consumer) || usage.outlets < AC_OUTLETS_MAX);
}

uint32_t ac_claims_count_outlets(const struct ac_consumers *host)
{
	return claims_usage(host, "", NULL).outlets;
}

/* Returns true if the consumers registered with this consumer's token fill that token's fair share
 * of the registry's bytes. Fewer of their old releases are then kept, to leave space for other
 * tokens. */
static bool claims_is_over_share(const struct ac_consumer *consumer)
{
	struct usage usage = claims_usage(consumer->host, consumer->entry->by, NULL);
	return usage.own_bytes > 0 &&
	       usage.own_bytes >= ac_fair_share(usage.own_bytes, usage.bytes, NEW_BYTES_MAX);
}

uint32_t ac_claims_record(struct ac_consumer *consumer, const Troupe__Consumers__Join *join)
{
	Troupe__Consumer__Registration *entry = consumer->entry;
	Troupe__Consumer__Release release = claims_release_of(join);
	if (entry->n_releases == 0) {
		claims_inherit(consumer);
	}
	/* The rebuild's tables have become the live ones, so clear `rebuilding` for good. */
	if (entry->rebuilding && !join->rebuilding &&
		(join->problem[0] == '\0' || join->outdated)) {
		entry->rebuilding = consumer->projection.is_aborted = false;
		consumer->dirty = true;
		/* The rebuild has overcome its last error, unless the feed still stops it. */
		if (consumer->stream.gone == NULL && !consumer->stream.has_missed) {
			free(consumer->error);
			consumer->error = NULL;
		}
	}
	ac_readers_describe(join, &release);
	bool is_known = false;
	for (size_t i = 0; !is_known && i < entry->n_releases; i++) {
		Troupe__Consumer__Release *known = entry->releases[i];
		is_known =
			claims_are_equal(known, &release) && claims_have_same_code(known, &release);
		release.number = known->number;
		if (is_known && known->likeness == 0 && release.likeness != 0) {
			/* The release was registered by an older worker, which sent no `likeness`:
			 * a hash of its code that does not depend on the consumer's name. */
			known->likeness = release.likeness;
			consumer->dirty = true;
		}
	}
	if (!is_known) {
		release.number++;
		if (entry->n_releases >= RELEASES_MAX || claims_is_over_share(consumer)) {
			claims_trim(consumer);
		}
		claims_append(entry, &release);
		consumer->dirty = true;
	}
	free(release.ignored);
	return release.number;
}

/* ---- admission ---- */

static void claims_describe(const Troupe__Consumer__Release *release, char out[DESCRIPTION])
{
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "%s (version %u, follows %s",
		release->source[0] != '\0' ? release->source : "a worker", release->version,
		release->n_types == 0 ? "all types" : "");
	for (size_t i = 0; i < release->n_types; i++) {
		pr_buffer_printf(&text, "%s%s", i > 0 ? ", " : "", release->types[i]);
	}
	pr_buffer_printf(
		&text, "%s%s)", release->tag[0] != '\0' ? " with the tag " : "", release->tag);
	(void)snprintf(out, DESCRIPTION, "%.*s", (int)text.size, text.data);
	pr_buffer_clear(&text);
}

static void claims_reject(const struct ac_consumer *consumer,
	const Troupe__Consumer__Release *holder, const Troupe__Consumer__Release *claim,
	struct ac_call *call)
{
	char has[DESCRIPTION], wants[DESCRIPTION];
	claims_describe(holder, has);
	claims_describe(claim, wants);
	(void)ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
		"the name \"%s\" belongs to the %s of %s, and %s claims it too. If they are "
		"unrelated, give this one another name. If this one replaces the other, raise its "
		"version to %u",
		consumer->entry->name,
		consumer->entry->projection ? "projection" : "process manager", has, wants,
		ac_newest_release(consumer->entry)->version + 1);
}

/* Fails the call and returns false if the registry, or the token's share of it, is full, or if a
 * new process manager would get the command ids of another. */
static bool claims_admit_new(const struct ac_consumers *host,
	const Troupe__Consumer__Registration *key, struct ac_call *call)
{
	struct usage usage = claims_usage(host, key->by, NULL);
	const char *other = claims_find_collision(host, key);
	if (other != NULL) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"cannot add \"%s\": the name has the same hash as the process manager "
			"\"%s\", "
			"so the commands of one would count as repeats of the other's; choose "
			"another name",
			key->name, other);
	}
	if (claims_are_full(&usage)) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"cannot add \"%s\": the registry is full with %u consumers; " REMOVE_ADVICE,
			key->name, usage.count);
	}
	if (claims_fill_share(&usage)) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"cannot add \"%s\": the token %s has registered %llu consumers, which is "
			"its share of the registry; " REMOVE_ADVICE,
			key->name, key->by, (unsigned long long)usage.own_count);
	}
	return true;
}

/* Returns true if a token with the permissions `runner` (consumer_table.h) may run the projection.
 * `claim` is the release that the token's worker declares, or NULL if the token is already
 * admitted. The permission `work` must cover the types that the projection follows now, or a token
 * could take over any projection's name by declaring a higher version. */
static bool claims_let_run(const Troupe__Consumer__Registration *entry, uint32_t runner,
	const Troupe__Consumer__Release *claim)
{
	const Troupe__Consumer__Release *held = ac_newest_release(entry);
	if (runner == 0 || entry->runner == 0 || (runner & AC_RUNNER_IS_NAMED) != 0 ||
		(runner | AC_RUNNER_FLAGS) == (entry->runner | AC_RUNNER_FLAGS)) {
		return true;
	}
	return (runner & AC_RUNNER_WORKS) != 0 &&
	       (claim == NULL || held == NULL || claim->n_types == 0 ||
		       (held->n_types > 0 && claims_common_types(held, claim) == held->n_types));
}

/* Returns true if a worker with this token may join the projection. The permission `feed` is
 * enough, until a token with a permission that names this projection has joined. That is safe
 * because the position is in the projection's database, so a worker that shares the database takes
 * no events away from other workers. */
static bool claims_let_join(const Troupe__Consumer__Registration *entry, uint32_t runner,
	const Troupe__Consumer__Release *claim)
{
	return (strcmp(entry->database, AC_SUBSCRIPTION_DATABASE) != 0 &&
		       (entry->runner & AC_RUNNER_FLAGS) == 0) ||
	       claims_let_run(entry, runner, claim);
}

/* Records the joining token's permissions in the entries of the projection that `key` names. Then
 * ends the sessions whose tokens may no longer join it: they were admitted only because they came
 * first. */
static void claims_note_runner(struct ac_consumers *host, const Troupe__Consumer__Registration *key)
{
	struct ac_consumer *consumer;
	struct ac_consumer_session *session, *next;
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (!ac_claims_is_of(consumer, key) || consumer->entry->runner == key->runner) {
			continue;
		}
		consumer->entry->runner = key->runner;
		consumer->dirty = true;
		ac_consumers_wake(host);
		TAILQ_FOREACH_SAFE (session, &consumer->sessions, in_consumer, next) {
			if (!claims_let_join(consumer->entry, session->runner, NULL)) {
				ac_consumer_session_end(session, "has no permission for this name");
			}
		}
	}
}

/* Returns another release that holds the name against `claim`, or NULL. A worker that could not
 * reach its database gets no events, like an outdated one, so it can do no harm. */
static const Troupe__Consumer__Release *claims_rival(const Troupe__Consumer__Registration *entry,
	const Troupe__Consumer__Registration *key, const Troupe__Consumer__Release *claim)
{
	const Troupe__Consumer__Release *holder =
		key->projection && key->database[0] == '\0' ? NULL : claims_holder(entry, claim);
	/* An entry from ac_claims_note_unfinished has only inherited releases. */
	const bool is_inherited = entry->rebuilding && entry->created_ms == 1;
	const bool is_own = entry->generation == key->generation && !is_inherited;
	return holder != NULL && (is_own || holder->version == claim->version) ? holder : NULL;
}

struct ac_consumer *ac_claims_admit(struct ac_consumers *host, const char *name,
	const Troupe__Consumers__Join *join, struct ac_call *call, bool is_first_try)
{
	const Troupe__Consumer__Release claim = claims_release_of(join);
	Troupe__Consumer__Registration key = TROUPE__CONSUMER__REGISTRATION__INIT;
	char by[PR_NAME_MAX + 1];
	(void)snprintf(by, sizeof(by), "%.*s", RT_BYTES_ARG(call->in.by));
	key.by = by;
	key.created_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	key.name = (char *)(uintptr_t)name;
	key.projection = join->kind != TROUPE__CONSUMERS__KIND__KIND_PROCESS;
	if (key.projection) {
		key.database = join->database;
		key.generation = join->generation;
		key.rebuilding = join->rebuilding;
		key.runner = call->in.permissions;
	} else if (ac_consumers_in_node(host, name) != NULL) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the name \"%s\" belongs to a process manager that the nodes run "
			"themselves. Give this one another name, or start the nodes without its "
			"module (trouped --examples no leaves out the examples)",
			name);
		return NULL;
	}
	struct ac_consumer *consumer, *found = NULL;
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (!ac_claims_is_of(consumer, &key)) {
			continue;
		}
		if (!claims_let_join(consumer->entry, key.runner, &claim)) {
			(void)ac_consumers_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
				"the token %s lacks the permission \"projection %s\", which it "
				"needs "
				"because a token with other permissions runs that name. Add the "
				"permission, or choose another name",
				by, name);
			return NULL;
		}
		const Troupe__Consumer__Release *holder =
			join->outdated ? NULL : claims_rival(consumer->entry, &key, &claim);
		const bool same = consumer->entry->generation == key.generation;
		if (holder != NULL) {
			claims_reject(consumer, holder, &claim, call);
			return NULL;
		}
		if (same && key.runner != 0 && (key.runner & AC_RUNNER_FLAGS) == 0 &&
			ac_scope_is_narrowed(consumer, join, call->in.position)) {
			(void)ac_consumers_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
				"the token %s may not read all entities that %s has followed so "
				"far, so their events and erasures would be lost. Give it the "
				"earlier feed permissions or \"projection %s\", or raise the "
				"version",
				by, name, name);
			return NULL;
		}
		found = same ? consumer : found;
	}
	if (found == NULL && claims_admit_new(host, &key, call)) {
		found = ac_consumer_new(host, pr_copy(&key.base, NULL));
		found->created = host->calls;
	}
	/* Record the token's permissions only on the Join's first attempt. Otherwise two Joins that
	 * are retried until the registry is saved would keep overwriting each other's. */
	if (found != NULL && key.runner != 0 && is_first_try) {
		claims_note_runner(host, &key);
	}
	return found;
}

void ac_claims_note_unfinished(const struct ac_consumer *live, uint32_t generation)
{
	const struct ac_consumer *other;
	if (generation == 0 || live->entry->subscription != NULL) {
		return;
	}
	TAILQ_FOREACH (other, &live->host->consumers, in_host) {
		if (ac_claims_is_of(other, live->entry) && other->entry->generation >= generation) {
			return;
		}
	}
	const struct usage usage = claims_usage(live->host, live->entry->by, NULL);
	if (claims_are_full(&usage) || claims_fill_share(&usage)) {
		return;
	}
	Troupe__Consumer__Registration key = TROUPE__CONSUMER__REGISTRATION__INIT;
	key.name = live->entry->name;
	key.by = live->entry->by;
	key.runner = live->entry->runner;
	key.database = live->entry->database;
	key.projection = key.rebuilding = true;
	key.generation = generation;
	key.created_ms = key.since_ms = 1; /* Its tables may have rows of any age. */
	struct ac_consumer *rebuild = ac_consumer_new(live->host, pr_copy(&key.base, NULL));
	claims_inherit(rebuild);
	rebuild->dirty = true;
	ac_consumers_wake(live->host);
}

/* ---- removing projections whose tables were replaced ---- */

/* Returns true if a worker uses the projection's tables. A worker whose session is `outdated`
 * counts too: it gets no events, but has seen these tables in its database. */
static bool claims_is_in_use(const struct ac_consumer *consumer)
{
	const struct ac_consumer_session *session = TAILQ_FIRST(&consumer->sessions);
	while (session != NULL && !session->join->outdated) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return consumer->owner_count > 0 || session != NULL;
}

static bool claims_has_live_tables(const struct ac_consumer *consumer)
{
	const struct ac_consumer *other = TAILQ_FIRST(&consumer->host->consumers);
	while (other != NULL && (other == consumer || other->entry->rebuilding ||
					!ac_claims_is_of(other, consumer->entry))) {
		other = TAILQ_NEXT(other, in_host);
	}
	return other != NULL;
}

/* Returns true if the projection `idle`, which has no workers, is superseded by `other`. Within one
 * database, the live tables supersede earlier live tables. Only a later generation supersedes a
 * rebuild: until then its tables exist, or are just being swapped in, and the entry tells which
 * erasures they may have missed. Tables in another database supersede `idle` only if they were
 * registered after its workers had gone, because a projection may serve several databases at once
 * on purpose. A rebuild then stays as long as the live tables beside it do. */
static bool claims_replaces(const struct ac_consumer *other, const struct ac_consumer *idle)
{
	if (!other->entry->projection || !claims_is_in_use(other) || ac_consumer_is_outlet(other) ||
		ac_consumer_is_outlet(idle) || strcmp(other->entry->name, idle->entry->name) != 0 ||
		!claims_let_run(idle->entry, other->entry->runner, NULL)) {
		return false;
	}
	/* Removing a subscription loses its position, so only a higher version of the same
	 * subscription may replace it. */
	if (idle->entry->subscription != NULL) {
		return other->entry->subscription != NULL &&
		       other->entry->generation > idle->entry->generation;
	}
	if (strcmp(other->entry->database, idle->entry->database) == 0) {
		return idle->entry->rebuilding ? other->entry->generation > idle->entry->generation
					       : !other->entry->rebuilding;
	}
	return other->created > idle->heard &&
	       !(idle->entry->rebuilding && claims_has_live_tables(idle));
}

void ac_claims_forget_replaced(struct ac_consumer *consumer)
{
	const struct ac_consumer *other;
	if (!consumer->entry->projection || consumer->session_count > 0 || consumer->joining ||
		!ac_consumer_is_listed(consumer)) {
		consumer->joining = false;
		return;
	}
	TAILQ_FOREACH (other, &consumer->host->consumers, in_host) {
		/* An entry without a database was only a placeholder for workers that could not
		 * reach their database. */
		if (consumer->entry->database[0] == '\0' || consumer->projection.is_aborted ||
			claims_replaces(other, consumer)) {
			ac_claims_remove(consumer);
			return;
		}
	}
}
