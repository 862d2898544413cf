/*
 * partition.c - a partition is the state of one process manager in one shard. This file keeps its
 * runs in memory, and starts the runs of each entity in log order.
 *
 * The "window" is the runs whose events lie after the checkpoint. triggers.c adds runs to it, and
 * rows.c removes them as it advances the checkpoint.
 *
 * An entity's "holders" are its runs that block later runs: they have neither ended nor begun to
 * sleep or wait. Only the first holder may start. Runs that are queued behind a slow run are
 * written to rows and evicted from memory (the entity's "backlog"), and are reloaded in batches.
 */
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/catalog_mark.h"

#define SLOW_MS 1000u

/* ---- entities ---- */

struct ac_run_entity *ac_run_entity_get(struct ac_partition *partition, struct rt_bytes pid)
{
	struct ac_table *table = &partition->manager->runs->entities;
	const uint64_t hash = rt_hash_mix(rt_hash(pid.data, pid.size) + partition->manager->key);
	struct ac_run_entity *entity;
	for (struct ac_link *link = NULL; (link = ac_table_find(table, hash, link)) != NULL;) {
		entity = RT_CONTAINER(link, struct ac_run_entity, link);
		if (entity->partition == partition && rt_bytes_equal(entity->pid, pid)) {
			return entity;
		}
	}
	entity = RT_MUST(malloc(sizeof(*entity) + pid.size));
	*entity = (struct ac_run_entity){
		.partition = partition, .pid = rt_bytes_of(entity->bytes, pid.size)};
	rt_bytes_put(entity->bytes, pid);
	TAILQ_INIT(&entity->holders);
	TAILQ_INSERT_TAIL(&partition->entities, entity, in_partition);
	ac_table_add(table, &entity->link, hash);
	return entity;
}

static void entity_free(struct ac_run_entity *entity)
{
	struct ac_partition *partition = entity->partition;
	if (entity->is_changed) {
		TAILQ_REMOVE(&partition->changed, entity, in_changed);
	}
	if (entity->is_hungry) {
		TAILQ_REMOVE(&partition->hungry, entity, in_hungry);
	}
	TAILQ_REMOVE(&partition->entities, entity, in_partition);
	ac_table_remove(&partition->manager->runs->entities, &entity->link);
	free(entity);
}

void ac_run_entity_tidy(struct ac_run_entity *entity)
{
	if (entity->runs == 0 && !entity->has_row) {
		entity_free(entity);
	}
}

void ac_run_entity_changed(struct ac_run_entity *entity)
{
	if (entity->has_row && !entity->backlog && entity->queued_rows == 0 &&
		!entity->is_changed) {
		entity->is_changed = true;
		TAILQ_INSERT_TAIL(&entity->partition->changed, entity, in_changed);
		ac_partition_flush_in(entity->partition, SLOW_MS);
	}
}

void ac_run_entity_set_backlog(struct ac_run_entity *entity, bool backlog, uint64_t loaded)
{
	entity->partition->backlogs += (uint32_t)backlog - (uint32_t)entity->backlog;
	entity->backlog = backlog;
	entity->loaded = loaded;
}

/* Starts the entity's next run or, if that run is only on disk, requests a load of it. */
void ac_run_entity_go_on(struct ac_run_entity *entity)
{
	struct ac_partition *partition = entity->partition;
	struct ac_run *first = TAILQ_FIRST(&entity->holders);
	if (partition->state != AC_PARTITION_RUNNING ||
		(first != NULL && first->head.state != AC_STATE(QUEUED))) {
		return;
	}
	if (first != NULL && (!entity->backlog || ac_run_place(first) <= entity->loaded)) {
		first->head.state = AC_STATE(RUNNING);
		first->needs_function = true;
		ac_run_wake(first);
	} else if (entity->backlog && !entity->is_hungry) {
		entity->is_hungry = true;
		TAILQ_INSERT_TAIL(&partition->hungry, entity, in_hungry);
		ac_run_shard_wake(partition->shard);
	}
}

static void entity_remove_holder(struct ac_run *run)
{
	if (run->is_holder) {
		run->is_holder = false;
		TAILQ_REMOVE(&run->entity->holders, run, in_entity);
	}
}

void ac_partition_release(struct ac_run *run)
{
	entity_remove_holder(run);
	ac_run_entity_go_on(run->entity);
	(void)ac_asks_notify(run);
}

/* ---- runs in memory ---- */

/* Inserts a run into a list sorted by ac_run_place. New runs nearly always belong at the end. */
#define INSERT_SORTED(list, run, field)                                              \
	do {                                                                         \
		struct ac_run *before = TAILQ_LAST(list, ac_run_list);               \
		while (before != NULL && ac_run_place(before) > ac_run_place(run)) { \
			before = TAILQ_PREV(before, ac_run_list, field);             \
		}                                                                    \
		if (before != NULL) {                                                \
			TAILQ_INSERT_AFTER(list, before, run, field);                \
		} else {                                                             \
			TAILQ_INSERT_HEAD(list, run, field);                         \
		}                                                                    \
	} while (0)

static void partition_add_to_window(struct ac_partition *partition, struct ac_run *run)
{
	INSERT_SORTED(&partition->window, run, in_window);
}

static void entity_add_holder(struct ac_run *run)
{
	INSERT_SORTED(&run->entity->holders, run, in_entity);
}

void ac_partition_insert(struct ac_partition *partition, struct ac_run *run, struct rt_bytes pid)
{
	struct ac_manager *manager = partition->manager;
	run->partition = partition;
	run->entity = ac_run_entity_get(partition, pid);
	run->entity->runs++;
	run->entity->queued_rows += run->stored == AC_RUN_QUEUE_QUEUED;
	run->read_ms = ac_runs_now_ms(manager->runs);
	manager->run_count++;
	manager->bytes += run->bytes;
	TAILQ_INSERT_TAIL(&partition->runs, run, in_partition);
	ac_table_add(&manager->runs->by_offset, &run->link,
		ac_offset_hash(manager, partition->shard->index, run->offset));
	if (run->offset > partition->checkpoint.offset) {
		run->is_in_window = true;
		partition->window_count++;
		manager->window_count++;
		partition_add_to_window(partition, run);
	}
	run->entity->has_redo = run->entity->has_redo || run->head.redo;
	if ((!run->head.released || run->head.redo) && !ac_run_has_ended(run)) {
		if (run->head.state != AC_STATE(QUEUED) && ac_run_place(run) > run->entity->begun) {
			run->entity->begun = ac_run_place(run);
		}
		run->is_holder = true;
		entity_add_holder(run);
		ac_run_entity_go_on(run->entity);
	}
}

#define REMOVE_IF(flag, list, run, field)               \
	do {                                            \
		if ((run)->flag) {                      \
			TAILQ_REMOVE(list, run, field); \
		}                                       \
	} while (0)

static void partition_remove(struct ac_run *run)
{
	struct ac_partition *partition = run->partition;
	struct ac_manager *manager = partition->manager;
	struct ac_run_entity *entity = run->entity;
	ac_run_evict(run, "");
	rt_timer_stop(manager->runs->options.thread, &run->timer);
	REMOVE_IF(is_in_window, &partition->window, run, in_window);
	REMOVE_IF(is_dirty, &partition->dirty, run, in_dirty);
	REMOVE_IF(is_ready, &partition->ready, run, in_ready);
	REMOVE_IF(is_committing, &partition->committing, run, in_committing);
	REMOVE_IF(is_retiring, &partition->retiring, run, in_retiring);
	REMOVE_IF(is_due, &manager->runs->due, run, in_due);
	TAILQ_REMOVE(&partition->runs, run, in_partition);
	ac_table_remove(&manager->runs->by_offset, &run->link);
	entity_remove_holder(run);
	partition->ready_count -= run->is_ready;
	partition->window_count -= run->is_in_window;
	manager->window_count -= run->is_in_window;
	manager->run_count--;
	manager->bytes -= run->bytes;
	entity->runs--;
	entity->queued_rows -= run->stored == AC_RUN_QUEUE_QUEUED;
	if (run->written > partition->shard->freed) {
		partition->shard->freed = run->written;
	}
	ac_run_free(run);
	ac_run_entity_tidy(entity);
}

struct ac_run *ac_partition_find(
	const struct ac_partition *partition, uint64_t offset, const struct ac_run *after)
{
	const struct ac_table *table = &partition->manager->runs->by_offset;
	const uint64_t hash = ac_offset_hash(partition->manager, partition->shard->index, offset);
	for (struct ac_link *link = ac_table_find(table, hash, after != NULL ? &after->link : NULL);
		link != NULL; link = ac_table_find(table, hash, link)) {
		struct ac_run *run = RT_CONTAINER(link, struct ac_run, link);
		if (run->partition == partition && run->offset == offset) {
			return run;
		}
	}
	return NULL;
}

struct ac_run *ac_partition_find_at(
	const struct ac_partition *partition, uint64_t offset, uint32_t index)
{
	struct ac_run *run = ac_partition_find(partition, offset, NULL);
	while (run != NULL && run->index != index) {
		run = ac_partition_find(partition, offset, run);
	}
	return run;
}

struct ac_run *ac_partition_take(struct ac_partition *partition, const struct ac_found *found)
{
	struct ac_run *run = ac_partition_find_at(partition, found->name.offset, found->name.index);
	if (run == NULL) {
		run = ac_run_restore(found);
		ac_partition_insert(partition, run, found->entity);
		for (uint32_t i = 0; i < run->op_count; i++) {
			if (run->ops[i]->row.holder != 0) {
				ac_permit_assume(run->ops[i]);
			}
		}
		ac_run_wake(run);
	}
	return run;
}

static bool partition_may_retire(const struct ac_run *run)
{
	uint64_t due_ms;
	if (run->is_due || run->is_dirty || run->is_committing || run->is_in_window ||
		run->session != NULL || ac_run_queue_of(run, &due_ms) != run->stored ||
		run->stored == AC_RUN_QUEUE_OPEN) {
		return false;
	}
	const struct ac_run_entity *entity = run->entity;
	return run->stored != AC_RUN_QUEUE_QUEUED || run->is_spilled ||
	       (entity->backlog && ac_run_place(run) > entity->loaded);
}

/* A run that a client's call waits for stays in memory. When that call ends it wakes the run, which
 * may then be freed by a later pass. */
void ac_partition_retire(struct ac_partition *partition)
{
	struct ac_run *run;
	while (partition->shard->load == NULL &&
		(run = TAILQ_FIRST(&partition->retiring)) != NULL) {
		TAILQ_REMOVE(&partition->retiring, run, in_retiring);
		run->is_retiring = false;
		if (!partition_may_retire(run) || ac_asks_notify(run)) {
			continue;
		}
		struct ac_run_entity *entity = run->entity;
		const enum ac_run_queue stored = run->stored;
		const uint64_t before = ac_run_place(run) - 1;
		const struct ps_due due = {run->stored_due_ms, 0};
		if (stored == AC_RUN_QUEUE_QUEUED) {
			ac_run_entity_set_backlog(entity, true,
				entity->backlog && entity->loaded < before ? entity->loaded
									   : before);
		} else if (stored != AC_RUN_QUEUE_NONE &&
			   ps_due_before(due, partition->fronts[stored])) {
			partition->fronts[stored] = due;
		}
		const bool has_backlog = stored == AC_RUN_QUEUE_QUEUED && entity->has_row;
		partition_remove(run);
		if (has_backlog) {
			ac_run_entity_go_on(
				entity); /* NOLINT(clang-analyzer-unix.Malloc): its row keeps it */
		}
	}
}

uint64_t ac_partition_reached(const struct ac_partition *partition)
{
	const struct ac_run_entity *entity;
	uint64_t reached = partition->read;
	TAILQ_FOREACH (entity, &partition->entities, in_partition) {
		const struct ac_run *first = TAILQ_FIRST(&entity->holders);
		uint64_t offset = first != NULL ? first->offset : UINT64_MAX;
		if (entity->backlog && (first == NULL || first->head.state == AC_STATE(QUEUED))) {
			offset = ps_ticket_offset(entity->loaded + 1);
		}
		reached = offset > reached ? reached : offset - (offset > 0);
	}
	return reached;
}

/* ---- the loop ---- */

static void partition_start_ready(struct ac_partition *partition)
{
	struct ac_run_session *owner = ac_manager_owner(partition->manager, partition->shard);
	struct ac_run *run;
	if (TAILQ_EMPTY(&partition->ready) || !ac_manager_is_active(partition->manager) ||
		!ac_catalog_mark_is_reached(partition->shard->shard)) {
		return;
	}
	while (ac_run_session_has_capacity(owner) &&
		partition->manager->adoptions < AC_SESSION_RUNS / 4 &&
		(run = TAILQ_FIRST(&partition->ready)) != NULL) {
		ac_run_start(run, owner);
	}
}

static void partition_wake_committed(struct ac_partition *partition)
{
	const uint64_t committed = partition->shard->shard->committed;
	struct ac_run *run;
	while ((run = TAILQ_FIRST(&partition->committing)) != NULL && run->awaited <= committed) {
		TAILQ_REMOVE(&partition->committing, run, in_committing);
		run->is_committing = run->written > committed;
		if (run->is_committing) {
			run->awaited = run->written;
			TAILQ_INSERT_TAIL(&partition->committing, run, in_committing);
		}
		ac_run_wake(run);
	}
	if (partition->written <= committed) {
		partition->durable = partition->checkpoint.offset;
	}
}

void ac_partition_run(struct ac_partition *partition)
{
	const uint64_t now_ms = ac_runs_now_ms(partition->manager->runs);
	if (partition->state != AC_PARTITION_RUNNING) {
		return;
	}
	partition_wake_committed(partition);
	partition_start_ready(partition);
	if (now_ms >= partition->flush_ms || ac_partition_must_pass(partition) ||
		(TAILQ_EMPTY(&partition->window) && ac_manager_is_active(partition->manager) &&
			partition->read > partition->checkpoint.offset + AC_RUN_PASSED_MAX) ||
		(partition->window_count > AC_WINDOW_RUNS - AC_PAGE_RUNS &&
			partition->flush_ms != UINT64_MAX)) {
		ac_partition_flush_due(partition);
	}
	ac_partition_retire(partition);
}

void ac_partition_new(struct ac_manager *manager, struct ac_run_shard *shard)
{
	struct ac_partition *partition = RT_MUST(calloc(1, sizeof(*partition)));
	partition->manager = manager;
	partition->shard = shard;
	partition->flush_ms = UINT64_MAX;
	troupe__rows__checkpoint__init(&partition->checkpoint);
	struct ac_run_list *const lists[] = {&partition->runs, &partition->window,
		&partition->dirty, &partition->ready, &partition->committing, &partition->retiring};
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		TAILQ_INIT(lists[i]);
	}
	TAILQ_INIT(&partition->entities);
	TAILQ_INIT(&partition->changed);
	TAILQ_INIT(&partition->hungry);
	TAILQ_INSERT_TAIL(&shard->partitions, partition, in_shard);
	manager->partitions[shard->index] = partition;
	ac_run_shard_wake(shard);
}

void ac_partition_free(struct ac_partition *partition)
{
	struct ac_run_shard *shard = partition->shard;
	struct ac_run_entity *entity, *next_entity;
	struct ac_run *run, *next;
	TAILQ_FOREACH_SAFE (run, &partition->runs, in_partition, next) {
		partition_remove(run);
	}
	TAILQ_FOREACH_SAFE (entity, &partition->entities, in_partition, next_entity) {
		entity_free(entity);
	}
	shard->freed = partition->written > shard->freed ? partition->written : shard->freed;
	shard->epoch++;
	TAILQ_REMOVE(&shard->partitions, partition, in_shard);
	partition->manager->partitions[shard->index] = NULL;
	free(partition->causes);
	free(partition);
}
