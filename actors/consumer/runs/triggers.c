/* triggers.c - creates a run for each event that a process manager follows (the run's "trigger").
 * The events come from records that have just been committed or, if the process manager is behind,
 * from a read of the log. */
#include "actors/call/copy_command.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/page.h"
#include "proto/field.h"

/* The most runs that one process manager may have on one thread for events after their shards'
 * checkpoints. A shard that has no such run may start one regardless. */
#define ALL_WINDOW_RUNS 8192u
#define READ_RECORDS    20000u
#define READ_BYTES      (256u * 1024u)

/* Returns true if `runs` more runs fit into the window, the limited list of runs for events after
 * the checkpoint. The limits do not apply while all runs in the window were loaded from disk, and
 * are for events that the log reader has not reached. The checkpoint cannot pass those runs until
 * the reader does, so reading must go on. */
static bool partition_has_room(const struct ac_partition *partition, uint32_t runs)
{
	return partition->window_count == 0 ||
	       TAILQ_FIRST(&partition->window)->offset > partition->read ||
	       (partition->window_count + runs <= AC_WINDOW_RUNS &&
		       partition->manager->window_count < ALL_WINDOW_RUNS);
}

static bool partition_may_read(const struct ac_partition *partition)
{
	const struct ac_manager *manager = partition->manager;
	return partition->state == AC_PARTITION_RUNNING && manager->progress != NULL &&
	       manager->registration != NULL && manager->selection.join != NULL &&
	       partition->copy_of.name[0] == '\0' && !ac_manager_is_full(manager) &&
	       partition_has_room(partition, 1);
}

/* Returns true if the process manager is still reading the shard's events up to `offset`. Reading
 * pauses, and this returns false, until there is capacity for a whole page of new runs; that avoids
 * many small reads. */
bool ac_partition_is_reading(const struct ac_partition *partition, uint64_t offset)
{
	return partition->read < offset && offset <= partition->shard->shard->committed &&
	       partition_may_read(partition) && partition_has_room(partition, AC_PAGE_RUNS);
}

uint64_t ac_partition_keep_ms(const struct ac_partition *partition)
{
	return partition->checkpoint.keep_ms != 0 ? partition->checkpoint.keep_ms : AC_RUN_KEEP_MS;
}

/* Creates a run for each event in the page. Skips the events that `troupe restore --only` has
 * copied from a backup, because they are not new. */
static void partition_take_page(struct ac_partition *partition, struct rt_bytes page)
{
	const struct ac_manager *manager = partition->manager;
	struct pr_field field;
	struct pr_event event;
	for (const uint8_t *at = page.data; pr_field_next(&page, &field) > 0; at = page.data) {
		const bool is_read = pr_event_read(field.bytes, &event);
		RT_ASSERT(is_read); /* This node built the page. */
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
		ac_partition_insert(partition, run, rt_bytes_of(pid, (size_t)(end - pid)));
	}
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
		const struct ac_page_row row = {partition->shard->index, offset, record,
			rt_bytes_str(selection->join->tag)};
		const rt_err err = ac_page_add(&page, &partition->manager->runs->codec, &row, NULL);
		RT_ASSERT(err != RT_E_CORRUPT); /* The record was decoded before. */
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
			const struct ac_page_row row = {read->load->index, offset, &record,
				rt_bytes_str(read->selection.join->tag)};
			err = ac_page_add(&read->page, &read->load->codec, &row, NULL);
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
	ac_page_init(&read->page, load->json, AC_PAGE_RUNS);
	read->page.max_bytes = READ_BYTES;
	const rt_err err = from > read->last ? RT_OK
					     : ps_store_read_span(load->store, &span, events_visit,
						       read, &load->info);
	read->events = ac_load_copy(load, rt_bytes_of(read->page.bytes, read->page.size));
	ac_page_done(&read->page);
	return err;
}

static void events_finish(struct ac_run_load *load)
{
	struct ac_partition *partition = load->owner;
	const struct events_read *read = load->request;
	if (partition->manager->progress != NULL) {
		partition_take_page(partition, read->events);
		partition->read = read->last > partition->read ? read->last : partition->read;
		ac_asks_wake(load->shard);
	}
}

const struct ac_load_kind ac_load_events = {events_prepare, events_work, events_finish};
