/*
 * lists.c - the call Runs: lists the runs of one record, one entity, or a whole process manager.
 *
 * A process manager's list has the runs in memory first, by offset, and then the rows of the
 * waiting, the queued and the ended runs, each by due time. A run that is evicted from memory
 * between two pages may appear in both pages, and a run that is loaded may appear in neither.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"

#define LIMIT      100u
#define LIMIT_MAX  1000u
#define PAGE_BYTES (192u * 1024u)

/* A page of the listing that is being built. Its runs are allocated in the engine's arena. */
struct page {
	struct ac_runs *runs;
	const Troupe__Runs__Ask *ask;
	Troupe__Runs__Listing listing;
	uint32_t limit;
	size_t bytes;
	char next[PS_TIMER_NAME_MAX + 1];
};

static uint32_t lists_limit(const Troupe__Runs__Ask *ask)
{
	return ask->limit == 0 ? LIMIT : ask->limit < LIMIT_MAX ? ask->limit : LIMIT_MAX;
}

static void page_init(struct page *page, const struct ac_ask *ask, uint32_t limit)
{
	*page = (struct page){.runs = ask->shard->runs,
		.ask = ask->message,
		.listing = TROUPE__RUNS__LISTING__INIT,
		.limit = limit};
	rt_arena_reset(&page->runs->arena);
	page->listing.runs =
		RT_MUST(rt_arena_alloc(&page->runs->arena, limit * sizeof(*page->listing.runs)));
	page->listing.next = page->next;
}

static bool page_is_full(const struct page *page)
{
	return page->listing.n_runs == page->limit || page->bytes >= PAGE_BYTES;
}

static bool lists_is_kept(const struct ac_run *run)
{
	return !ac_run_has_ended(run) || run->head.expires_ms != 0;
}

/* Returns true if listings should hide the run: it has not begun, no worker can take it now, and
 * the newest release has no handler for its event. The run is not ended yet, because the next
 * worker may bring a handler. `manager` may be NULL. */
static bool lists_has_no_handler(
	const struct ac_manager *manager, const struct ac_run *run, struct rt_bytes entity)
{
	char name[PR_TYPE_MAX + 1];
	struct rt_bytes type, id;
	if (manager == NULL || manager->registration == NULL || ac_manager_is_active(manager) ||
		ac_run_has_ended(run) || run->op_count > 0 || run->head.failures > 0) {
		return false;
	}
	ac_pid_split(entity, &type, &id);
	snprintf(name, sizeof(name), "%.*s", RT_BYTES_ARG(type));
	return ac_release_ignores(
		ac_newest_release(manager->registration), name, rt_bytes_str(run->head.event));
}

static bool lists_is_wanted(const char *state, const struct ac_run *run)
{
	return lists_is_kept(run) &&
	       (run->partition == NULL ||
		       !lists_has_no_handler(run->partition->manager, run, run->entity->pid)) &&
	       (state[0] == '\0'                          ? true
		       : strcmp(state, "stuck") == 0      ? ac_run_is_stuck(run)
		       : strcmp(state, "unfinished") == 0 ? !ac_run_has_ended(run)
							  : strcmp(state, ac_run_state(run)) == 0);
}

static void page_add(struct page *page, const struct ac_run *run, const struct ac_run_view *view)
{
	Troupe__Runs__Run *seen = ac_run_describe(run, view, &page->runs->arena);
	while (seen->n_operations > 1 &&
		troupe__runs__run__get_packed_size(seen) > PAGE_BYTES * 3) {
		/* Keep the newer half of the operations. */
		seen->operations += seen->n_operations / 2;
		seen->n_operations -= seen->n_operations / 2;
	}
	page->listing.runs[page->listing.n_runs++] = seen;
	page->bytes += troupe__runs__run__get_packed_size(seen);
}

static int lists_compare(const void *left, const void *right)
{
	const struct ac_run *a = *(const struct ac_run *const *)left,
			    *b = *(const struct ac_run *const *)right;
	const int order = strcmp(a->partition->manager->name, b->partition->manager->name);
	return order != 0
		       ? order
		       : (ac_run_place(a) > ac_run_place(b)) - (ac_run_place(a) < ac_run_place(b));
}

/* ---- the runs of one record ---- */

void ac_lists_reply_at(struct ac_ask *ask, struct ac_partition *partition, bool with_results)
{
	const struct ac_run *runs[PS_EVENTS_MAX + 1] = {0};
	uint32_t count = 0;
	struct page page;
	bool is_known = false;
	for (const struct ac_run *run = NULL;
		count <= PS_EVENTS_MAX &&
		(run = ac_partition_find(partition, ask->offset, run)) != NULL;) {
		runs[count] = run;
		count += lists_is_kept(run);
		is_known = true;
	}
	qsort(runs, count, sizeof(runs[0]), lists_compare);
	page_init(&page, ask, count + 1);
	for (uint32_t i = 0; i < count && !page_is_full(&page); i++) {
		struct ac_run_view view = ac_run_view_of(runs[i], !with_results);
		view.with_result = with_results;
		page_add(&page, runs[i], &view);
	}
	page.listing.expired =
		!is_known && ac_runs_time(page.runs)->wall_ms >=
				     ask->trigger_ms + ac_partition_keep_ms(partition);
	ac_reply_message(ask->call, &page.listing.base);
}

/* ---- rows ---- */

struct lists_read {
	struct rt_bytes entity, prefix, from;
};

/* Returns the in-memory run for these rows, or NULL. That run may be newer than its rows. */
static const struct ac_run *lists_in_memory(
	const struct ac_run_shard *shard, const struct ac_found *found)
{
	const struct ac_manager *manager = ac_manager_find(shard->runs, found->name.process);
	return manager == NULL ? NULL
			       : ac_partition_find_at(manager->partitions[shard->index],
					 found->name.offset, found->name.index);
}

static void page_add_found(struct page *page, const struct ac_run_shard *shard,
	const struct ac_found *found, bool with_operations)
{
	const struct ac_run *own = lists_in_memory(shard, found);
	struct ac_run *stored = own == NULL ? ac_run_restore(found) : NULL;
	const struct ac_manager *manager = ac_manager_find(shard->runs, found->name.process);
	const struct ac_run_view view = {
		manager != NULL ? rt_bytes_str(manager->name) : found->name.process, found->entity,
		shard->index, with_operations, false};
	if (own == NULL && found->queue == AC_RUN_QUEUE_WAITING &&
		found->due_ms <= ac_runs_time(shard->runs)->earliest_ms) {
		stored->needs_function = true;
		stored->is_unserved = manager == NULL || manager->session_count == 0;
	}
	if (lists_is_wanted(page->ask->state, own != NULL ? own : stored) &&
		(own != NULL || !lists_has_no_handler(manager, stored, found->entity))) {
		page_add(page, own != NULL ? own : stored, &view);
	}
	if (stored != NULL) {
		ac_run_free(stored);
	}
}

/* ---- the runs of an entity ---- */

static struct rt_bytes lists_entity(const Troupe__Runs__Ask *ask, uint8_t at[PS_PID_MAX])
{
	return ac_call_pid(&(struct ac_call){.in = {.type = rt_bytes_str(ask->type),
						     .id = rt_bytes_str(ask->id)}},
		at);
}

static bool entity_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	const Troupe__Runs__Ask *ask = load->ask->message;
	struct lists_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	uint8_t pid[PS_PID_MAX];
	char prefix[AC_PROCESS_NAME_MAX + 2] = "";
	(void)shard;
	if (load->ask->manager != NULL) {
		snprintf(
			prefix, sizeof(prefix), "%.*s/", RT_BYTES_ARG(load->ask->manager->in_rows));
	}
	read->entity = ac_load_copy(load, lists_entity(ask, pid));
	read->prefix = ac_load_copy(load, rt_bytes_str(prefix));
	read->from = strcmp(ask->after, prefix) > 0 ? ac_load_copy(load, rt_bytes_str(ask->after))
						    : read->prefix;
	load->most = lists_limit(ask) + 1;
	return true;
}

/* Reads the entity's runs. Rows store an alias (run_rows.h) for a process manager whose name is not
 * valid in a row's name. Replaces each alias with the real name from the checkpoint row, because
 * the process manager may not be in memory to supply the name. */
static rt_err entity_work(struct ac_run_load *load)
{
	const struct lists_read *read = load->request;
	RT_TRY(ac_load_entity(load, read->entity, read->prefix, read->from, AC_RUN_QUEUE_NONE));
	for (struct ac_found *found = load->found; found != NULL; found = found->next) {
		void *checkpoint = NULL;
		if (!ac_run_process_is_good(found->name.process)) {
			RT_TRY(ac_load_own_row(load, found->name.process,
				&troupe__rows__checkpoint__descriptor, &checkpoint));
		}
		if (checkpoint != NULL) {
			found->name.process =
				rt_bytes_str(((Troupe__Rows__Checkpoint *)checkpoint)->name);
		}
	}
	return RT_OK;
}

/* Adds the runs that have no row yet. They are the entity's newest, so they go on the last page. */
static void entity_add_unstored(
	struct page *page, const struct ac_run_shard *shard, const struct ac_run_load *load)
{
	const struct lists_read *read = load->request;
	const struct ac_partition *partition;
	const struct ac_run *run;
	TAILQ_FOREACH (partition, &shard->partitions, in_shard) {
		const bool is_asked = page->ask->process[0] == '\0' ||
				      strcmp(page->ask->process, partition->manager->name) == 0;
		for (run = TAILQ_FIRST(&partition->runs);
			is_asked && run != NULL && !page_is_full(page);
			run = TAILQ_NEXT(run, in_partition)) {
			const struct ac_found *found = load->found;
			if (!rt_bytes_equal(run->entity->pid, read->entity) ||
				!lists_is_wanted(page->ask->state, run)) {
				continue;
			}
			while (found != NULL && lists_in_memory(shard, found) != run) {
				found = found->next;
			}
			if (found == NULL &&
				(page->ask->after[0] == '\0' || run->stored == AC_RUN_QUEUE_NONE)) {
				const struct ac_run_view view = ac_run_view_of(run, true);
				page_add(page, run, &view);
			}
		}
	}
}

static void entity_finish(struct ac_run_load *load)
{
	const struct ac_found *found = load->found;
	struct page page;
	page_init(&page, load->ask, lists_limit(load->ask->message));
	/* If more rows are on disk, leave the last row that was read for the next page, unless it
	 * is the only row. */
	for (; found != NULL && !page_is_full(&page) &&
		(found->next != NULL || !load->more || found == load->found);
		found = found->next) {
		page_add_found(&page, load->shard, found, true);
	}
	if (found != NULL || (load->more && load->found != NULL)) {
		struct ac_run_name next = found != NULL ? found->name : load->found->name;
		next.index += found == NULL;
		page.next[ac_run_name_print(&next, page.next).size] = '\0';
	} else {
		entity_add_unstored(&page, load->shard, load);
	}
	ac_reply_message(load->ask->call, &page.listing.base);
	load->ask->is_done = true;
}

static const struct ac_load_kind entity_load = {entity_prepare, entity_work, entity_finish};

/* ---- the runs of a process manager ---- */

/* Where a page of the list of runs starts: at `due` in one of the queues of stored runs or, for
 * AC_RUN_QUEUE_OPEN, among the runs in memory that come after the log position `due.ticket`. */
struct cursor {
	enum ac_run_queue queue;
	struct ps_due due;
};

struct queues_read {
	struct cursor from;
	bool reads[AC_RUN_QUEUE_ENDED + 1];
	uint64_t until_ms;
	enum ac_run_queue last;
};

static bool cursor_parse(const char *text, struct cursor *out)
{
	char *end = NULL;
	*out = (struct cursor){.queue = AC_RUN_QUEUE_OPEN};
	if (text[0] == '\0') {
		return true;
	}
	const uint64_t queue = strtoull(text, &end, 16);
	out->due.ms = *end == '.' ? strtoull(end + 1, &end, 16) : 0;
	out->due.ticket = *end == '.' ? strtoull(end + 1, &end, 16) : 0;
	out->queue = (enum ac_run_queue)queue;
	return *end == '\0' && queue >= AC_RUN_QUEUE_OPEN && queue <= AC_RUN_QUEUE_ENDED;
}

static bool lists_queue_may_have(const char *state, enum ac_run_queue queue)
{
	if (state[0] == '\0' || strcmp(state, "unfinished") == 0) {
		return state[0] == '\0' || queue != AC_RUN_QUEUE_ENDED;
	}
	const bool is_open = strcmp(state, "stuck") == 0 || strcmp(state, "halted") == 0;
	return !is_open && queue == (strcmp(state, "waiting") == 0 || strcmp(state, "running") == 0
						    ? AC_RUN_QUEUE_WAITING
					    : strcmp(state, "queued") == 0 ? AC_RUN_QUEUE_QUEUED
									   : AC_RUN_QUEUE_ENDED);
}

/* Adds the runs that are in memory to the page. Returns false if not all of them fit. */
static bool process_add_memory(
	struct page *page, const struct ac_partition *partition, struct cursor *cursor)
{
	const struct ac_run **runs = RT_MUST(
				    malloc((partition->manager->run_count + 1) * sizeof(*runs))),
			    *run;
	uint32_t count = 0, at = 0;
	TAILQ_FOREACH (run, &partition->runs, in_partition) {
		runs[count] = run;
		count += ac_run_place(run) > cursor->due.ticket &&
			 lists_is_wanted(page->ask->state, run);
	}
	qsort(runs, count, sizeof(*runs), lists_compare);
	for (; at < count && !page_is_full(page); at++) {
		const struct ac_run_view view = ac_run_view_of(runs[at], page->ask->operations);
		page_add(page, runs[at], &view);
		cursor->due.ticket = ac_run_place(runs[at]);
	}
	free(runs);
	return at == count;
}

static bool queues_prepare(struct ac_run_shard *shard, struct ac_run_load *load)
{
	struct ac_partition *partition = load->ask->manager->partitions[shard->index];
	const Troupe__Runs__Ask *ask = load->ask->message;
	if (partition->state != AC_PARTITION_RUNNING) {
		return false;
	}
	struct queues_read *read = load->request = ac_load_alloc(load, sizeof(*read));
	(void)cursor_parse(ask->after, &read->from);
	ac_load_set_partition(load, partition);
	load->wants_triggers = false;
	load->most = lists_limit(ask) + 1;
	for (enum ac_run_queue queue = AC_RUN_QUEUE_WAITING; queue <= AC_RUN_QUEUE_ENDED; queue++) {
		read->reads[queue] =
			queue >= read->from.queue && lists_queue_may_have(ask->state, queue);
	}
	read->until_ms = UINT64_MAX;
	if (strcmp(ask->state, "stuck") == 0 && partition->manager->session_count == 0) {
		read->reads[AC_RUN_QUEUE_WAITING] = true;
		read->until_ms = ac_runs_time(shard->runs)->earliest_ms;
	}
	return true;
}

static rt_err queues_work(struct ac_run_load *load)
{
	struct queues_read *read = load->request;
	for (enum ac_run_queue queue = AC_RUN_QUEUE_WAITING;
		queue <= AC_RUN_QUEUE_ENDED && !load->more; queue++) {
		if (read->reads[queue]) {
			RT_TRY(ac_load_queue(load, queue,
				queue == read->from.queue ? read->from.due : (struct ps_due){0},
				read->until_ms));
			read->last = queue;
		}
	}
	return RT_OK;
}

static void process_reply(
	struct ac_ask *ask, const struct ac_partition *partition, const struct ac_run_load *load)
{
	const struct ac_found *found = load != NULL ? load->found : NULL;
	struct cursor cursor;
	struct page page;
	page_init(&page, ask, lists_limit(ask->message));
	(void)cursor_parse(page.ask->after, &cursor);
	bool more =
		cursor.queue == AC_RUN_QUEUE_OPEN && !process_add_memory(&page, partition, &cursor);
	for (; !more && found != NULL && !page_is_full(&page); found = found->next) {
		if (lists_in_memory(ask->shard, found) == NULL) {
			page_add_found(&page, ask->shard, found, page.ask->operations);
		}
	}
	if (!more && load != NULL && (found != NULL || load->more)) {
		more = true;
		cursor =
			found != NULL
				? (struct cursor){found->queue, {found->due_ms, found->ticket}}
				: (struct cursor){((const struct queues_read *)load->request)->last,
					  load->next};
	}
	if (more) {
		snprintf(page.next, sizeof(page.next), "%x.%" PRIx64 ".%" PRIx64,
			(unsigned)cursor.queue, cursor.due.ms, cursor.due.ticket);
	}
	ac_reply_message(ask->call, &page.listing.base);
}

static void queues_finish(struct ac_run_load *load)
{
	process_reply(load->ask, load->owner, load);
	load->ask->is_done = true;
}

static const struct ac_load_kind queues_load = {queues_prepare, queues_work, queues_finish};

/* ---- the call ---- */

static const char *lists_defect(const Troupe__Runs__Ask *ask)
{
	static const char *const states[] = {"", "unfinished", "stuck", "queued", "running",
		"waiting", "halted", "done", "failed", "cancelled", "skipped"};
	struct cursor cursor;
	bool is_known = false;
	for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
		is_known = is_known || strcmp(ask->state, states[i]) == 0;
	}
	if (!is_known) {
		return "field state: must be unfinished, stuck, queued, running, waiting, halted, "
		       "done, "
		       "failed, cancelled or skipped";
	}
	if (ask->type[0] == '\0' && ask->id[0] == '\0') {
		return cursor_parse(ask->after, &cursor)
			       ? NULL
			       : "field after: is not the `next` of a page";
	}
	return !ac_type_name_is_good(rt_bytes_str(ask->type)) ||
			       !ac_id_is_good(rt_bytes_str(ask->id))
		       ? "fields type and id: must name an entity"
	       : strlen(ask->after) >= PS_TIMER_NAME_MAX
		       ? "field after: is not the `next` of a page"
		       : NULL;
}

bool ac_ask_list(struct ac_ask *ask)
{
	const Troupe__Runs__Ask *message = ask->message;
	const char *defect = lists_defect(message);
	uint8_t pid[PS_PID_MAX];
	if (ask->is_done) {
		return true;
	}
	if (defect != NULL) {
		ac_call_fail(ask->call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", defect);
		return true;
	}
	if (message->offset != 0) {
		return ac_ask_list_at(ask);
	}
	const bool has_entity = message->id[0] != '\0';
	const struct ac_partition *partition =
		!has_entity || message->process[0] != '\0' ? ac_ask_partition(ask) : NULL;
	if (partition == NULL ? !has_entity || message->process[0] != '\0'
			      : ac_partition_is_reading(partition, ask->shard->shard->committed) &&
					ask->stage++ == 0) {
		return false;
	}
	if (has_entity) {
		return !ac_ask_may(ask, AC_MAY_EVENTS, lists_entity(message, pid)) ||
		       ac_ask_is_loaded(ask, &entity_load);
	}
	if (lists_queue_may_have(message->state, AC_RUN_QUEUE_WAITING) ||
		(strcmp(message->state, "stuck") == 0 && partition->manager->session_count == 0) ||
		lists_queue_may_have(message->state, AC_RUN_QUEUE_QUEUED) ||
		lists_queue_may_have(message->state, AC_RUN_QUEUE_ENDED)) {
		return ac_ask_is_loaded(ask, &queues_load);
	}
	process_reply(ask, partition, NULL);
	return true;
}
