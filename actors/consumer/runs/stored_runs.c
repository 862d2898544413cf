/* stored_runs.c - loads one process manager's runs in a shard from their rows. The active ("open")
 * runs are loaded when the thread begins to lead. The others are loaded when they are due, or when
 * they are next in their entity's queue. */
#include "actors/consumer/runs/runs_core.h"

#define BACKLOG_RUNS    32u
/* An older worker that reads the feed itself, and is still saving its position, may also begin to
 * handle future events. So for events up to this many offsets beyond the committed one, a run first
 * looks up in "$journal" what that worker has sent (adoption.c). */
#define FOREIGN_OFFSETS 65536u

/* ---- loading a partition ---- */

void ac_partition_follow_progress(struct ac_partition *partition)
{
	const Troupe__Process__Progress *progress = partition->manager->progress;
	const Troupe__Consumer__Registration *registration = partition->manager->registration;
	const uint32_t index = partition->shard->index;
	const uint64_t committed = partition->shard->shard->committed;
	struct ac_run *run;
	if (partition->state != AC_PARTITION_RUNNING || progress == NULL || registration == NULL) {
		return;
	}
	uint64_t offset = index < progress->n_offsets ? progress->offsets[index] : 0;
	offset = offset < committed ? offset : committed;
	if (offset <= partition->checkpoint.offset || offset <= partition->followed) {
		return;
	}
	if (!registration->fresh && partition->checkpoint.handled) {
		partition->checkpoint.adopted = committed + FOREIGN_OFFSETS;
	}
	partition->followed = offset;
	partition->read = offset > partition->read ? offset : partition->read;
	TAILQ_FOREACH (run, &partition->window, in_window) {
		if (run->offset <= offset && run->session == NULL && !ac_run_has_ended(run)) {
			run->has_no_handler = true;
			ac_run_end(run, AC_ENDING(DONE));
		}
	}
	ac_asks_wake(partition->shard);
}

struct start_read {
	bool is_first;
	const struct ac_registry *registry;
	/* hash of the C module's code, by which a renamed process manager is detected; or 0 */
	uint64_t likeness;
	struct ac_rename copy_of;
	Troupe__Rows__Checkpoint *checkpoint;
	struct ps_due from, fronts[AC_RUN_QUEUE_ENDED + 1];
};

static bool start_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = TAILQ_FIRST(&shard->partitions);
	while (partition != NULL &&
		(partition->state == AC_PARTITION_RUNNING || partition->manager->progress == NULL ||
			(partition->manager->selection.join == NULL &&
				partition->manager->is_stale))) {
		partition = TAILQ_NEXT(partition, in_shard);
	}
	if (partition == NULL) {
		return false;
	}
	struct start_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	ac_load_set_partition(load, partition);
	const struct ac_module *module = partition->manager->module;
	*read = (struct start_read){.is_first = partition->state == AC_PARTITION_NEW,
		.registry = shard->runs->options.registry,
		.likeness = module != NULL ? module->likeness : 0,
		.from = partition->fronts[AC_RUN_QUEUE_OPEN]};
	return true;
}

static rt_err start_work(struct ac_run_load *load)
{
	struct start_read *read = load->request;
	void *checkpoint = NULL;
	if (read->is_first) {
		RT_TRY(ac_load_own_row(
			load, load->process, &troupe__rows__checkpoint__descriptor, &checkpoint));
		read->checkpoint = checkpoint;
		if (read->likeness != 0) {
			RT_TRY(ac_renames_find(
				load, read->registry, read->likeness, checkpoint, &read->copy_of));
		}
		RT_TRY(ac_load_queue(load, AC_RUN_QUEUE_WAITING, (struct ps_due){0}, 0));
		read->fronts[AC_RUN_QUEUE_WAITING] = load->next;
		RT_TRY(ac_load_queue(load, AC_RUN_QUEUE_ENDED, (struct ps_due){0}, 0));
		read->fronts[AC_RUN_QUEUE_ENDED] = load->next;
	}
	load->most = AC_PAGE_RUNS;
	return ac_load_queue(load, AC_RUN_QUEUE_OPEN, read->from, UINT64_MAX);
}

static void start_finish(struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct start_read *read = load->request;
	struct ac_run_entity *entity;
	if (read->is_first) {
		partition->state = AC_PARTITION_LOADING;
		memcpy(partition->fronts, read->fronts, sizeof(read->fronts));
		partition->copy_of = read->copy_of;
	}
	if (read->checkpoint != NULL) {
		partition->checkpoint = *read->checkpoint;
		partition->checkpoint.base.n_unknown_fields = 0;
		/* The name points into memory that `read` owns. */
		partition->checkpoint.name = NULL;
		partition->has_checkpoint = true;
		partition->durable = partition->read = partition->checkpoint.offset;
	}
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		if (found->head != NULL) {
			(void)ac_partition_take(partition, found);
		} else {
			entity = ac_run_entity_get(partition, found->entity);
			entity->has_row = true;
			ac_run_entity_set_backlog(entity, true, 0);
		}
	}
	partition->fronts[AC_RUN_QUEUE_OPEN] = load->next;
	if (!load->more) {
		struct ac_run *run;
		partition->state = AC_PARTITION_RUNNING;
		ac_partition_follow_progress(partition);
		ac_renames_check(partition);
		TAILQ_FOREACH (entity, &partition->entities, in_partition) {
			ac_run_entity_go_on(entity);
		}
		TAILQ_FOREACH (run, &partition->runs, in_partition) {
			ac_run_wake(run);
		}
		ac_asks_wake(load->shard);
	}
}

const struct ac_load_kind ac_load_start = {start_prepare, start_work, start_finish};

/* ---- runs that wake or expire ---- */

struct due_read {
	enum ac_run_queue queue;
	struct ps_due from;
	uint64_t until_ms;
};

static bool due_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition;
	TAILQ_FOREACH (partition, &shard->partitions, in_shard) {
		const uint64_t time_ms = ac_runs_time(shard->runs)->earliest_ms;
		const struct ac_manager *manager = partition->manager;
		const bool wakes = partition->fronts[AC_RUN_QUEUE_WAITING].ms <= time_ms &&
				   ac_manager_is_active(manager) && !ac_manager_is_full(manager) &&
				   partition->ready_count < AC_PAGE_RUNS / 2;
		const bool expires = partition->fronts[AC_RUN_QUEUE_ENDED].ms <= time_ms &&
				     !ac_manager_is_full(manager);
		if (partition->state == AC_PARTITION_RUNNING && (wakes || expires)) {
			struct due_read *read = load->request = ac_load_alloc(load, sizeof(*read));
			read->queue = wakes ? AC_RUN_QUEUE_WAITING : AC_RUN_QUEUE_ENDED;
			read->from = partition->fronts[read->queue];
			read->until_ms = time_ms;
			ac_load_set_partition(load, partition);
			load->most = AC_PAGE_RUNS / 2;
			return true;
		}
	}
	return false;
}

static rt_err due_work(struct ac_run_load *load)
{
	const struct due_read *read = load->request;
	return ac_load_queue(load, read->queue, read->from, read->until_ms);
}

static void due_finish(struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct due_read *read = load->request;
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		(void)ac_partition_take(partition, found);
	}
	partition->fronts[read->queue] = load->next;
}

const struct ac_load_kind ac_load_due = {due_prepare, due_work, due_finish};

/* ---- runs behind an earlier run of their entity ---- */

struct backlog_read {
	struct rt_bytes pid;
	uint64_t after;
};

static bool backlog_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = TAILQ_FIRST(&shard->partitions);
	while (partition != NULL && TAILQ_EMPTY(&partition->hungry)) {
		partition = TAILQ_NEXT(partition, in_shard);
	}
	if (partition == NULL) {
		return false;
	}
	const struct ac_run_entity *entity = TAILQ_FIRST(&partition->hungry);
	struct backlog_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	*read = (struct backlog_read){ac_load_copy(load, entity->pid), entity->loaded};
	ac_load_set_partition(load, partition);
	load->most = ac_manager_is_full(partition->manager) ? 1 : BACKLOG_RUNS;
	return true;
}

static rt_err backlog_work(struct ac_run_load *load)
{
	const struct backlog_read *read = load->request;
	const uint64_t place = read->after < ps_ticket(1, 0) ? ps_ticket(1, 0) : read->after + 1;
	const struct ac_run_name first = {load->process, ps_ticket_offset(place),
		(uint32_t)(place % PS_TIMERS_MAX), AC_RUN_NO_OP};
	char at[PS_TIMER_NAME_MAX];
	const struct rt_bytes from = ac_run_name_print(&first, at);
	return ac_load_entity(load, read->pid, rt_bytes_of(at, load->process.size + 1), from,
		AC_RUN_QUEUE_QUEUED);
}

static void backlog_finish(struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct backlog_read *read = load->request;
	struct ac_run_entity *entity = ac_run_entity_get(partition, read->pid);
	uint64_t loaded = entity->loaded;
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		struct ac_run *run = ac_partition_take(partition, found);
		run->is_spilled = false;
		loaded = ac_run_place(run);
	}
	ac_run_entity_set_backlog(entity, load->more, loaded);
	entity->is_hungry = false;
	TAILQ_REMOVE(&partition->hungry, entity, in_hungry);
	ac_run_entity_changed(entity);
	ac_run_entity_go_on(entity);
	ac_asks_wake(load->shard);
}

const struct ac_load_kind ac_load_backlog = {backlog_prepare, backlog_work, backlog_finish};
