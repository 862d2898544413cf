/*
 * rewrites.c - patches entities for an erasure or a redaction. Each entity passes through these
 * stages while its calls wait. TRYING tests that the patched history still replays.
 *
 *   QUIETING --> READING --> TRYING --> WRITING --> COMMITTING
 */
#include "actors/sweep/rewrites.h"

#include "actors/entity/hold.h"
#include "actors/entity/read.h"
#include "actors/sweep/draft.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define POLL_MS    1u
#define RETRY_MS   20u
/* how long to wait for an entity's calls to end and for its history to be read */
#define PATIENT_MS 30000u
#define PAGE_BYTES (256u * 1024u)

enum rewrite_stage {
	REWRITE_CHOOSING,
	REWRITE_QUIETING,
	REWRITE_READING,
	REWRITE_TRYING,
	REWRITE_WRITING,
	REWRITE_COMMITTING
};

struct rewrite_read {
	struct ac_read read;          /* must be first, for casts */
	struct ac_rewrites *rewrites; /* NULL if it was freed during the read */
};

struct ac_rewrites {
	struct ac_rewrites_options options;
	struct rt_timer timer;
	size_t cursor;
	/* the last aggregate type for which no worker could test that a patched history still
	 * replays */
	struct rt_bytes unserved;

	enum rewrite_stage stage;
	struct ac_plan_touched *entity;
	uint64_t until_ms;
	struct rt_bytes trial;
	uint64_t written; /* log offset of the last patch record that was written */
	struct rewrite_read *reading;
	uint64_t offset; /* offset of the last record that was read */
	struct ac_draft *draft;
	struct ac_drafted drafted;
	struct ac_request *request;
};

static void rewrite_wait(struct ac_rewrites *rewrites, enum rewrite_stage stage, uint64_t ms)
{
	rewrites->stage = stage;
	rt_timer_start(rewrites->options.port->thread, &rewrites->timer, ms);
}

static void rewrite_clear(struct ac_rewrites *rewrites)
{
	ac_draft_free(rewrites->draft);
	rt_bytes_free(rewrites->drafted.patch);
	rt_bytes_free(rewrites->trial);
	rewrites->draft = NULL;
	rewrites->drafted = (struct ac_drafted){0};
	rewrites->trial = rewrites->options.shard->hold.trial = (struct rt_bytes){0};
}

/* Finishes the current entity's rewrite. ac_hold_end, which lets the entity's waiting calls run,
 * must come last: such a call may drop the shard, which frees `rewrites`. */
static void rewrite_end(struct ac_rewrites *rewrites)
{
	rewrites->entity->checked = rewrites->options.shard->tail;
	rewrite_clear(rewrites);
	rewrite_wait(rewrites, REWRITE_CHOOSING, 0);
	ac_hold_end(rewrites->options.shard, rewrites->written);
}

static void rewrite_spare(struct ac_rewrites *rewrites, const char *why, struct rt_bytes detail)
{
	rewrites->entity->is_spared = true;
	ac_plan_spare(rewrites->options.plan, rewrites->entity->pid, "it is not changed: %s%.*s",
		why, (int)detail.size, rt_bytes_chars(detail));
	rewrite_end(rewrites);
}

static struct ps_record rewrite_record(const struct ac_rewrites *rewrites)
{
	struct ac_shard *shard = rewrites->options.shard;
	return (struct ps_record){.term = shard->term,
		.kind = PS_KIND_PATCH,
		.time_ms = ac_host_wall_ms(shard->host),
		.pid = rewrites->entity->pid,
		.first_seq = rewrites->drafted.seq,
		.answer = rewrites->drafted.patch};
}

/* ---- writing ---- */

static void rewrite_write(struct ac_rewrites *rewrites)
{
	struct ac_shard *shard = rewrites->options.shard;
	struct ac_plan *plan = rewrites->options.plan;
	const struct ps_record record = rewrite_record(rewrites);
	if (plan->request->dry_run) {
		ac_plan_count_patch(plan, rewrites->entity, rewrites->drafted.events);
		plan->is_partial = plan->is_partial || rewrites->drafted.partial;
		rewrites->entity->patched = shard->tail + 1;
		rewrites->entity->patched_ms = record.time_ms;
		rewrites->entity->is_ours = true;
		rewrite_end(rewrites);
	} else if (!rewrites->options.is_open(shard)) {
		rewrite_wait(rewrites, REWRITE_WRITING, RETRY_MS);
	} else if (shard->host->read_only) {
		rewrite_spare(rewrites, "the leader is low on disk space", (struct rt_bytes){0});
	} else if (ac_shard_append(shard, &record, NULL) == 0) {
		rewrite_spare(rewrites, "the leader is short of memory", (struct rt_bytes){0});
	} else {
		rewrites->written = shard->tail;
		ac_plan_count_patch(plan, rewrites->entity, rewrites->drafted.events);
		rewrite_wait(rewrites, REWRITE_COMMITTING, POLL_MS);
	}
}

/* ---- testing the patch by a replay ---- */

/* Handles the result of the trial replay of a patched entity. TOO_LARGE counts as success: the
 * history has replayed, and only the resulting state is too large to send. */
static void rewrite_tried(void *owner, const struct ac_call *call)
{
	struct ac_rewrites *rewrites = owner;
	struct rt_bytes id;
	if (call->out.code == TROUPE__CODE__CODE_OK ||
		call->out.code == TROUPE__CODE__CODE_TOO_LARGE) {
		rewrite_write(rewrites);
	} else if (call->out.code == TROUPE__CODE__CODE_QUARANTINED) {
		rewrite_spare(rewrites, "its history would no longer replay: ", call->out.error);
	} else {
		if (ac_type_declaration(ac_registry_known(
			    rewrites->options.plan->registry, call->in.type)) != NULL) {
			ac_pid_split(rewrites->entity->pid, &rewrites->unserved, &id);
		}
		rewrite_spare(rewrites, "the change cannot be tried out: ", call->out.error);
	}
}

static void rewrite_try(struct ac_rewrites *rewrites)
{
	const struct ps_record record = rewrite_record(rewrites);
	const size_t size = ps_record_size(&record, NULL);
	struct pr_call in = {.kind = TROUPE__KIND__KIND_STATE,
		.by = rt_bytes_str(AC_TRIAL_BY),
		.trace.maker = PR_TRACE_NODE};
	ac_pid_split(record.pid, &in.type, &in.id);
	if (rt_bytes_equal(in.type, rewrites->unserved)) {
		rewrite_spare(rewrites, "no worker can try the change out", (struct rt_bytes){0});
		return;
	}
	uint8_t *trial = RT_MUST(malloc(size));
	ps_record_encode(trial, &record, NULL);
	rewrites->trial = rewrites->options.shard->hold.trial = rt_bytes_of(trial, size);
	rewrites->stage = REWRITE_TRYING;
	ac_request_send(rewrites->options.port, &rewrites->request, &in, rewrite_tried, rewrites);
}

/* ---- reading ---- */

static void rewrite_page_read(struct ac_read *read);

static void rewrite_read_history(struct ac_rewrites *rewrites)
{
	struct ac_shard *shard = rewrites->options.shard;
	struct rewrite_read *reading = rewrites->reading = RT_MUST(malloc(sizeof(*reading)));
	ac_read_init(&reading->read, shard, rewrites->entity->pid, shard->hold.hash);
	reading->rewrites = rewrites;
	reading->read.done = rewrite_page_read;
	reading->read.load.max_bytes = PAGE_BYTES;
	rewrites->stage = REWRITE_READING;
	rewrites->offset = 0;
	ac_read_start(&reading->read, shard->host);
}

static rt_err rewrite_take_page(struct ac_rewrites *rewrites, struct ac_read *read)
{
	struct rt_bytes bytes;
	uint64_t offset;
	RT_TRY(read->load.err == RT_E_AGAIN ? RT_E_FULL : read->load.err);
	for (size_t cursor = 0; ac_read_next(read, &cursor, &offset, &bytes);) {
		/* Skip a record that came twice: from the index, and as not yet indexed. */
		if (offset > rewrites->offset) {
			rewrites->offset = offset;
			RT_TRY(ac_draft_take(rewrites->draft, offset, bytes, &read->load.info));
		}
	}
	return read->load.more
		       ? RT_OK
		       : ac_draft_finish(rewrites->draft, &rewrites->drafted, &read->load.info);
}

static void rewrite_page_read(struct ac_read *read)
{
	struct ac_rewrites *rewrites = ((struct rewrite_read *)read)->rewrites;
	const rt_err err = rewrites != NULL ? rewrite_take_page(rewrites, read) : RT_E_CLOSED;
	if (err == RT_OK && read->load.more) {
		ac_read_from(read, rewrites->options.shard->host, read->load.next_seq);
		return;
	}
	const struct rt_errinfo info = read->load.info;
	const bool is_deleted = read->deleted.time_ms != 0;
	ac_read_done(read);
	free(read);
	if (rewrites == NULL) {
		return;
	}
	rewrites->reading = NULL;
	if (err == RT_E_AGAIN) {
		rewrite_read_history(rewrites);
	} else if (err == RT_E_FULL) {
		rewrite_wait(rewrites, REWRITE_QUIETING, RETRY_MS);
	} else if (err != RT_OK) {
		rewrite_spare(rewrites, "", rt_bytes_str(rt_errinfo_text(&info, err)));
	} else if (rewrites->drafted.patch.size == 0) {
		rewrite_end(rewrites);
	} else {
		const bool only_lists = rewrites->options.plan->request->lists;
		(is_deleted || only_lists ? rewrite_write : rewrite_try)(rewrites);
	}
}

static void rewrite_await_quiet(struct ac_rewrites *rewrites)
{
	struct ac_shard *shard = rewrites->options.shard;
	if (rt_thread_now_ms(shard->host->thread) > rewrites->until_ms) {
		rewrite_spare(rewrites, "it is busy, or waits for a worker", (struct rt_bytes){0});
	} else if (ac_hold_is_quiet(shard, rewrites->entity->pid)) {
		rewrite_clear(rewrites);
		rewrites->draft =
			ac_draft_new(rewrites->options.plan, rewrites->entity->pid, shard->tail);
		rewrite_read_history(rewrites);
	} else {
		rewrite_wait(rewrites, REWRITE_QUIETING, POLL_MS);
	}
}

/* ---- all entities ---- */

static void rewrite_begin(struct ac_rewrites *rewrites)
{
	rewrites->until_ms = rt_thread_now_ms(rewrites->options.port->thread) + PATIENT_MS;
	rewrite_await_quiet(rewrites);
}

static void rewrites_choose(struct ac_rewrites *rewrites)
{
	struct ac_plan_touched *entity;
	do {
		entity = ps_pid_table_next(&rewrites->options.plan->touched, &rewrites->cursor);
	} while (entity != NULL && (entity->named <= entity->checked || entity->is_spared));
	if (entity == NULL) {
		rewrites->options.done(rewrites->options.arg, rewrites->written != 0);
		return;
	}
	rewrites->entity = entity;
	ac_hold_begin(rewrites->options.shard, entity->pid);
	rewrite_begin(rewrites);
}

static void rewrites_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_rewrites *rewrites = RT_CONTAINER(timer, struct ac_rewrites, timer);
	(void)thread;
	if (rewrites->stage == REWRITE_CHOOSING) {
		rewrites_choose(rewrites);
	} else if (rewrites->stage == REWRITE_QUIETING) {
		rewrite_await_quiet(rewrites);
	} else if (rewrites->stage == REWRITE_WRITING) {
		rewrite_write(rewrites);
	} else if (rewrites->options.shard->committed < rewrites->written) {
		rewrite_wait(rewrites, REWRITE_COMMITTING, POLL_MS);
	} else {
		(rewrites->drafted.partial ? rewrite_begin : rewrite_end)(rewrites);
	}
}

struct ac_rewrites *ac_rewrites_start(const struct ac_rewrites_options *options)
{
	struct ac_rewrites *rewrites = RT_MUST(calloc(1, sizeof(*rewrites)));
	rewrites->options = *options;
	rt_timer_init(&rewrites->timer, rewrites_run);
	rewrite_wait(rewrites, REWRITE_CHOOSING, 0);
	return rewrites;
}

void ac_rewrites_free(struct ac_rewrites *rewrites)
{
	if (rewrites == NULL) {
		return;
	}
	if (rewrites->reading != NULL) {
		rewrites->reading->rewrites = NULL;
	}
	ac_request_cancel(&rewrites->request);
	rt_timer_stop(rewrites->options.port->thread, &rewrites->timer);
	rewrite_clear(rewrites);
	ac_hold_end(rewrites->options.shard, rewrites->written);
	free(rewrites);
}
