/* loads.c - reads a shard's rows and records on a reader thread, one job (a "load") at a time.
 * Loads are not queued: each kind of load is asked in turn whether it has anything to read. */
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/page.h"
#include "proto/validate.h"
#include "runtime/base/log.h"

#define RETRY_MS   200u
#define LOAD_BYTES (1u << 20)
#define OPS_MAX    4096u

static const struct ac_load_kind *const kinds[] = {&ac_load_start, &ac_load_asks, &ac_load_backlog,
	&ac_load_watches, &ac_load_due, &ac_load_events};
#define KINDS (sizeof(kinds) / sizeof(kinds[0]))

void *ac_load_alloc(struct ac_run_load *load, size_t size)
{
	return memset(RT_MUST(rt_arena_alloc(&load->arena, size + 1)), 0, size);
}

struct rt_bytes ac_load_copy(struct ac_run_load *load, struct rt_bytes bytes)
{
	return rt_bytes_of(RT_MUST(rt_arena_copy(&load->arena, rt_bytes_chars(bytes), bytes.size)),
		bytes.size);
}

void *ac_load_unpack(struct ac_run_load *load, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes what)
{
	void *message = pr_validate_unpack_large(descriptor, &load->allocator, what);
	load->bytes += what.size;
	if (message == NULL) {
		load->err = rt_errinfo_set(&load->info, RT_E_CORRUPT, "a row (%s) is malformed",
			descriptor->short_name);
	}
	return message;
}

void ac_load_set_partition(struct ac_run_load *load, struct ac_partition *partition)
{
	const struct ac_manager *manager = partition->manager;
	load->owner = partition;
	load->process = ac_load_copy(load, manager->in_rows);
	load->json = ac_manager_is_json(manager);
	load->wants_triggers = true;
	/* Move this process manager to the end of the shard's list, so that the others load first
	 * next time. */
	TAILQ_REMOVE(&partition->shard->partitions, partition, in_shard);
	TAILQ_INSERT_TAIL(&partition->shard->partitions, partition, in_shard);
}

/* ---- on the reader thread ---- */

struct rt_bytes ac_load_page(struct ac_run_load *load, uint64_t offset,
	const struct ps_record *record, uint64_t seq, bool json)
{
	const struct ac_page_row row = {load->index, offset, record, {0}};
	struct ac_page page;
	struct rt_bytes bytes = {0};
	ac_page_init(&page, json, 1);
	if (record->kind == PS_KIND_COMMAND && seq >= record->first_seq &&
		ac_page_add(&page, &load->codec, &row, &seq) != RT_E_CORRUPT) {
		bytes = ac_load_copy(load, rt_bytes_of(page.bytes, page.size));
	}
	load->bytes += bytes.size;
	ac_page_done(&page);
	return bytes;
}

static rt_err load_trigger(struct ac_run_load *load, struct ac_found *found)
{
	struct rt_bytes bytes = {0};
	struct ps_record record;
	const rt_err err =
		ps_store_get(load->store, load->index, found->name.offset, &bytes, &load->info);
	if (err == RT_OK && ps_record_decode(bytes, &record) == RT_OK &&
		rt_bytes_equal(record.pid, found->entity)) {
		found->page = ac_load_page(
			load, found->name.offset, &record, found->head->seq, load->json);
	}
	rt_bytes_free(bytes);
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

struct rows_walk {
	struct ac_run_load *load;
	uint64_t until_ms;
	struct rt_bytes prefix;
	enum ac_run_queue queue;
	struct ac_found *found; /* the run whose operation rows come next, or NULL */
	uint32_t op_cap;
};

static bool load_is_full(struct ac_run_load *load)
{
	return load->more = load->count >= load->most ||
			    (load->count > 0 && load->bytes >= LOAD_BYTES && !load->is_unbounded);
}

static struct ac_found *load_add(struct ac_run_load *load, const struct ps_timer_row *row)
{
	const struct ps_timer *timer = &row->timer;
	const size_t prefix = strlen(AC_RUN_PID_PREFIX);
	struct ac_found *found = ac_load_alloc(load, sizeof(*found));
	if (timer->pid.size <= prefix ||
		!ac_run_name_parse(ac_load_copy(load, timer->name), &found->name)) {
		load->err =
			rt_errinfo_set(&load->info, RT_E_CORRUPT, "the key of a run is malformed");
		return NULL;
	}
	found->entity =
		ac_load_copy(load, rt_bytes_of(timer->pid.data + prefix, timer->pid.size - prefix));
	found->queue = ac_run_queue_parse(timer->queue);
	found->due_ms = timer->due_ms;
	found->ticket = row->ticket;
	if (found->name.offset != 0) {
		found->head = ac_load_unpack(load, &troupe__rows__head__descriptor, timer->what);
	}
	if (found->head != NULL && found->head->op_count > OPS_MAX) {
		load->err =
			rt_errinfo_set(&load->info, RT_E_CORRUPT, "a run has too many operations");
	}
	if (load->err == RT_OK && found->head != NULL && load->wants_triggers &&
		found->head->state != AC_STATE(ENDED)) {
		load->err = load_trigger(load, found);
	}
	*load->found_end = found;
	load->found_end = &found->next;
	load->count++;
	return load->err == RT_OK ? found : NULL;
}

static bool load_add_op(
	struct rows_walk *walk, const struct ac_run_name *name, struct rt_bytes what)
{
	struct ac_found *found = walk->found;
	if (found == NULL || name->offset != found->name.offset ||
		name->index != found->name.index ||
		!rt_bytes_equal(name->process, found->name.process)) {
		return true;
	}
	if (found->ops == NULL || name->op >= walk->op_cap) {
		walk->op_cap = 2 * name->op + 8;
		Troupe__Rows__Op **ops = ac_load_alloc(walk->load, walk->op_cap * sizeof(*ops));
		if (found->ops != NULL) {
			memcpy(ops, found->ops, found->op_count * sizeof(*ops));
		}
		found->ops = ops;
	}
	found->op_count = name->op + 1;
	found->ops[name->op] = ac_load_unpack(walk->load, &troupe__rows__op__descriptor, what);
	return found->ops[name->op] != NULL;
}

static bool load_visit_named(void *arg, const struct ps_timer_row *row)
{
	struct rows_walk *walk = arg;
	const struct rt_bytes text = row->timer.name;
	struct ac_run_name name;
	if (text.size < walk->prefix.size ||
		!rt_bytes_equal(rt_bytes_of(text.data, walk->prefix.size), walk->prefix)) {
		return false;
	}
	if (!ac_run_name_parse(text, &name) || name.offset == 0) {
		return true;
	}
	if (name.op != AC_RUN_NO_OP) {
		return load_add_op(walk, &name, row->timer.what);
	}
	walk->found = NULL;
	if (walk->queue != AC_RUN_QUEUE_NONE &&
		walk->queue != ac_run_queue_parse(row->timer.queue)) {
		return true;
	}
	return !load_is_full(walk->load) && (walk->found = load_add(walk->load, row)) != NULL;
}

static rt_err load_named(struct rows_walk *walk, struct rt_bytes entity, struct rt_bytes from)
{
	struct ac_run_load *load = walk->load;
	const struct ps_timer_walk rows = {
		load->store, load->index, load_visit_named, walk, &load->info};
	char pid[PS_PID_MAX];
	RT_TRY(ps_timers_named(&rows, ac_run_pid(AC_RUN_PID_PREFIX, entity, pid), from));
	return load->err;
}

rt_err ac_load_entity(struct ac_run_load *load, struct rt_bytes entity, struct rt_bytes prefix,
	struct rt_bytes from, enum ac_run_queue queue)
{
	struct rows_walk walk = {.load = load, .prefix = prefix, .queue = queue};
	load->more = false;
	return load_named(&walk, entity, from);
}

/* Loads one run of the queue. Searches for the rows of its operations even if its main row (Head)
 * says that there are none: the run's last write may have spanned several records, of which only
 * the first few were committed. */
static bool load_visit_due(void *arg, const struct ps_timer_row *row)
{
	const struct rows_walk *walk = arg;
	struct ac_run_load *load = walk->load;
	if (row->timer.due_ms > walk->until_ms || load_is_full(load)) {
		load->next = (struct ps_due){row->timer.due_ms, row->ticket};
		return false;
	}
	struct rows_walk ops = {.load = load, .found = load_add(load, row)};
	if (ops.found != NULL && ops.found->head != NULL) {
		char name[PS_TIMER_NAME_MAX + 1];
		ops.prefix = ac_run_name_print(&ops.found->name, name);
		name[ops.prefix.size++] = '/';
		load->err = load_named(&ops, ops.found->entity, ops.prefix);
	}
	return load->err == RT_OK;
}

rt_err ac_load_queue(
	struct ac_run_load *load, enum ac_run_queue queue, struct ps_due from, uint64_t until_ms)
{
	struct rows_walk walk = {.load = load, .until_ms = until_ms};
	const struct ps_timer_walk rows = {
		load->store, load->index, load_visit_due, &walk, &load->info};
	char name[PS_QUEUE_MAX];
	load->next = AC_QUEUE_END;
	load->more = false;
	RT_TRY(ps_timers_due(&rows, ac_run_queue_print(load->process, queue, name), from));
	return load->err;
}

struct own_walk {
	struct ac_run_load *load;
	struct rt_bytes name;
	const ProtobufCMessageDescriptor *descriptor;
	void *message;
};

static bool load_visit_own(void *arg, const struct ps_timer_row *row)
{
	struct own_walk *walk = arg;
	if (rt_bytes_equal(row->timer.name, walk->name)) {
		walk->message = ac_load_unpack(walk->load, walk->descriptor, row->timer.what);
	}
	return false;
}

rt_err ac_load_own_row(struct ac_run_load *load, struct rt_bytes name,
	const ProtobufCMessageDescriptor *descriptor, void **out)
{
	struct own_walk walk = {load, name, descriptor, NULL};
	const struct ps_timer_walk rows = {
		load->store, load->index, load_visit_own, &walk, &load->info};
	RT_TRY(ps_timers_named(&rows, rt_bytes_str(AC_RUNS_PID), name));
	*out = walk.message;
	return load->err;
}

static void run_load_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_run_load *load = (struct ac_run_load *)job;
	load->store = store;
	const rt_err err = load->kind->work(load);
	load->err = load->err != RT_OK ? load->err : err;
}

/* ---- on the shard's thread ---- */

static void run_load_free(struct ac_run_load *load)
{
	ac_codec_done(&load->codec);
	rt_arena_done(&load->arena);
	free(load);
}

static void run_load_finish(struct ac_run_load *load)
{
	if (!load->is_abandoned) {
		load->kind->finish(load);
	}
	if (load->ask != NULL) {
		ac_ask_loaded(load->ask);
	}
}

static void run_load_done(struct ps_job *job)
{
	struct ac_run_load *load = (struct ac_run_load *)job;
	struct ac_run_shard *shard = load->shard;
	if (shard != NULL) {
		shard->load = NULL;
		if (load->err != RT_OK && shard->problem == NULL && load->err != RT_E_AGAIN) {
			shard->problem =
				(char *)(uintptr_t)rt_bytes_dup(rt_bytes_str(load->info.text)).data;
			rt_log(RT_LOG_ERROR, "runs", "shard %u: runs cannot be read: %s",
				load->index, load->info.text);
		}
		if (load->err != RT_OK) {
			shard->load_retry_ms = ac_runs_now_ms(shard->runs) + RETRY_MS;
		} else if (load->epoch == shard->epoch) {
			free(shard->problem);
			shard->problem = NULL;
			run_load_finish(load);
		}
		ac_run_shard_wake(shard);
	}
	run_load_free(load);
}

static void loads_unbar(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_run_shard *shard = RT_CONTAINER(post, struct ac_run_shard, barrier.post);
	(void)thread;
	shard->is_barred = false;
	ac_run_shard_wake(shard);
}

/* Chooses the shard's next disk read (a load): asks each kind of load, round-robin, until one has
 * something to read. Usually none has, so the allocated struct is kept in runs->spare for the next
 * time. */
static void loads_choose(struct ac_run_shard *shard)
{
	struct ac_runs *runs = shard->runs;
	struct ac_run_load *load = runs->spare;
	if (load == NULL) {
		load = runs->spare = RT_MUST(calloc(1, sizeof(*load)));
		rt_arena_init(&load->arena, 0, 0);
		ac_codec_init(&load->codec, runs->options.registry);
		load->allocator =
			(ProtobufCAllocator){rt_arena_alloc_for, rt_arena_free_for, &load->arena};
		load->found_end = &load->found;
	}
	load->indexed = shard->freed;
	for (uint32_t i = 0; i < KINDS; i++) {
		load->kind = kinds[(shard->turn + i) % KINDS];
		if (load->kind->prepare(shard, load)) {
			shard->turn = (uint32_t)((shard->turn + i + 1) % KINDS);
			load->shard = shard;
			load->index = shard->index;
			load->epoch = shard->epoch;
			shard->load = load;
			runs->spare = NULL;
			return;
		}
	}
	rt_arena_reset(&load->arena);
}

void ac_loads_run(struct ac_run_shard *shard)
{
	struct ac_host *host = shard->runs->host;
	if (shard->load == NULL && ac_runs_now_ms(shard->runs) >= shard->load_retry_ms) {
		loads_choose(shard);
	}
	struct ac_run_load *load = shard->load;
	if (load == NULL || load->is_running || load->indexed > shard->shard->committed) {
		return;
	}
	if (load->indexed <= ps_store_index_watermark(host->store, shard->index)) {
		load->job = (struct ps_job){.work = run_load_work,
			.done = run_load_done,
			.low_priority = load->kind == &ac_load_events};
		load->is_running = ac_host_read(host, &load->job) == RT_OK;
	} else if (!shard->is_barred) {
		shard->is_barred = true;
		shard->barrier =
			(struct ps_barrier){.post.run = loads_unbar, .thread = host->thread};
		ps_stage_barrier(host->stage, &shard->barrier);
	}
}

void ac_loads_leave(struct ac_run_shard *shard)
{
	if (shard->load != NULL && shard->load->is_running) {
		shard->load->shard = NULL;
	} else if (shard->load != NULL) {
		run_load_free(shard->load);
	}
	if (shard->runs->spare != NULL) {
		run_load_free(shard->runs->spare);
	}
	free(shard->problem);
	shard->load = shard->runs->spare = NULL;
	shard->problem = NULL;
}
