/*
 * manager.c - one process manager on one thread: reads its registration and its progress, and
 * chooses the workers that get its runs.
 *
 * The progress is the entity process/NAME, which has the start position and the events to skip.
 * Both are stored in the meta group. While that group has no leader, runs use the last values read.
 */
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "proto/validate.h"

#define MANAGERS_MAX 512u
#define RUNS_MAX     65536u /* most runs that a process manager keeps in memory */
#define BYTES_MAX    (128u << 20)
#define REGISTRY_MS  5000u
#define PROGRESS_MS  1000u
#define RETRY_MS     100u
#define REJOIN_MS    2000u
#define UNUSED_MS    60000u

/* ---- the selection of events ---- */

static void selection_done(struct ac_run_selection *selection)
{
	troupe__consumers__join__free_unpacked(selection->join, NULL);
	rt_bytes_free(selection->permissions);
	*selection = (struct ac_run_selection){0};
}

static bool selection_is(const struct ac_run_selection *selection,
	const Troupe__Consumers__Join *join, struct rt_bytes permissions)
{
	const Troupe__Consumers__Join *own = selection->join;
	bool same = own != NULL && own->n_types == join->n_types && !own->json == !join->json &&
		    strcmp(own->tag, join->tag) == 0 &&
		    rt_bytes_equal(selection->permissions, permissions);
	for (size_t i = 0; same && i < join->n_types; i++) {
		same = strcmp(own->types[i], join->types[i]) == 0;
	}
	return same;
}

bool ac_run_selection_has(const struct ac_run_selection *selection, const struct ps_record *record)
{
	const Troupe__Consumers__Join *join = selection->join;
	struct rt_bytes type, id;
	if (record->kind != PS_KIND_COMMAND || record->pid.size == 0 ||
		record->pid.data[0] == '$') {
		return false;
	}
	bool has = join->n_types == 0;
	ac_pid_split(record->pid, &type, &id);
	for (size_t i = 0; !has && i < join->n_types; i++) {
		has = rt_bytes_is(type, join->types[i]);
	}
	return has && ac_runs_may(selection->permissions, AC_MAY_FEED, record->pid);
}

/* Sets which events start runs, and their encoding. If that changes, the events in memory are
 * outdated, so each shard's state is dropped and reloaded from its rows, as under a new leader. */
static void manager_select(struct ac_manager *manager, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions)
{
	Troupe__Consumers__Join kept = TROUPE__CONSUMERS__JOIN__INIT;
	struct ac_run_shard *shard;
	if (selection_is(&manager->selection, join, permissions)) {
		return;
	}
	TAILQ_FOREACH (shard, &manager->runs->led, in_led) {
		(void)ac_partition_flush(manager->partitions[shard->index]);
		ac_partition_free(manager->partitions[shard->index]);
		ac_partition_new(manager, shard);
	}
	kept.n_types = join->n_types;
	kept.types = join->types;
	kept.tag = join->tag;
	kept.json = join->json;
	selection_done(&manager->selection);
	manager->selection =
		(struct ac_run_selection){pr_copy(&kept.base, NULL), rt_bytes_dup(permissions)};
}

/* ---- workers ---- */

bool ac_run_session_is_newer(const struct ac_run_session *a, const struct ac_run_session *b)
{
	return a->join->version != b->join->version ? a->join->version > b->join->version
						    : a->release > b->release;
}

static bool manager_may_use(const struct ac_manager *manager, const struct ac_run_session *session)
{
	return !session->is_leaving &&
	       selection_is(&manager->selection, session->join, session->permissions);
}

/* Returns the longest-connected worker among those with the newest code, or NULL. Workers reconnect
 * to a new leader in any order. So during the first REJOIN_MS this returns NULL instead of a worker
 * with an outdated release, which may have no handlers for newer events. */
static const struct ac_run_session *manager_preferred(struct ac_manager *manager)
{
	const struct ac_run_session *session, *best = NULL;
	TAILQ_FOREACH (session, &manager->sessions, in_manager) {
		if (!session->is_leaving &&
			(best == NULL || ac_run_session_is_newer(session, best))) {
			best = session;
		}
	}
	if (best != NULL && ac_runs_now_ms(manager->runs) < manager->created_ms + REJOIN_MS &&
		ac_newest_release(manager->registration)->number != best->release) {
		manager->is_stale = true;
		return NULL;
	}
	return best;
}

static void manager_choose_owners(struct ac_manager *manager)
{
	const uint32_t before = manager->owner_count;
	manager->is_stale = false;
	manager->owner_count = 0;
	if (manager->registration == NULL) {
		return;
	}
	const struct ac_run_session *best = manager_preferred(manager);
	if (best != NULL) {
		manager_select(manager, best->join, best->permissions);
	} else if (manager->selection.join == NULL) {
		/* Without a worker, still read the events, to report the lag. */
		const Troupe__Consumer__Release *release = ac_newest_release(manager->registration);
		Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
		join.n_types = release->n_types;
		join.types = release->types;
		join.tag = release->tag;
		join.json = true;
		manager_select(manager, &join, (struct rt_bytes){0});
	}
	struct ac_run_session *session;
	TAILQ_FOREACH (session, &manager->sessions, in_manager) {
		if (best != NULL && session->release == best->release &&
			manager_may_use(manager, session)) {
			manager->owners[manager->owner_count++] = session;
		}
	}
	if (manager->owner_count != before) {
		ac_manager_wake_runs(manager, false);
	}
}

struct ac_run_session *ac_manager_owner(
	const struct ac_manager *manager, const struct ac_run_shard *shard)
{
	/* Start at a different worker on each thread. Otherwise the same workers would always get
	 * the extra shards when the shards do not divide evenly. */
	const uint32_t turn = shard->rank + TAILQ_FIRST(&manager->runs->led)->index;
	return manager->owner_count > 0 ? manager->owners[turn % manager->owner_count] : NULL;
}

struct ac_run_session *ac_manager_older(const struct ac_manager *manager, uint32_t failures)
{
	struct ac_run_session *older[AC_SESSIONS_MAX] = {0}, *session;
	uint32_t count = 0;
	TAILQ_FOREACH (session, &manager->sessions, in_manager) {
		bool is_known = manager->owner_count == 0 ||
				session->release == manager->owners[0]->release;
		for (uint32_t i = 0; i < count; i++) {
			is_known = is_known || older[i]->release == session->release;
		}
		if (!is_known && manager_may_use(manager, session)) {
			older[count++] = session;
		}
	}
	const uint32_t turn = failures % (count + 1);
	return turn > 0 ? older[turn - 1] : NULL;
}

struct ac_run_session *ac_manager_session(const struct ac_manager *manager, uint64_t worker)
{
	struct ac_run_session *session = TAILQ_FIRST(&manager->sessions);
	while (session != NULL && session->worker != worker) {
		session = TAILQ_NEXT(session, in_manager);
	}
	return session;
}

bool ac_manager_is_active(const struct ac_manager *manager)
{
	const Troupe__Consumer__Registration *registration = manager->registration;
	return manager->owner_count > 0 && registration != NULL && !registration->paused &&
	       manager->progress != NULL && registration->copy_of[0] == '\0' &&
	       !manager->runs->host->read_only;
}

bool ac_manager_is_json(const struct ac_manager *manager)
{
	return manager->selection.join == NULL || manager->selection.join->json;
}

bool ac_manager_is_full(const struct ac_manager *manager)
{
	return manager->run_count >= RUNS_MAX || manager->bytes >= BYTES_MAX;
}

/* Wakes all runs of the process manager. With `retries`, failed runs are retried at once, except
 * for a run during which AC_RUN_LOSSES_MAX workers in a row have died. That run may be what kills
 * them, and would kill each new worker at once. */
void ac_manager_wake_runs(struct ac_manager *manager, bool retries)
{
	struct ac_run_shard *shard;
	struct ac_run *run;
	TAILQ_FOREACH (shard, &manager->runs->led, in_led) {
		TAILQ_FOREACH (run, &manager->partitions[shard->index]->runs, in_partition) {
			if (retries && run->head.failures > 0 &&
				run->head.losses < AC_RUN_LOSSES_MAX) {
				run->halts = 1;
				run->goes_to_owner = true;
				run->retry_ms = 0;
			}
			ac_run_wake(run);
		}
		ac_run_shard_wake(shard);
	}
}

/* ---- the registration and process/NAME ---- */

static void manager_read_failed(struct ac_manager *manager, const struct ac_call *call)
{
	manager->registry_ms = manager->progress_ms = ac_runs_now_ms(manager->runs) + RETRY_MS;
	manager->wanted = manager->refreshed;
	ac_runs_keep_text(&manager->problem, call->out.error);
}

static void manager_skips_forgotten(void *owner, const struct ac_call *call)
{
	/* Ignore the response: the next read of process/NAME shows whether the skip was removed. */
	(void)call;
	ac_runs_wake(((struct ac_manager *)owner)->runs);
}

/* The entity process/NAME lists the events that operators have told a module's process manager to
 * skip. This removes one event that has been skipped from that list. The entity drops an event once
 * its stored offset for the shard reaches the event, so this function advances that offset. */
static void manager_forget_skips(struct ac_manager *manager)
{
	const Troupe__Process__Progress *progress = manager->progress;
	for (size_t i = 0; manager->module != NULL && i < progress->n_skipped; i++) {
		Troupe__Process__Skipped *skip = progress->skipped[i];
		const struct ac_partition *partition =
			skip->shard < manager->runs->options.shard_count
				? manager->partitions[skip->shard]
				: NULL;
		if (partition != NULL && partition->state == AC_PARTITION_RUNNING &&
			partition->written <= partition->shard->shard->committed &&
			TAILQ_EMPTY(&partition->dirty) && skip->offset <= partition->durable &&
			skip->offset <= ac_partition_reached(partition)) {
			Troupe__Process__Reach reach = TROUPE__PROCESS__REACH__INIT;
			reach.n_shards = reach.n_offsets = 1;
			reach.shards = &skip->shard;
			reach.offsets = &skip->offset;
			ac_request_progress(&manager->runs->requests, &manager->request,
				manager->name, &reach.base, manager_skips_forgotten, manager);
			return;
		}
	}
}

static void manager_progress_read(void *owner, const struct ac_call *call)
{
	struct ac_manager *manager = owner;
	struct ac_run_shard *shard;
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	if (progress == NULL) {
		manager_read_failed(manager, call);
		return;
	}
	const bool changes = manager->progress == NULL || progress->n_skipped > 0;
	troupe__process__progress__free_unpacked(manager->progress, NULL);
	manager->progress = progress;
	manager->progress_ms = ac_runs_now_ms(manager->runs) + PROGRESS_MS;
	ac_runs_keep_text(&manager->problem, (struct rt_bytes){0});
	TAILQ_FOREACH (shard, &manager->runs->led, in_led) {
		ac_partition_follow_progress(manager->partitions[shard->index]);
		if (manager->refreshed != manager->begun) {
			ac_asks_wake(shard);
			ac_run_shard_wake(shard);
		}
	}
	manager->refreshed = manager->begun;
	manager_forget_skips(manager);
	if (changes) {
		ac_manager_wake_runs(manager, false);
	}
	ac_runs_wake(manager->runs);
}

static void manager_read_progress(struct ac_manager *manager)
{
	ac_request_stored_progress(&manager->runs->requests, &manager->request, manager->name,
		manager_progress_read, manager);
}

static void manager_finished_read(void *owner, const struct ac_call *call)
{
	struct ac_manager *manager = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		manager_read_failed(manager, call);
		return;
	}
	ac_adoption_take_finished(manager, table);
	troupe__consumer__table__free_unpacked(table, NULL);
	manager_read_progress(manager);
}

static Troupe__Consumer__Registration *manager_find_registration(
	const struct ac_manager *manager, const Troupe__Consumer__Table *table)
{
	char key[PR_ID_MAX + 16];
	if (manager->module != NULL) {
		return ac_module_registration(manager->module, table);
	}
	snprintf(key, sizeof(key), "process %s ", manager->name);
	for (size_t i = 0; i < table->n_rows; i++) {
		if (!rt_bytes_has_prefix(rt_bytes_str(table->rows[i]->key), key)) {
			continue;
		}
		Troupe__Consumer__Registration *registration =
			pr_validate_unpack_large(&troupe__consumer__registration__descriptor, NULL,
				ac_bytes(table->rows[i]->value));
		if (registration != NULL && registration->n_releases > 0) {
			return registration;
		}
		troupe__consumer__registration__free_unpacked(registration, NULL);
	}
	return NULL;
}

static void manager_registry_read(void *owner, const struct ac_call *call)
{
	struct ac_manager *manager = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		manager_read_failed(manager, call);
		return;
	}
	Troupe__Consumer__Registration *old = manager->registration;
	Troupe__Consumer__Registration *now = manager_find_registration(manager, table);
	const bool changes = old == NULL ? now != NULL
					 : now == NULL || !old->paused != !now->paused ||
						   strcmp(old->copy_of, now->copy_of) != 0;
	troupe__consumer__table__free_unpacked(table, NULL);
	/* The registration is new, or has been given a start position. That position was first
	 * written to the entity process/NAME, so manager->progress, the cached state of that
	 * entity, is outdated. Drop it, so that no run starts until it has been read again. */
	if (now != NULL && (old == NULL || old->created_ms != now->created_ms ||
				   strcmp(old->copy_of, now->copy_of) != 0)) {
		troupe__process__progress__free_unpacked(manager->progress, NULL);
		manager->progress = NULL;
	}
	while (now == NULL && !TAILQ_EMPTY(&manager->sessions)) {
		ac_run_session_end(TAILQ_FIRST(&manager->sessions), AC_SESSION_DROPPED);
	}
	troupe__consumer__registration__free_unpacked(old, NULL);
	manager->registration = now;
	manager->registry_ms = ac_runs_now_ms(manager->runs) + REGISTRY_MS;
	manager->is_stale = true;
	if (changes) {
		ac_manager_wake_runs(manager, true);
	}
	if (manager->finished == NULL) {
		char id[24];
		snprintf(id, sizeof(id), "finished-%08x", manager->key);
		ac_request_table(&manager->runs->requests, &manager->request, id, NULL,
			manager_finished_read, manager);
	} else {
		manager_read_progress(manager);
	}
}

uint64_t ac_manager_refresh(struct ac_manager *manager)
{
	ac_runs_wake(manager->runs);
	return manager->wanted = manager->begun + 1;
}

void ac_manager_run(struct ac_manager *manager)
{
	const uint64_t now_ms = ac_runs_now_ms(manager->runs);
	if (manager->is_stale) {
		manager_choose_owners(manager);
	}
	/* Wake the runs once the disk has space again, or steps without a worker would stall. */
	if (manager->was_read_only && !manager->runs->host->read_only) {
		ac_manager_wake_runs(manager, false);
	}
	manager->was_read_only = manager->runs->host->read_only;
	if (manager->request != NULL || TAILQ_EMPTY(&manager->runs->led)) {
		return;
	}
	if (manager->wanted > manager->begun || now_ms >= manager->registry_ms) {
		manager->begun++;
		ac_request_table(&manager->runs->requests, &manager->request,
			AC_CONSUMER_REGISTRY_ID, NULL, manager_registry_read, manager);
	} else if (now_ms >= manager->progress_ms &&
		   (manager->run_count > 0 ||
			   (manager->session_count > 0 && manager->module == NULL))) {
		manager_read_progress(manager);
	}
}

/* ---- life cycle ---- */

struct ac_manager *ac_manager_find(const struct ac_runs *runs, struct rt_bytes name)
{
	struct ac_manager *manager = TAILQ_FIRST(&runs->managers);
	while (manager != NULL && !rt_bytes_is(name, manager->name) &&
		!rt_bytes_equal(name, manager->in_rows)) {
		manager = TAILQ_NEXT(manager, in_runs);
	}
	return manager;
}

struct ac_manager *ac_manager_get(struct ac_runs *runs, const char *name, struct ac_call *call)
{
	if (!ac_id_is_good(rt_bytes_str(name))) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field process: needs 1 to %u bytes without whitespace or '|'", PR_ID_MAX);
		return NULL;
	}
	struct ac_manager *manager = ac_manager_find(runs, rt_bytes_str(name));
	if (manager != NULL) {
		manager->used_ms = ac_runs_now_ms(runs);
		return manager;
	}
	if (runs->manager_count >= MANAGERS_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, REGISTRY_MS,
			"the node is at its limit of %u process managers", MANAGERS_MAX);
		return NULL;
	}
	return ac_manager_new(runs, name);
}

struct ac_manager *ac_manager_new(struct ac_runs *runs, const char *name)
{
	struct ac_manager *manager = RT_MUST(calloc(1, sizeof(*manager)));
	struct ac_run_shard *shard;
	manager->runs = runs;
	manager->module = ac_modules_find(runs, name);
	if (manager->module != NULL) {
		manager->module->manager = manager;
	}
	snprintf(manager->name, sizeof(manager->name), "%s", name);
	manager->in_rows = ac_run_process_in_rows(rt_bytes_str(manager->name), manager->alias);
	manager->key = ac_process_key(name);
	manager->partitions =
		RT_MUST(calloc(runs->options.shard_count, sizeof(*manager->partitions)));
	manager->created_ms = manager->used_ms = ac_runs_now_ms(runs);
	ac_runs_keep_text(&manager->error, (struct rt_bytes){0});
	ac_runs_keep_text(&manager->problem, (struct rt_bytes){0});
	TAILQ_INIT(&manager->sessions);
	TAILQ_INSERT_TAIL(&runs->managers, manager, in_runs);
	runs->manager_count++;
	TAILQ_FOREACH (shard, &runs->led, in_led) {
		ac_partition_new(manager, shard);
	}
	ac_manager_refresh(manager);
	return manager;
}

void ac_manager_free(struct ac_manager *manager)
{
	struct ac_runs *runs = manager->runs;
	while (!TAILQ_EMPTY(&manager->sessions)) {
		ac_run_session_end(TAILQ_FIRST(&manager->sessions), AC_SESSION_DROPPED);
	}
	for (uint32_t i = 0; i < runs->options.shard_count; i++) {
		if (manager->partitions[i] != NULL) {
			ac_partition_free(manager->partitions[i]);
		}
		if (manager->finished != NULL) {
			troupe__consumer__finished__free_unpacked(manager->finished[i], NULL);
		}
	}
	if (manager->module != NULL) {
		manager->module->manager = NULL;
	}
	ac_request_cancel(&manager->request);
	troupe__consumer__registration__free_unpacked(manager->registration, NULL);
	troupe__process__progress__free_unpacked(manager->progress, NULL);
	selection_done(&manager->selection);
	ac_runs_keep_text(&manager->error, (struct rt_bytes){0});
	ac_runs_keep_text(&manager->problem, (struct rt_bytes){0});
	TAILQ_REMOVE(&runs->managers, manager, in_runs);
	runs->manager_count--;
	free(manager->finished);
	free(manager->partitions);
	free(manager);
}

/* Waiting calls point to their process manager. None waits for as long as 2 * UNUSED_MS, so no such
 * pointer is left when the process manager is freed. */
void ac_manager_tick(struct ac_manager *manager)
{
	if ((manager->registration == NULL || TAILQ_EMPTY(&manager->runs->led)) &&
		manager->session_count == 0 && manager->module == NULL &&
		ac_runs_now_ms(manager->runs) > manager->used_ms + 2 * UNUSED_MS) {
		ac_manager_free(manager);
	}
}
