/*
 * partition.c - one process manager in one shard: makes a run of each event, keeps the runs of an
 * entity in order, and moves runs between memory and their rows.
 *
 *   committed record, or a read of the log --> window --> checkpoint passes the run (rows.c)
 *
 * Only the first of an entity's holders may start. Those behind a slow one become rows, so that they
 * hold back neither the window nor the memory, and are read again a few at a time.
 */
#include "actors/contract/copy_command.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/page.h"
#include "actors/runs/runs_core.h"
#include "proto/field.h"

#define WINDOW_RUNS     1024u
#define ALL_WINDOW_RUNS 8192u /* of a process manager; an empty window may always read */
#define PAGE_RUNS       256u
#define BACKLOG_RUNS    32u
#define READ_RECORDS    20000u
#define READ_BYTES      (256u * 1024u)
#define SLOW_MS         1000u
/* A worker that reads the feed itself may have begun events up to so many offsets after it was seen. */
#define FOREIGN_OFFSETS 65536u

/* ---- entities ---- */

static struct ac_run_entity *entity_get(struct ac_partition *partition, struct rt_bytes pid)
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

void ac_entity_tidy(struct ac_run_entity *entity)
{
	if (entity->runs == 0 && !entity->has_row) {
		entity_free(entity);
	}
}

void ac_entity_changed(struct ac_run_entity *entity)
{
	if (entity->has_row && !entity->backlog && entity->queued_rows == 0 &&
		!entity->is_changed) {
		entity->is_changed = true;
		TAILQ_INSERT_TAIL(&entity->partition->changed, entity, in_changed);
		ac_partition_flush_in(entity->partition, SLOW_MS);
	}
}

static void entity_set_backlog(struct ac_run_entity *entity, bool backlog, uint64_t loaded)
{
	entity->partition->backlogs += (uint32_t)backlog - (uint32_t)entity->backlog;
	entity->backlog = backlog;
	entity->loaded = loaded;
}

/* Starts the entity's next run, or asks for it to be read. */
static void entity_go_on(struct ac_run_entity *entity)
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
	entity_go_on(run->entity);
	(void)ac_asks_notify(run);
}

/* ---- runs in memory ---- */

/* Inserts a run into a list that is sorted by place. New runs nearly always belong at its end. */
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

static void partition_insert(
	struct ac_partition *partition, struct ac_run *run, struct rt_bytes pid)
{
	struct ac_manager *manager = partition->manager;
	run->partition = partition;
	run->entity = entity_get(partition, pid);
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
		INSERT_SORTED(&partition->window, run, in_window);
	}
	run->entity->has_redo = run->entity->has_redo || run->head.redo;
	if ((!run->head.released || run->head.redo) && !ac_run_has_ended(run)) {
		run->is_holder = true;
		INSERT_SORTED(&run->entity->holders, run, in_entity);
		entity_go_on(run->entity);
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
	ac_entity_tidy(entity);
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
		partition_insert(partition, run, found->entity);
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

/* A call that is about a run keeps it in memory, and wakes it when it ends. */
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
			entity_set_backlog(entity, true,
				entity->backlog && entity->loaded < before ? entity->loaded
									   : before);
		} else if (stored != AC_RUN_QUEUE_NONE &&
			   ps_due_before(due, partition->fronts[stored])) {
			partition->fronts[stored] = due;
		}
		partition_remove(run);
		if (stored == AC_RUN_QUEUE_QUEUED) {
			entity_go_on(entity);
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

/* ---- events ---- */

/* The checkpoint passes no run before the log is read up to it. So the runs that a new leader has loaded
 * cannot make room in the window by themselves. */
static bool partition_has_room(const struct ac_partition *partition, uint32_t runs)
{
	return partition->window_count == 0 ||
	       TAILQ_FIRST(&partition->window)->offset > partition->read ||
	       (partition->window_count + runs <= WINDOW_RUNS &&
		       partition->manager->window_count < ALL_WINDOW_RUNS);
}

static bool partition_may_read(const struct ac_partition *partition)
{
	const struct ac_manager *manager = partition->manager;
	return partition->state == AC_PARTITION_RUNNING && manager->progress != NULL &&
	       manager->registration != NULL && manager->selection.join != NULL &&
	       !ac_manager_is_full(manager) && partition_has_room(partition, 1);
}

/* A nearly full window waits, so that it is filled by few reads. */
bool ac_partition_is_reading(const struct ac_partition *partition, uint64_t offset)
{
	return partition->read < offset && offset <= partition->shard->shard->committed &&
	       partition_may_read(partition) && partition_has_room(partition, PAGE_RUNS);
}

uint64_t ac_partition_keep_ms(const struct ac_partition *partition)
{
	return partition->checkpoint.keep_ms != 0 ? partition->checkpoint.keep_ms : AC_RUN_KEEP_MS;
}

/* Makes a run of each event in the page. Events that `troupe restore --only` has copied have happened
 * before. */
static void partition_take_page(struct ac_partition *partition, struct rt_bytes page)
{
	const struct ac_manager *manager = partition->manager;
	struct pr_field field;
	struct pr_event event;
	for (const uint8_t *at = page.data; pr_field_next(&page, &field) > 0; at = page.data) {
		const bool is_read = pr_event_read(field.bytes, &event);
		RT_ASSERT(is_read); /* This node has packed it. */
		if (event.offset <= partition->read || ac_copy_is_by(event.by) ||
			ac_adoption_has_finished(manager, event.shard, event.offset) ||
			ac_partition_find_at(partition, event.offset, event.index) != NULL) {
			continue;
		}
		uint8_t pid[PS_PID_MAX], *end = rt_bytes_put(pid, event.type);
		*end++ = '|';
		end = rt_bytes_put(end, event.id);
		struct ac_run *run = ac_run_new(
			event.offset, event.index, rt_bytes_of(at, (size_t)(page.data - at)));
		run->head.history =
			ac_progress_forks_before(manager->progress, event.shard, event.offset);
		partition_insert(partition, run, rt_bytes_of(pid, (size_t)(end - pid)));
	}
}

static rt_err partition_add_record(const struct ac_run_selection *selection, struct ac_page *page,
	struct ac_codec *codec, const struct ac_page_row *at)
{
	struct ac_page_row row = *at;
	row.tag = rt_bytes_str(selection->join->tag);
	return ac_page_add(page, codec, &row, NULL);
}

void ac_partition_record(
	struct ac_partition *partition, uint64_t offset, const struct ps_record *record)
{
	const struct ac_run_selection *selection = &partition->manager->selection;
	if (partition->read + 1 != offset || !partition_may_read(partition)) {
		return; /* The record is read from the log later. */
	}
	if (record->event_count > 0 && ac_run_selection_has(selection, record)) {
		struct ac_page page;
		ac_page_init(&page, selection->join->json, 0);
		const rt_err err = partition_add_record(selection, &page,
			&partition->manager->runs->codec,
			&(struct ac_page_row){partition->shard->index, offset, record, {0}});
		RT_ASSERT(err != RT_E_CORRUPT); /* It has been decoded. */
		partition_take_page(partition, rt_bytes_of(page.bytes, page.size));
		ac_page_done(&page);
	}
	partition->read = offset;
}

struct events_read {
	struct ac_run_load *load;
	struct ac_run_selection selection;
	uint64_t from, upto, last;
	struct ac_page page;
	struct rt_bytes events;
};

static bool events_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition;
	TAILQ_FOREACH (partition, &shard->partitions, in_shard) {
		if (ac_partition_is_reading(partition, shard->shard->committed)) {
			break;
		}
	}
	if (partition == NULL) {
		return false;
	}
	const struct ac_run_selection *selection = &partition->manager->selection;
	struct events_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	ac_load_set_partition(load, partition);
	load->indexed = 0;
	*read = (struct events_read){.load = load,
		.selection = {pr_copy(&selection->join->base, &load->allocator),
			ac_load_copy(load, selection->permissions)},
		.from = partition->read + 1,
		.upto = shard->shard->committed};
	return true;
}

static bool events_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct events_read *read = arg;
	struct ps_record record;
	rt_err err = ps_record_peek(bytes, &record);
	if (err == RT_OK && ac_run_selection_has(&read->selection, &record)) {
		err = ps_record_decode(bytes, &record);
		if (err == RT_OK) {
			err = partition_add_record(&read->selection, &read->page,
				&read->load->codec,
				&(struct ac_page_row){read->load->index, offset, &record, {0}});
		}
	}
	if (err == RT_E_FULL) {
		read->last = offset;
	} else if (err != RT_OK) {
		read->load->err = rt_errinfo_set(&read->load->info, RT_E_CORRUPT,
			"the record at offset %llu cannot be decoded", (unsigned long long)offset);
	}
	return err == RT_OK;
}

static rt_err events_work(struct ac_run_load *load)
{
	struct events_read *read = load->request;
	const uint64_t first = ps_store_first_offset(load->store, load->index);
	const uint64_t from = read->from > first ? read->from : first;
	read->last = read->upto < from + READ_RECORDS ? read->upto : from + READ_RECORDS;
	const struct ps_span span = {load->index, from, read->last, READ_BYTES, PS_GAPS_NONE};
	ac_page_init(&read->page, load->json, PAGE_RUNS);
	read->page.max_bytes = READ_BYTES;
	const rt_err err = from > read->last ? RT_OK
					     : ps_store_read_span(load->store, &span, events_visit,
						       read, &load->info);
	read->events = ac_load_copy(load, rt_bytes_of(read->page.bytes, read->page.size));
	ac_page_done(&read->page);
	return err;
}

static void events_finish(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct events_read *read = load->request;
	if (partition->manager->progress != NULL) {
		partition_take_page(partition, read->events);
		partition->read = read->last > partition->read ? read->last : partition->read;
		ac_asks_wake(shard);
	}
}

const struct ac_load_kind ac_load_events = {events_prepare, events_work, events_finish};

/* ---- the first reads ---- */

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
	*read = (struct start_read){.is_first = partition->state == AC_PARTITION_NEW,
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
		RT_TRY(ac_load_queue(load, AC_RUN_QUEUE_WAITING, (struct ps_due){0}, 0));
		read->fronts[AC_RUN_QUEUE_WAITING] = load->next;
		RT_TRY(ac_load_queue(load, AC_RUN_QUEUE_ENDED, (struct ps_due){0}, 0));
		read->fronts[AC_RUN_QUEUE_ENDED] = load->next;
	}
	load->most = PAGE_RUNS;
	return ac_load_queue(load, AC_RUN_QUEUE_OPEN, read->from, UINT64_MAX);
}

static void start_finish(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct start_read *read = load->request;
	struct ac_run_entity *entity;
	if (read->is_first) {
		partition->state = AC_PARTITION_LOADING;
		memcpy(partition->fronts, read->fronts, sizeof(read->fronts));
	}
	if (read->checkpoint != NULL) {
		partition->checkpoint = *read->checkpoint;
		partition->checkpoint.base.n_unknown_fields = 0;
		partition->has_checkpoint = true;
		partition->durable = partition->read = partition->checkpoint.offset;
	}
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		if (found->head != NULL) {
			(void)ac_partition_take(partition, found);
		} else {
			entity = entity_get(partition, found->entity);
			entity->has_row = true;
			entity_set_backlog(entity, true, 0);
		}
	}
	partition->fronts[AC_RUN_QUEUE_OPEN] = load->next;
	if (!load->more) {
		struct ac_run *run;
		partition->state = AC_PARTITION_RUNNING;
		ac_partition_follow_progress(partition);
		TAILQ_FOREACH (entity, &partition->entities, in_partition) {
			entity_go_on(entity);
		}
		TAILQ_FOREACH (run, &partition->runs, in_partition) {
			ac_run_wake(run);
		}
		ac_asks_wake(shard);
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
				   partition->ready_count < PAGE_RUNS / 2;
		const bool expires = partition->fronts[AC_RUN_QUEUE_ENDED].ms <= time_ms &&
				     !ac_manager_is_full(manager);
		if (partition->state == AC_PARTITION_RUNNING && (wakes || expires)) {
			struct due_read *read = load->request = ac_load_alloc(load, sizeof(*read));
			read->queue = wakes ? AC_RUN_QUEUE_WAITING : AC_RUN_QUEUE_ENDED;
			read->from = partition->fronts[read->queue];
			read->until_ms = time_ms;
			ac_load_set_partition(load, partition);
			load->most = PAGE_RUNS / 2;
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

static void due_finish(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct due_read *read = load->request;
	(void)shard;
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

static void backlog_finish(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct backlog_read *read = load->request;
	struct ac_run_entity *entity = entity_get(partition, read->pid);
	uint64_t loaded = entity->loaded;
	for (const struct ac_found *found = load->found; found != NULL; found = found->next) {
		struct ac_run *run = ac_partition_take(partition, found);
		run->is_spilled = false;
		loaded = ac_run_place(run);
	}
	entity_set_backlog(entity, load->more, loaded);
	entity->is_hungry = false;
	TAILQ_REMOVE(&partition->hungry, entity, in_hungry);
	ac_entity_changed(entity);
	entity_go_on(entity);
	ac_asks_wake(shard);
}

const struct ac_load_kind ac_load_backlog = {backlog_prepare, backlog_work, backlog_finish};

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
		(partition->window_count > WINDOW_RUNS - PAGE_RUNS &&
			partition->flush_ms != UINT64_MAX)) {
		(void)ac_partition_flush(partition);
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
