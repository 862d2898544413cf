/* runner.c - feeds events to a process manager, from commits or from the feed, and loads and saves
 * its checkpoint. */
#include "actors/process/runner.h"

#include <stdlib.h>
#include <string.h>

#include "actors/contract/progress.h"
#include "actors/process/runner_core.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define PAGE_BYTES   (64u * 1024u)
#define ASK_MS       5000u
#define ASK_AGAIN_MS 100u
#define AGAIN_MS     20u
#define AGAIN_MAX_MS 1000u
#define SAVE_MS      1000u
#define RELOAD_MS    1000u  /* while a shard is halted: asks whether the event is to be skipped */
#define PASSED_MAX   10000u /* offsets of other events after which the place is kept */

/* ---- time ---- */
uint64_t ac_process_now_ms(const struct ac_process_runner *runner)
{
	return rt_thread_now_ms(runner->options.thread);
}

void ac_process_wake(struct ac_process_runner *runner)
{
	if (!runner->posted && !runner->stopped) {
		runner->posted = true;
		runner->post.next = NULL;
		rt_thread_post(runner->options.thread, &runner->post);
	}
}

static void wake_at(struct ac_process_runner *runner, uint64_t at_ms)
{
	if (at_ms < runner->beat_ms) {
		uint64_t now = ac_process_now_ms(runner);
		runner->beat_ms = at_ms;
		rt_timer_start(
			runner->options.thread, &runner->beat, at_ms > now ? at_ms - now : 0);
	}
}

/* ---- calls ---- */
static void process_call_done(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_internal_call *internal =
		(struct ac_internal_call *)RT_CONTAINER(post, struct ac_call, post);
	(void)thread;
	if (!internal->runner->stopped) {
		internal->done(internal->runner, internal);
	}
	ac_call_clear(&internal->call);
	free(internal->payload);
	free(internal);
}

void ac_process_post_back(struct ac_process_runner *runner, struct ac_call *call,
	void (*run)(struct rt_thread *, struct rt_post *))
{
	call->post = (struct rt_post){.run = run};
	rt_thread_post(runner->options.thread, &call->post);
}

static void process_call_answered(struct ac_call *call)
{
	ac_process_post_back(((struct ac_internal_call *)call)->runner, call, process_call_done);
}

/* Sends internal->call. `message` is its payload, or NULL for none. */
static void process_call_send(struct ac_process_runner *runner, struct ac_internal_call *internal,
	const ProtobufCMessage *message)
{
	if (message != NULL) {
		internal->payload =
			RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
		size_t size = protobuf_c_message_pack(message, internal->payload);
		internal->call.in.payload = rt_bytes_of(internal->payload, size);
	}
	internal->runner = runner;
	internal->call.done = process_call_answered;
	runner->options.submit(runner->options.arg, &internal->call);
}

/* Sends a command or query to the entity that keeps this process manager's progress. */
static void ask_progress(struct ac_process_runner *runner, struct ac_internal_call *internal,
	uint32_t kind, const char *name, const ProtobufCMessage *message)
{
	internal->call.in = (struct pr_call){.kind = kind,
		.type = rt_bytes_str(AC_PROGRESS_TYPE),
		.id = rt_bytes_str(runner->jobs.process->name),
		.name = rt_bytes_str(name)};
	internal->call.deadline_ms = ac_process_now_ms(runner) + ASK_MS;
	process_call_send(runner, internal, message);
}

/* ---- the checkpoint ---- */
void ac_process_moved(struct ac_process_runner *runner)
{
	if (!runner->moved) {
		runner->moved = true;
		runner->save_ms = ac_process_now_ms(runner) + SAVE_MS;
	}
}

/* Returns the offset up to which all events have been handled. */
static uint64_t process_reached(const struct ac_shard_cursor *cursor)
{
	const struct ac_job *first = TAILQ_FIRST(&cursor->jobs->list);
	return first != NULL ? first->event.offset - 1 : cursor->read;
}

static void process_progress_saved(
	struct ac_process_runner *runner, struct ac_internal_call *internal)
{
	const struct ac_progress_save *saving = (const struct ac_progress_save *)internal;
	bool saved = internal->call.out.code == TROUPE__CODE__CODE_OK;
	runner->saving = false;
	if (!saved) {
		ac_process_moved(runner); /* Again, later. */
	}
	for (size_t i = 0; saved && i < saving->reach.n_shards; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[saving->reach.shards[i]];
		cursor->saved =
			saving->offsets[i] > cursor->saved ? saving->offsets[i] : cursor->saved;
	}
	ac_process_wake(runner);
}

static void process_save_progress(struct ac_process_runner *runner)
{
	uint32_t shards = runner->options.shard_count;
	struct ac_progress_save *saving = RT_MUST(
		calloc(1, sizeof(*saving) + shards * (sizeof(uint64_t) + sizeof(uint32_t))));
	Troupe__Process__Reach *reach = &saving->reach;
	troupe__process__reach__init(reach);
	reach->offsets = saving->offsets;
	reach->shards = (uint32_t *)(void *)(saving->offsets + shards);
	for (uint32_t i = 0; i < shards; i++) {
		const struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (cursor->state >= AC_CURSOR_RUNNING && process_reached(cursor) > cursor->saved) {
			reach->shards[reach->n_shards++] = i;
			reach->offsets[reach->n_offsets++] = process_reached(cursor);
		}
	}
	runner->moved = false;
	if (reach->n_shards == 0) {
		free(saving);
		return;
	}
	saving->internal.done = process_progress_saved;
	runner->saving = true;
	ask_progress(runner, &saving->internal, TROUPE__KIND__KIND_COMMAND, "Reach", &reach->base);
}

/* ---- the feed ---- */
static void process_take_event(
	struct ac_process_runner *runner, const struct ac_projection_event *event)
{
	const struct troupe_process *process = runner->jobs.process;
	struct ac_shard_cursor *cursor = &runner->cursors[event->shard];
	struct rt_errinfo info = {0};
	struct ac_job *job = NULL;
	if (!ac_projection_event_is(event, process->types, process->tag)) {
		return;
	}
	if (ac_job_queue_newest(&runner->job_queue, event) != NULL) {
		ac_process_add_job(runner, ac_job_new(event));
		return;
	}
	runner->events++;
	ac_process_moved(runner);
	if (ac_job_react(&runner->jobs, event, &job, &info) != RT_OK) {
		if (!ac_process_is_skipped(runner, event, &info)) {
			cursor->read = event->offset - 1;
			ac_process_halt(runner, event, &info);
		}
		if (job != NULL) {
			ac_job_free(job);
		}
	} else if (job != NULL) {
		ac_process_add_job(runner, job);
	}
}

/* The events of a record are taken together: there is capacity for all or for none. */
static bool begins_record(const struct ac_projection_page *page, size_t index)
{
	const struct ac_projection_event *event = &page->events[index];
	return index == 0 || event[-1].shard != event->shard || event[-1].offset != event->offset;
}

/* False: the page cannot be read. */
static bool process_take_page(struct ac_process_runner *runner, struct ac_projection_page *page,
	struct ac_poll *poll, bool *out_moved)
{
	uint32_t shards = runner->options.shard_count;
	struct rt_bytes payload = poll->internal.call.out.payload;
	uint8_t *bytes = RT_MUST(malloc(payload.size + 1));
	RT_ASSERT(shards > 0);
	memcpy(bytes, payload.data, payload.size);
	uint64_t *upto = page->upto = RT_MUST(calloc(shards, sizeof(*upto)));
	if (ac_projection_page_read(page, bytes, payload.size) != RT_OK ||
		!pr_position_parse(page->position, upto, shards)) {
		return false;
	}
	bool moved = false;
	for (size_t i = 0; i < page->count; i++) {
		const struct ac_projection_event *event = &page->events[i];
		if (event->shard >= shards || poll->from[event->shard] == UINT64_MAX ||
			runner->cursors[event->shard].state != AC_CURSOR_RUNNING) {
			continue;
		}
		if (runner->jobs.open >= AC_PROCESS_COMMANDS && begins_record(page, i)) {
			/* At the limit: the rest of the shard is read again later. */
			runner->cursors[event->shard].read = event->offset - 1;
			poll->from[event->shard] = UINT64_MAX;
			moved = true;
		} else {
			process_take_event(runner, event);
		}
	}
	for (uint32_t i = 0; i < shards; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (poll->from[i] != UINT64_MAX && cursor->state == AC_CURSOR_RUNNING) {
			moved = moved || upto[i] > cursor->read;
			cursor->read = upto[i];
		}
	}
	*out_moved = moved;
	return true;
}

static void process_polled(struct ac_process_runner *runner, struct ac_internal_call *internal)
{
	struct ac_poll *poll = (struct ac_poll *)internal;
	struct ac_projection_page page = {0};
	bool moved = false;
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		bool asked = cursor->poll == poll;
		cursor->poll = asked ? NULL : cursor->poll;
		if (!asked || cursor->state != AC_CURSOR_RUNNING || cursor->read != poll->from[i]) {
			poll->from[i] = UINT64_MAX;
		}
	}
	if (internal->call.out.code != TROUPE__CODE__CODE_OK) {
		runner->poll_ms = ac_process_now_ms(runner) + ASK_AGAIN_MS;
	} else if (!process_take_page(runner, &page, poll, &moved)) {
		rt_log(RT_LOG_ERROR, "process", "%s: a page of the feed cannot be read",
			runner->jobs.process->name);
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MAX_MS;
	} else if (moved) {
		ac_process_moved(runner);
	} else {
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MS;
	}
	ac_projection_page_done(&page);
	ac_process_wake(runner);
}

static bool process_is_free(
	const struct ac_process_runner *runner, const struct ac_shard_cursor *cursor)
{
	return runner->job_queue.count < AC_PROCESS_ALL &&
	       runner->jobs.open < AC_PROCESS_COMMANDS && cursor->state == AC_CURSOR_RUNNING &&
	       cursor->poll == NULL && cursor->jobs->count < AC_PROCESS_WINDOW &&
	       cursor->jobs->bytes < AC_PROCESS_BYTES;
}

static bool wants_more(const struct ac_process_runner *runner, const struct ac_shard_cursor *cursor)
{
	return process_is_free(runner, cursor) && cursor->read < cursor->head;
}

/* Reads the feed of all shards that have more events, and capacity for them. */
static void poll_feed(struct ac_process_runner *runner)
{
	const struct troupe_process *process = runner->jobs.process;
	uint32_t shards = runner->options.shard_count;
	struct ac_poll *poll = RT_MUST(calloc(1, sizeof(*poll) + shards * sizeof(uint64_t)));
	uint32_t *wanted = RT_MUST(calloc(shards, sizeof(*wanted)));
	char *position = RT_MUST(malloc(PR_POSITION_MAX(shards)));
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	for (uint32_t i = 0; i < shards; i++) {
		if (wants_more(runner, &runner->cursors[i])) {
			runner->cursors[i].poll = poll;
			poll->from[i] = runner->cursors[i].read;
			wanted[request.n_shards++] = i;
		}
	}
	pr_position_print(poll->from, shards, position);
	request.position = position;
	request.shards = wanted;
	request.max_bytes = PAGE_BYTES;
	if (process->types[1] == NULL) {
		request.type = (char *)(uintptr_t)process->types[0];
	}
	if (process->tag != NULL) {
		request.tag = (char *)(uintptr_t)process->tag;
	}
	poll->internal.done = process_polled;
	poll->internal.call.in.kind = TROUPE__KIND__KIND_FEED;
	process_call_send(runner, &poll->internal, &request.base);
	free(wanted);
	free(position);
}

/* ---- what is committed now ---- */
void ac_process_runner_record(struct ac_process_runner *runner, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	struct ac_shard_cursor *cursor = &runner->cursors[shard];
	if (cursor->read + 1 != offset || !process_is_free(runner, cursor) || runner->stopped) {
		return; /* The record is read from the feed later. */
	}
	ac_committed_begin(&runner->committed, shard, offset, record);
	while (cursor->state == AC_CURSOR_RUNNING && ac_committed_next(&runner->committed)) {
		process_take_event(runner, &runner->committed.event);
		ac_process_wake(runner);
	}
	if (cursor->state == AC_CURSOR_RUNNING) {
		cursor->read = offset;
	}
}

void ac_process_runner_committed(struct ac_process_runner *runner, uint32_t shard, uint64_t upto)
{
	struct ac_shard_cursor *cursor = &runner->cursors[shard];
	cursor->head = upto;
	if (wants_more(runner, cursor)) {
		ac_process_wake(runner);
	} else if (cursor->state == AC_CURSOR_RUNNING && TAILQ_EMPTY(&cursor->jobs->list) &&
		   !runner->moved && cursor->read > cursor->saved + PASSED_MAX) {
		ac_process_moved(runner); /* Else all of it is read again after a restart. */
		ac_process_wake(runner);
	}
}

/* ---- where to begin ---- */
static void process_load_fork_points(
	struct ac_process_runner *runner, const Troupe__Process__Progress *progress)
{
	struct ac_jobs *jobs = &runner->jobs;
	uint32_t shards = runner->options.shard_count;
	if (jobs->fork_count == progress->n_parted) {
		return;
	}
	free(jobs->fork_points);
	jobs->fork_points =
		RT_MUST(calloc(progress->n_parted * shards + 1, sizeof(*jobs->fork_points)));
	jobs->shard_count = shards;
	jobs->fork_count = (uint32_t)progress->n_parted;
	for (size_t i = 0; i < progress->n_parted; i++) {
		const Troupe__Process__Parted *parted = progress->parted[i];
		for (size_t k = 0; k < shards && k < parted->n_offsets; k++) {
			jobs->fork_points[i * shards + k] = parted->offsets[k];
		}
	}
}

static void process_progress_loaded(
	struct ac_process_runner *runner, struct ac_internal_call *internal)
{
	const struct ac_call *call = &internal->call;
	Troupe__Process__Progress *progress = NULL;
	struct rt_bytes payload = call->out.payload;
	runner->asking = runner->stalled = false;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		progress =
			pr_validate_unpack(&troupe__process__progress__descriptor, NULL, payload);
	}
	if (progress != NULL) {
		process_load_fork_points(runner, progress);
		ac_process_learn_skips(runner, progress);
	}
	/* NOT_FOUND: it has kept no progress yet, and begins with the first event. */
	bool known = progress != NULL || call->out.code == TROUPE__CODE__CODE_NOT_FOUND;
	for (uint32_t i = 0; known && i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (cursor->state == AC_CURSOR_LOADING) {
			cursor->state = AC_CURSOR_RUNNING;
			cursor->read = cursor->saved = progress != NULL && i < progress->n_offsets
							       ? progress->offsets[i]
							       : 0;
		}
	}
	runner->ask_ms = known ? 0 : ac_process_now_ms(runner) + ASK_AGAIN_MS;
	runner->reload_ms = ac_process_now_ms(runner) + RELOAD_MS;
	ac_process_wake(runner);
}

static void process_load_progress(struct ac_process_runner *runner)
{
	struct ac_internal_call *internal = RT_MUST(calloc(1, sizeof(*internal)));
	internal->done = process_progress_loaded;
	runner->asking = true;
	ask_progress(runner, internal, TROUPE__KIND__KIND_QUERY, "Offsets", NULL);
}

/* ---- turns ---- */
static void process_work(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_process_runner *runner = (struct ac_process_runner *)post;
	uint64_t now = rt_thread_now_ms(thread);
	bool ask = false;
	bool poll = false;
	runner->posted = false;
	if (runner->stopped) {
		return;
	}
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		ask = ask || runner->cursors[i].state == AC_CURSOR_LOADING;
		poll = poll || wants_more(runner, &runner->cursors[i]);
	}
	if (runner->retry_ms <= now) {
		ac_process_take_due_retries(runner);
	}
	if (runner->halted > 0 && !ask && runner->reload_ms > now) {
		wake_at(runner, runner->reload_ms);
	}
	ask = ask || ((runner->halted > 0 || runner->stalled) && runner->reload_ms <= now);
	ac_process_send_out(runner);
	if (ask && !runner->asking && runner->ask_ms <= now) {
		process_load_progress(runner);
	} else if (ask && !runner->asking) {
		wake_at(runner, runner->ask_ms);
	}
	if (poll && runner->poll_ms <= now) {
		poll_feed(runner);
	} else if (poll) {
		wake_at(runner, runner->poll_ms);
	}
	if (runner->moved && !runner->saving && runner->save_ms <= now) {
		process_save_progress(runner);
	} else if (runner->moved && !runner->saving) {
		wake_at(runner, runner->save_ms);
	}
	wake_at(runner, runner->retry_ms);
}

static void process_beat(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_process_runner *runner = RT_CONTAINER(timer, struct ac_process_runner, beat);
	(void)thread;
	runner->beat_ms = UINT64_MAX;
	ac_process_wake(runner);
}

/* ---- life ---- */
struct ac_process_runner *ac_process_runner_new(
	const struct ac_processes_options *options, const struct troupe_process *process)
{
	struct ac_process_runner *runner = RT_MUST(calloc(1, sizeof(*runner)));
	runner->post.run = process_work;
	runner->options = *options;
	runner->beat_ms = runner->retry_ms = UINT64_MAX;
	rt_timer_init(&runner->beat, process_beat);
	ac_committed_init(&runner->committed, process);
	ac_jobs_init(&runner->jobs, process, options->registry, ac_process_command_answered);
	ac_job_queue_init(&runner->job_queue, options->shard_count);
	runner->cursors = RT_MUST(calloc(options->shard_count, sizeof(*runner->cursors)));
	for (uint32_t i = 0; i < options->shard_count; i++) {
		runner->cursors[i].jobs = &runner->job_queue.shards[i];
	}
	return runner;
}

void ac_process_runner_free(struct ac_process_runner *runner)
{
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		ac_process_clear_halt(runner, &runner->cursors[i]);
		ac_process_drop_all(runner, &runner->cursors[i]);
	}
	troupe__process__progress__free_unpacked(runner->progress, NULL);
	for (struct ac_job_command *cmd = runner->retries, *next; cmd != NULL; cmd = next) {
		next = cmd->next_retry;
		ac_process_release_job(cmd->job);
	}
	struct ac_call *call;
	while ((call = ac_calls_take(&runner->jobs.fresh)) != NULL) {
		ac_process_release_job(((struct ac_job_command *)call)->job);
	}
	ac_jobs_done(&runner->jobs);
	ac_committed_done(&runner->committed);
	ac_job_queue_done(&runner->job_queue);
	free(runner->cursors);
	free(runner);
}

void ac_process_runner_lead(struct ac_process_runner *runner, uint32_t shard, uint64_t upto)
{
	struct ac_shard_cursor *cursor = &runner->cursors[shard];
	RT_ASSERT(cursor->state == AC_CURSOR_NOT_LEADING && TAILQ_EMPTY(&cursor->jobs->list));
	cursor->state = AC_CURSOR_LOADING;
	cursor->head = upto;
	cursor->poll = NULL; /* The answer to a poll from before is of no use. */
	ac_process_wake(runner);
}

void ac_process_runner_leave(struct ac_process_runner *runner, uint32_t shard)
{
	ac_process_clear_halt(runner, &runner->cursors[shard]);
	runner->cursors[shard].state = AC_CURSOR_NOT_LEADING;
	ac_process_drop_all(runner, &runner->cursors[shard]);
}

void ac_process_runner_stop(struct ac_process_runner *runner)
{
	runner->stopped = true;
	rt_timer_stop(runner->options.thread, &runner->beat);
}
