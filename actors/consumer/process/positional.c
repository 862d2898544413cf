/* positional.c - batches the commands that a process manager sends for one event, compares each
 * with the command that the entity "$journal" has recorded under the same number, and holds back
 * those that differ. */
#include "actors/consumer/process/positional.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/content_hash.h"
#include "actors/consumer/process/journal.h"
#include "actors/consumer/process/runner_core.h"
#include "actors/system/journal_type.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

#define BUCKETS     1024u
#define EVENT_BYTES 14u /* a command id's prefix that names the process manager and the event */
/* position, in a command id, of the high byte of the event's index; ac_positional_exempt sets the
 * bit MARK there */
#define MARK_BYTE   12u
#define MARK        0x80u
#define NOTES_MAX   16u
/* how long an error stays in the status; longer than the second between a sender's retries */
#define NOTE_MS     5000u
#define NOTE_TEXT   512u
#define RETRY_MS    500u

struct command {
	struct ac_call *call;
	Troupe__Journal__Entry *entry;
	uint32_t number;
};

/* The commands that a process manager has sent for one event. They are compared in batches with the
 * commands that the entity type "$journal" has recorded for the event (positional.h). Each batch
 * reads those entries anew. */
struct check {
	struct ac_journal journal; /* first */
	struct rt_post post;
	struct check *next, **bucket;
	struct ac_positional *positional;
	struct ac_calls waiting; /* the commands that wait for the next batch */
	struct command *batch;
	uint32_t count;
};

/* A hash table of one shard thread's checks in progress. Each check compares the commands for one
 * event with "$journal" (positional.h). */
struct table {
	struct ac_request_port port;
	struct check *buckets[BUCKETS];
};

/* A command that is being posted to the shard thread that checks all commands for the same
 * event. */
struct arrival {
	struct rt_post post; /* first */
	struct ac_positional *positional;
	struct ac_call *call;
};

struct ac_positional {
	struct ac_positional_options options;
	struct table *tables;
	uv_mutex_t mutex; /* for the notes */
	struct note {
		uint8_t event[EVENT_BYTES];
		uint64_t until_ms;
		char text[NOTE_TEXT];
	} notes[NOTES_MAX];
};

struct ac_positional *ac_positional_new(const struct ac_positional_options *options)
{
	struct ac_positional *positional = RT_MUST(calloc(1, sizeof(*positional)));
	uint32_t threads = rt_system_thread_count(options->system);
	positional->options = *options;
	positional->tables = RT_MUST(calloc(threads, sizeof(*positional->tables)));
	for (uint32_t i = 0; i < threads; i++) {
		positional->tables[i].port =
			(struct ac_request_port){.thread = rt_system_thread(options->system, i),
				.submit = options->submit,
				.arg = options->arg};
	}
	int failed = uv_mutex_init(&positional->mutex);
	RT_ASSERT(failed == 0);
	return positional;
}

void ac_positional_free(struct ac_positional *positional)
{
	if (positional != NULL) {
		uv_mutex_destroy(&positional->mutex);
		free(positional->tables);
		free(positional);
	}
}

/* ---- what operators see ---- */
/* Keeps the call's error, so that it is shown in the node's alerts. One error is kept for each
 * event that a process manager handles, for at most NOTES_MAX events; further errors are
 * dropped. */
static void positional_note(struct ac_positional *positional, const struct ac_call *call)
{
	uint64_t now_ms = rt_clock_now_ms();
	struct note *note = NULL;
	uv_mutex_lock(&positional->mutex);
	for (struct note *at = positional->notes; at < positional->notes + NOTES_MAX; at++) {
		if (memcmp(at->event, call->in.command_id.data, EVENT_BYTES) == 0) {
			note = at;
			break;
		}
		note = note == NULL && at->until_ms <= now_ms ? at : note;
	}
	if (note != NULL) {
		memcpy(note->event, call->in.command_id.data, EVENT_BYTES);
		note->until_ms = now_ms + NOTE_MS;
		snprintf(note->text, sizeof(note->text), "%.*s", RT_BYTES_ARG(call->out.error));
	}
	uv_mutex_unlock(&positional->mutex);
}

bool ac_positional_add_alerts(struct ac_positional *positional, bool first, struct pr_buffer *out)
{
	uint64_t now_ms = rt_clock_now_ms();
	uv_mutex_lock(&positional->mutex);
	for (struct note *at = positional->notes; at < positional->notes + NOTES_MAX; at++) {
		char text[NOTE_TEXT + 32];
		if (at->until_ms > now_ms) {
			snprintf(text, sizeof(text), "A process manager is stalled: %s", at->text);
			pr_buffer_str(out, first ? "" : ",");
			pr_buffer_json_string(out, rt_bytes_str(text));
			first = false;
		}
	}
	uv_mutex_unlock(&positional->mutex);
	return first;
}

bool ac_positional_is_process_command(const struct pr_call *in)
{
	struct ac_process_step event;
	return in->settled && in->content == AC_CONTENT_GIVEN &&
	       in->kind == TROUPE__KIND__KIND_COMMAND && !rt_bytes_is(in->type, AC_JOURNAL_TYPE) &&
	       ac_job_command_parse_id(in->command_id, in->depends_on, &event);
}

void ac_positional_review(struct ac_positional *positional, struct ac_call *call)
{
	if ((call->out.code != TROUPE__CODE__CODE_BAD_REQUEST &&
		    call->out.code != TROUPE__CODE__CODE_TOO_LARGE) ||
		!ac_positional_is_process_command(&call->in) ||
		ac_job_command_has_bad_target(&call->in)) {
		return;
	}
	char command[AC_ENTRY_TEXT];
	Troupe__Journal__Entry *entry = ac_entry_new(
		&(struct pr_call){.type = call->in.type, .id = call->in.id, .name = call->in.name});
	ac_entry_describe(entry, NULL, command);
	ac_entry_free(entry);
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		"%s, for the event at %.*s, is malformed: %.*s", command,
		RT_BYTES_ARG(call->in.depends_on), RT_BYTES_ARG(call->out.error));
	positional_note(positional, call);
}

/* ---- one batch ---- */
static const Troupe__Journal__Entry *check_entry(struct check *check, uint32_t slot)
{
	return ac_journal_slot(&check->journal, AC_SLOT_COMMAND, slot)->entry;
}

static bool check_has(struct check *check, enum ac_slot_kind mark)
{
	return ac_journal_slot(&check->journal, mark, 0)->state == AC_SLOT_FILLED;
}

static bool check_fits(struct check *check, const struct command *command)
{
	const Troupe__Journal__Entry *entry = check_entry(check, command->number);
	return entry != NULL && ac_entry_compare(entry, command->entry) != AC_ENTRY_OTHER;
}

/* Queues the reads and writes of the "$journal" entity that are needed to compare this batch of
 * commands with those recorded earlier for the same event. Returns false if it queued any. */
static bool check_read(struct check *check)
{
	struct ac_journal *journal = &check->journal;
	bool contested = false, all_fit = true;
	for (struct command *at = check->batch; at < check->batch + check->count; at++) {
		if (at->number == 0) {
			/* This is the event's first command, so no earlier one can have differed
			 * from its stored slot. Write without reading. */
			ac_journal_write(journal, AC_SLOT_COMMAND, 0, at->entry);
		} else if (!ac_journal_read(journal, AC_SLOT_COMMAND, at->number)) {
			(void)ac_journal_read(journal, AC_SLOT_CONTESTED, 0);
		}
		all_fit = all_fit && check_fits(check, at);
		contested = contested ||
			    (check_entry(check, at->number) != NULL && !check_fits(check, at));
	}
	if (journal->queued.count > 0 || all_fit) {
		return all_fit;
	}
	if (contested) {
		ac_journal_write(journal, AC_SLOT_CONTESTED, 0, NULL);
	}
	if (contested || check_has(check, AC_SLOT_CONTESTED)) {
		(void)ac_journal_read(journal, AC_SLOT_CONTINUE, 0);
		(void)ac_journal_read_all(journal, AC_SLOT_COMMAND);
	}
	return journal->queued.count == 0;
}

/* Returns the other command number under which "$journal" has stored this command, or -1. Searches
 * only after some command for the event has differed from the one stored under its number, which
 * suggests that changed code has shifted the numbers. */
static int check_find_shifted(struct check *check, const struct command *command)
{
	if (!check_has(check, AC_SLOT_CONTESTED)) {
		return -1;
	}
	int slot = ac_journal_find(&check->journal, AC_SLOT_COMMAND, command->entry, AC_ENTRY_SAME);
	return slot >= 0 ? slot
			 : ac_journal_find(&check->journal, AC_SLOT_COMMAND, command->entry,
				   AC_ENTRY_SIMILAR);
}

/* Queues a write to "$journal" for each command of the batch that is not recorded there yet, under
 * its own number or another. */
static void check_write(struct check *check)
{
	struct ac_journal *journal = &check->journal;
	for (struct command *at = check->batch; at < check->batch + check->count; at++) {
		uint32_t end = journal->slots[AC_SLOT_COMMAND].end;
		if (check_fits(check, at) || check_find_shifted(check, at) >= 0) {
			continue;
		}
		if (ac_journal_slot(journal, AC_SLOT_COMMAND, at->number)->state == AC_SLOT_FREE) {
			ac_journal_write(journal, AC_SLOT_COMMAND, at->number, at->entry);
		} else if (check_has(check, AC_SLOT_CONTINUE) && end < AC_JOURNAL_SLOTS) {
			ac_journal_write(journal, AC_SLOT_COMMAND, end, at->entry);
		}
	}
}

static void check_hold_back(struct check *check, const struct command *command, int shifted)
{
	const Troupe__Journal__Entry *entry = check_entry(check, command->number);
	char now[AC_ENTRY_TEXT], before[AC_ENTRY_TEXT];
	ac_entry_describe(command->entry, entry, now);
	if (entry != NULL) {
		ac_entry_describe(entry, NULL, before);
	} else {
		snprintf(before, sizeof(before), "the same as its command %d", shifted + 1);
	}
	ac_call_fail_retry(command->call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		"this run differs from an earlier one: its command %u is %s, where that had %s. "
		"Deploy the earlier code, or send the new commands as well: troupe process "
		"continue NAME %s",
		command->number + 1, now, before, check->journal.cause);
	positional_note(check->positional, command->call);
}

static void check_decide(struct check *check, const struct command *command)
{
	struct ac_call *call = command->call;
	if (check_fits(check, command)) {
		return;
	}
	if (check->journal.failure != 0) {
		if (check->journal.failure != TROUPE__CODE__CODE_NOT_FOUND) {
			ac_journal_fail_call(&check->journal, call);
		}
		return;
	}
	int shifted = check_find_shifted(check, command);
	if (shifted < 0 || !check_has(check, AC_SLOT_CONTINUE)) {
		check_hold_back(check, command, shifted);
		return;
	}
	ac_journal_command_id(&check->journal, (uint32_t)shifted, call->made_id);
	call->in.command_id = rt_bytes_of(call->made_id, AC_JOURNAL_ID);
}

static void check_advance(struct ac_journal *journal);

static void check_begin(struct rt_thread *thread, struct rt_post *post)
{
	struct check *check = RT_CONTAINER(post, struct check, post);
	(void)thread;
	check->count = check->waiting.count;
	check->batch = RT_MUST(calloc(check->count, sizeof(*check->batch)));
	for (struct command *at = check->batch; at < check->batch + check->count; at++) {
		at->call = ac_calls_take(&check->waiting);
		at->entry = ac_entry_new(&at->call->in);
		at->number = ac_job_command_number(at->call->in.command_id);
	}
	check_advance(&check->journal);
}

/* Starts the check only after the work that is queued on the thread, so that commands that arrived
 * together are checked as one batch. */
static void check_schedule(struct check *check, const struct ac_request_port *port)
{
	ac_journal_init(
		&check->journal, port, check->waiting.first->in.command_id.data, check_advance);
	check->post = (struct rt_post){.run = check_begin};
	rt_thread_post(port->thread, &check->post);
}

static void check_advance(struct ac_journal *journal)
{
	struct check *check = (struct check *)journal;
	const struct ac_positional_options *options = &check->positional->options;
	if (journal->failure == 0) {
		if (check_read(check)) {
			check_write(check);
		}
		if (ac_journal_flush(journal)) {
			return;
		}
	}
	for (struct command *at = check->batch; at < check->batch + check->count; at++) {
		check_decide(check, at);
		ac_entry_free(at->entry);
		options->checked(options->arg, at->call);
	}
	free(check->batch);
	ac_journal_done(journal);
	if (check->waiting.count > 0) {
		check_schedule(check, journal->port);
		return;
	}
	struct check **at = check->bucket;
	while (*at != check) {
		at = &(*at)->next;
	}
	*at = check->next;
	free(check);
}

/* ---- calls ---- */
static void positional_arrive(struct rt_thread *thread, struct rt_post *post)
{
	struct arrival arrival = *(struct arrival *)post;
	struct table *table = &arrival.positional->tables[rt_thread_index(thread)];
	const uint8_t *id = arrival.call->in.command_id.data;
	struct check **bucket = &table->buckets[(rt_hash(id, EVENT_BYTES) >> 32) % BUCKETS];
	struct check *check = *bucket;
	free(post);
	while (check != NULL && (memcmp(check->journal.id, id, EVENT_BYTES) != 0 ||
					check->journal.id[15] >> 2 != id[15] >> 2)) {
		check = check->next;
	}
	if (check != NULL) {
		ac_calls_add(&check->waiting, arrival.call);
		return;
	}
	check = RT_MUST(malloc(sizeof(*check)));
	*check =
		(struct check){.next = *bucket, .bucket = bucket, .positional = arrival.positional};
	*bucket = check;
	ac_calls_add(&check->waiting, arrival.call);
	check_schedule(check, &table->port);
}

void ac_positional_exempt(uint8_t *command_id)
{
	command_id[MARK_BYTE] |= MARK;
}

bool ac_positional_take(struct ac_positional *positional, struct ac_call *call)
{
	/* Only the commands of process managers are checked against the entity type "$journal"
	 * (journal.h), and not those of the built-in process managers. */
	if (call->done == ac_process_command_answered ||
		!ac_positional_is_process_command(&call->in)) {
		return false;
	}
	if ((call->in.command_id.data[MARK_BYTE] & MARK) != 0) {
		memmove(call->made_id, call->in.command_id.data, AC_JOURNAL_ID);
		call->made_id[MARK_BYTE] &= (uint8_t)~MARK;
		call->in.command_id = rt_bytes_of(call->made_id, AC_JOURNAL_ID);
		return false;
	}
	struct rt_system *system = positional->options.system;
	uint64_t hash = rt_hash(call->in.command_id.data, EVENT_BYTES);
	struct arrival *arrival = RT_MUST(malloc(sizeof(*arrival)));
	*arrival = (struct arrival){
		.post.run = positional_arrive, .positional = positional, .call = call};
	rt_thread_post(rt_system_thread(system, (uint32_t)(hash % rt_system_thread_count(system))),
		&arrival->post);
	return true;
}
