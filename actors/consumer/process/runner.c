/* runner.c - feeds events to a process manager, from commits or from the feed, and loads and saves
 * its checkpoint. */
#include "actors/consumer/process/runner.h"

#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "actors/consumer/process/runner_core.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define PAGE_BYTES   (64u * 1024u)
#define ASK_MS       5000u
#define ASK_AGAIN_MS 100u
#define AGAIN_MS     20u
#define AGAIN_MAX_MS 1000u
#define SAVE_MS      1000u
#define RELOAD_MS    1000u /* interval at which a halted shard checks for an operator's skip */
/* The checkpoint is saved after reading this many records, even if none had an event for the
 * process manager. */
#define PASSED_MAX   1000u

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

static void process_progress_saved(void *owner, const struct ac_call *call)
{
	struct ac_process_runner *runner = owner;
	bool saved = call->out.code == TROUPE__CODE__CODE_OK;
	if (!saved) {
		/* Marks the progress as unsaved, so that the save is retried later. */
		ac_process_moved(runner);
	}
	for (uint32_t i = 0; saved && i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		cursor->saved = cursor->saving > cursor->saved ? cursor->saving : cursor->saved;
	}
	ac_process_wake(runner);
}

static void process_save_progress(struct ac_process_runner *runner)
{
	uint32_t shards = runner->options.shard_count;
	Troupe__Process__Reach reach = TROUPE__PROCESS__REACH__INIT;
	reach.shards = RT_MUST(calloc(shards, sizeof(*reach.shards)));
	reach.offsets = RT_MUST(calloc(shards, sizeof(*reach.offsets)));
	for (uint32_t i = 0; i < shards; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		cursor->saving = 0;
		if (cursor->state >= AC_CURSOR_RUNNING && process_reached(cursor) > cursor->saved) {
			cursor->saving = process_reached(cursor);
			reach.shards[reach.n_shards++] = i;
			reach.offsets[reach.n_offsets++] = cursor->saving;
		}
	}
	runner->moved = false;
	if (reach.n_shards > 0) {
		ac_request_progress(&runner->port, &runner->saving, runner->jobs.process->name,
			&reach.base, process_progress_saved, runner);
	}
	free(reach.offsets);
	free(reach.shards);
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
	if (ac_example_is_taken(runner->options.registry, event->type)) {
		/* A worker has taken over this built-in example's type, so skip the event. Have the
		 * checkpoint saved, because sweeps wait for it to pass the event. */
		ac_process_moved(runner);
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

/* Returns true if the event is the first of its record. The runner stops reading only there,
 * because its position is a record's offset. */
static bool begins_record(const struct ac_projection_page *page, size_t index)
{
	const struct ac_projection_event *event = &page->events[index];
	return index == 0 || event[-1].shard != event->shard || event[-1].offset != event->offset;
}

/* Handles the events of a page from the feed. Returns false if the page is malformed. */
static bool process_take_page(struct ac_process_runner *runner, struct ac_projection_page *page,
	struct ac_poll *poll, struct rt_bytes payload, bool *out_moved)
{
	uint32_t shards = runner->options.shard_count;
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
			/* Too many commands are unfinished: skip this shard's other events, and
			 * reread them later. */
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
			const bool skips = upto[i] >= cursor->matched && upto[i] < cursor->seen;
			cursor->read = skips ? cursor->seen : upto[i];
		}
	}
	*out_moved = moved;
	return true;
}

static void process_polled(void *owner, const struct ac_call *call)
{
	struct ac_poll *poll = owner;
	struct ac_process_runner *runner = poll->runner;
	struct ac_projection_page page = {0};
	bool moved = false;
	if (runner->stopped) {
		free(poll);
		return;
	}
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		bool asked = cursor->poll == poll;
		cursor->poll = asked ? NULL : cursor->poll;
		if (!asked || cursor->state != AC_CURSOR_RUNNING || cursor->read != poll->from[i]) {
			poll->from[i] = UINT64_MAX;
		}
	}
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		runner->poll_ms = ac_process_now_ms(runner) + ASK_AGAIN_MS;
	} else if (!process_take_page(runner, &page, poll, call->out.payload, &moved)) {
		rt_log(RT_LOG_ERROR, "process", "%s: the event feed returned a malformed page",
			runner->jobs.process->name);
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MAX_MS;
	} else if (moved) {
		ac_process_moved(runner);
	} else {
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MS;
	}
	ac_projection_page_done(&page);
	free(poll);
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
	bool *wanted = RT_MUST(calloc(shards, sizeof(*wanted)));
	poll->runner = runner;
	for (uint32_t i = 0; i < shards; i++) {
		wanted[i] = wants_more(runner, &runner->cursors[i]);
		if (wanted[i]) {
			runner->cursors[i].poll = poll;
			poll->from[i] = runner->cursors[i].read;
		}
	}
	const struct ac_projection_feed_request ask = {.position = poll->from,
		.shard_count = shards,
		.shards = wanted,
		.type = process->types[1] == NULL ? process->types[0] : NULL,
		.tag = process->tag,
		.max_bytes = PAGE_BYTES};
	struct ac_request_port port = runner->port;
	port.timeout_ms = 0;
	ac_request_feed(&port, &poll->request, &ask, process_polled, poll);
	free(wanted);
}

/* ---- newly committed records ---- */
void ac_process_runner_record(struct ac_process_runner *runner, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	struct ac_shard_cursor *cursor = &runner->cursors[shard];
	ac_committed_begin(&runner->committed, shard, offset, record);
	bool has_event = ac_committed_next(&runner->committed);
	cursor->matched = has_event || offset != cursor->seen + 1 ? offset : cursor->matched;
	cursor->seen = offset;
	if (cursor->read + 1 != offset || cursor->poll != NULL || runner->stopped ||
		(has_event && (!process_is_free(runner, cursor) ||
				      ac_example_is_changing(runner->options.registry)))) {
		return; /* The record is read from the feed later. */
	}
	for (; has_event && cursor->state == AC_CURSOR_RUNNING;
		has_event = ac_committed_next(&runner->committed)) {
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
		/* Have the checkpoint saved, or a restart would read these records again. */
		ac_process_moved(runner);
		ac_process_wake(runner);
	}
}

/* ---- the starting position ---- */
/* A process manager that has no checkpoint yet gets an empty one, and begins with the first
 * event. */
static void process_progress_loaded(void *owner, const struct ac_call *call)
{
	struct ac_process_runner *runner = owner;
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	runner->stalled = false;
	if (progress != NULL) {
		troupe__process__progress__free_unpacked(runner->jobs.progress, NULL);
		runner->jobs.progress = progress;
		ac_process_restart_skipped(runner);
	}
	for (uint32_t i = 0; progress != NULL && i < runner->options.shard_count; i++) {
		struct ac_shard_cursor *cursor = &runner->cursors[i];
		if (cursor->state == AC_CURSOR_LOADING) {
			cursor->state = AC_CURSOR_RUNNING;
			cursor->read = cursor->saved =
				i < progress->n_offsets ? progress->offsets[i] : 0;
		}
	}
	runner->ask_ms = progress != NULL ? 0 : ac_process_now_ms(runner) + ASK_AGAIN_MS;
	runner->reload_ms = ac_process_now_ms(runner) + RELOAD_MS;
	ac_process_wake(runner);
}

/* ---- the main loop ---- */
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
	if (ask && runner->loading == NULL && runner->ask_ms <= now) {
		ac_request_stored_progress(&runner->port, &runner->loading,
			runner->jobs.process->name, process_progress_loaded, runner);
	} else if (ask && runner->loading == NULL) {
		wake_at(runner, runner->ask_ms);
	}
	if (poll && runner->poll_ms <= now) {
		poll_feed(runner);
	} else if (poll) {
		wake_at(runner, runner->poll_ms);
	}
	if (runner->moved && runner->saving == NULL && runner->save_ms <= now) {
		process_save_progress(runner);
	} else if (runner->moved && runner->saving == NULL) {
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

/* ---- life cycle ---- */
struct ac_process_runner *ac_process_runner_new(
	const struct ac_processes_options *options, const struct troupe_process *process)
{
	struct ac_process_runner *runner = RT_MUST(calloc(1, sizeof(*runner)));
	runner->post.run = process_work;
	runner->options = *options;
	runner->port = (struct ac_request_port){
		options->thread, options->submit, options->arg, ASK_MS, false};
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
		ac_process_runner_leave(runner, i);
	}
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
	cursor->poll = NULL; /* Ignore the response to a read from an earlier leadership. */
	ac_process_wake(runner);
}

void ac_process_runner_leave(struct ac_process_runner *runner, uint32_t shard)
{
	struct ac_shard_cursor *cursor = &runner->cursors[shard];
	runner->halted -= cursor->state == AC_CURSOR_HALTED;
	free(cursor->why);
	cursor->why = NULL;
	cursor->state = AC_CURSOR_NOT_LEADING;
	ac_process_drop_all(runner, cursor);
}

void ac_process_runner_stop(struct ac_process_runner *runner)
{
	runner->stopped = true;
	ac_request_cancel(&runner->loading);
	ac_request_cancel(&runner->saving);
	rt_timer_stop(runner->options.thread, &runner->beat);
}
