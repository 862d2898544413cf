/*
 * steps.c - matches the steps of a run against the event's journal.
 *
 * A run claims the journal's entries one by one. A step that it does not find there is new and gets
 * its own slot, unless it may be a changed form of an entry that is still unclaimed. In that case
 * the call gets BUSY for a while, because a concurrent branch may yet claim that entry. After that,
 * the run counts as differing.
 */
#include "actors/consumer/process/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/process/job.h"
#include "actors/consumer/process/journal.h"
#include "actors/entity/reply.h"
#include "actors/system/progress.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

#define HOLD_MS      5000u
#define BUSY_MS      20u
#define RESULT_MAX   (128u * 1024u)
#define REQUESTS_MAX 4096u
#define KINDS        2u /* that a run numbers: AC_SLOT_COMMAND and AC_SLOT_STEP */

/* A command or recorded step of this run. */
struct step {
	Troupe__Journal__Entry *entry; /* NULL: its call has not come */
	int slot;                      /* that it has claimed; -1: none yet */
	uint64_t held_ms;              /* since when it has waited; 0: it has not */
};

/* A call that has no answer yet. */
struct request {
	struct request *next;
	struct ac_call *call;
	enum ac_slot_kind kind;
	uint32_t number;
	const char *malformed; /* NULL: it is not */
	size_t result_size;    /* 0: it is no Record */
	uint8_t result[];
};

struct ac_steps {
	struct ac_journal journal;
	struct rt_post post;
	bool posted, loaded, freed;
	bool held; /* a call was told to wait since the journal was last advanced */
	char process[PR_TYPE_MAX + 1];
	uint64_t time_ms;
	struct {
		struct step *at; /* by number */
		uint32_t count, cap;
	} steps[KINDS];
	struct request *requests, **requests_end;
	uint32_t request_count, commands;
	char difference[640]; /* empty: none */
};

static void steps_advance(struct ac_steps *steps);

static void steps_journal_answered(struct ac_journal *journal)
{
	steps_advance(RT_CONTAINER(journal, struct ac_steps, journal));
}

static void steps_posted(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_steps *steps = RT_CONTAINER(post, struct ac_steps, post);
	(void)thread;
	steps->posted = false;
	steps_advance(steps);
}

/* Advances after the posts that wait now, so that calls which came together are seen together. */
static void steps_schedule(struct ac_steps *steps)
{
	if (!steps->posted && steps->journal.in_flight == 0) {
		steps->posted = true;
		steps->post = (struct rt_post){.run = steps_posted};
		rt_thread_post(steps->journal.port->thread, &steps->post);
	}
}

static void steps_init_journal(struct ac_journal *journal, const struct ac_steps_port *port,
	const struct ac_steps_event *event, void (*answered)(struct ac_journal *journal))
{
	const struct ac_process_step place = {.offset = event->offset,
		.shard = event->shard,
		.index = event->index,
		.key = ac_process_key(event->process)};
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	ac_job_command_id(&place, 0, event->history, id);
	ac_journal_init(journal, port, id, answered);
}

struct ac_steps *ac_steps_new(const struct ac_steps_port *port, const struct ac_steps_event *event)
{
	struct ac_steps *steps = RT_MUST(calloc(1, sizeof(*steps)));
	steps_init_journal(&steps->journal, port, event, steps_journal_answered);
	snprintf(steps->process, sizeof(steps->process), "%s", event->process);
	steps->time_ms = event->time_ms;
	steps->requests_end = &steps->requests;
	return steps;
}

static void steps_release(struct ac_steps *steps)
{
	for (uint32_t kind = 0; kind < KINDS; kind++) {
		for (uint32_t i = 0; i < steps->steps[kind].count; i++) {
			ac_entry_free(steps->steps[kind].at[i].entry);
		}
		free(steps->steps[kind].at);
	}
	ac_journal_done(&steps->journal);
	free(steps);
}

void ac_steps_free(struct ac_steps *steps)
{
	if (steps == NULL) {
		return;
	}
	steps->freed = true;
	if (steps->requests != NULL) {
		steps_schedule(steps);
	} else if (!steps->posted && steps->journal.in_flight == 0) {
		steps_release(steps);
	}
}

/* ---- differences ---- */
static bool steps_is_continued(struct ac_steps *steps)
{
	return ac_journal_slot(&steps->journal, AC_SLOT_CONTINUE, 0)->state == AC_SLOT_FILLED;
}

static void steps_differ(struct ac_steps *steps, const Troupe__Journal__Entry *now,
	const Troupe__Journal__Entry *before, bool done)
{
	char added[AC_ENTRY_TEXT], missing[AC_ENTRY_TEXT];
	ac_entry_describe(now, before, added);
	ac_entry_describe(before, NULL, missing);
	snprintf(steps->difference, sizeof(steps->difference),
		"this run differs from an earlier one: it has %s, which %s, where that had %s, "
		"which may have taken effect. Deploy the earlier code, or %s: troupe process "
		"continue %s %s, or leave out the rest of the event: troupe process skip %s %s",
		added, done ? "is done" : "is held back", missing, done ? "accept both" : "do both",
		steps->process, steps->journal.cause, steps->process, steps->journal.cause);
}

/* An entry of which the step may be a changed form, or NULL. That is also an entry which another
 * step has claimed as merely similar: which of the two steps it stands for is not known. */
static const Troupe__Journal__Entry *steps_find_conflict(
	const struct ac_steps *steps, enum ac_slot_kind kind, const struct step *step)
{
	const Troupe__Journal__Entry *found = NULL;
	for (uint32_t i = 0; found == NULL && i < steps->journal.slots[kind].end; i++) {
		const struct ac_slot *slot = &steps->journal.slots[kind].at[i];
		if (slot->entry == NULL || !ac_entry_is_related(slot->entry, step->entry)) {
			continue;
		}
		const Troupe__Journal__Entry *claimer =
			slot->claim == 0 ? NULL : steps->steps[kind].at[slot->claim - 1].entry;
		if (claimer == NULL ||
			(ac_entry_compare(slot->entry, claimer) != AC_ENTRY_SAME &&
				ac_entry_compare(slot->entry, step->entry) != AC_ENTRY_OTHER &&
				ac_entry_compare(claimer, step->entry) != AC_ENTRY_SAME)) {
			found = slot->entry;
		}
	}
	return found;
}

/* The entry of that bit of Entry.unclaimed, if it is unclaimed now. */
static const Troupe__Journal__Entry *steps_unclaimed(const struct ac_steps *steps, size_t bit)
{
	if (bit / KINDS >= steps->journal.slots[bit % KINDS].end) {
		return NULL;
	}
	const struct ac_slot *slot = &steps->journal.slots[bit % KINDS].at[bit / KINDS];
	return slot->claim == 0 ? slot->entry : NULL;
}

/* An entry that was unclaimed when this one was written, and still is. */
static const Troupe__Journal__Entry *steps_find_replaced(
	const struct ac_steps *steps, const Troupe__Journal__Entry *entry)
{
	for (size_t bit = 0; bit < 8 * entry->unclaimed.len; bit++) {
		if ((entry->unclaimed.data[bit / 8] >> bit % 8 & 1) != 0 &&
			steps_unclaimed(steps, bit) != NULL) {
			return steps_unclaimed(steps, bit);
		}
	}
	return NULL;
}

/* The journal remembers what was new beside what, so a repeated run differs like the first. */
const char *ac_steps_difference(struct ac_steps *steps, bool done)
{
	done = done && !steps_is_continued(steps);
	for (uint32_t kind = 0; done && kind < KINDS; kind++) {
		for (uint32_t i = 0; i < steps->journal.slots[kind].end; i++) {
			const struct ac_slot *slot = &steps->journal.slots[kind].at[i];
			const Troupe__Journal__Entry *replaced =
				slot->claim != 0 ? steps_find_replaced(steps, slot->entry) : NULL;
			if (replaced != NULL && steps->difference[0] == '\0') {
				steps_differ(steps, slot->entry, replaced, true);
			}
		}
	}
	return steps->difference[0] != '\0' ? steps->difference : NULL;
}

uint32_t ac_steps_commands(const struct ac_steps *steps)
{
	return steps->commands;
}

/* ---- slots ---- */
static void steps_claim(struct ac_steps *steps, enum ac_likeness likeness)
{
	for (const struct request *at = steps->requests; at != NULL; at = at->next) {
		if (at->malformed != NULL) {
			continue;
		}
		struct step *step = &steps->steps[at->kind].at[at->number];
		if (step->slot >= 0) {
			continue;
		}
		step->slot = ac_journal_find(&steps->journal, at->kind, step->entry, likeness);
		if (step->slot >= 0) {
			steps->journal.slots[at->kind].at[step->slot].claim = at->number + 1;
			steps->commands += at->kind == AC_SLOT_COMMAND;
		}
	}
}

static void steps_write(
	struct ac_steps *steps, enum ac_slot_kind kind, uint32_t slot, const struct step *step)
{
	uint8_t bits[KINDS * AC_JOURNAL_SLOTS / 8] = {0};
	Troupe__Journal__Entry entry = *step->entry;
	uint32_t commands = steps->journal.slots[AC_SLOT_COMMAND].end;
	uint32_t recorded = steps->journal.slots[AC_SLOT_STEP].end;
	entry.unclaimed.data = bits;
	for (size_t bit = 0; bit < (size_t)KINDS * (commands > recorded ? commands : recorded);
		bit++) {
		if (steps_unclaimed(steps, bit) != NULL) {
			bits[bit / 8] |= (uint8_t)(1u << bit % 8);
			entry.unclaimed.len = bit / 8 + 1;
		}
	}
	ac_journal_write(&steps->journal, kind, slot, &entry);
}

/* Has the call of an earlier number not come yet? */
static bool steps_is_early(const struct ac_steps *steps, const struct request *request)
{
	bool early = false;
	for (uint32_t i = 0; !early && i < request->number; i++) {
		early = steps->steps[request->kind].at[i].entry == NULL;
	}
	return early;
}

/* For a step that is not in the journal. Returns true if the call has its response. */
static bool steps_add(struct ac_steps *steps, const struct request *request, struct step *step)
{
	struct ac_journal *journal = &steps->journal;
	const Troupe__Journal__Entry *conflict =
		steps_is_continued(steps) ? NULL : steps_find_conflict(steps, request->kind, step);
	uint64_t now_ms = rt_thread_now_ms(journal->port->thread) + 1;
	uint32_t slot = journal->slots[request->kind].end;
	/* Unchanged code keeps its numbers, which older nodes have used without a journal. */
	if (conflict != NULL || (request->number > slot && steps_is_early(steps, request))) {
		step->held_ms = step->held_ms != 0 ? step->held_ms : now_ms;
		if (now_ms - step->held_ms < HOLD_MS) {
			steps->held = true;
			ac_call_fail_retry(request->call, TROUPE__CODE__CODE_BUSY, BUSY_MS,
				"this step waits for the other steps of the run; retry shortly");
			return true;
		}
	}
	if (request->number < slot &&
		ac_journal_slot(journal, request->kind, request->number)->state == AC_SLOT_FREE) {
		slot = request->number;
	}
	if (conflict != NULL) {
		steps_differ(steps, step->entry, conflict, false);
	} else if (slot == AC_JOURNAL_SLOTS) {
		snprintf(steps->difference, sizeof(steps->difference),
			"the runs for this event have over %u different steps; troupe process skip "
			"%s %s leaves out the rest",
			AC_JOURNAL_SLOTS, steps->process, journal->cause);
	} else {
		steps_write(steps, request->kind, slot, step);
		return false;
	}
	ac_call_refuse(
		request->call, TROUPE__CODE__CODE_REFUSED, steps->difference, (struct rt_bytes){0});
	return true;
}

/* ---- answers ---- */
/* The event's time is part of the key: after a restore, or in another cluster, a different event
 * may stand in the same place. */
static void steps_make_key(const struct ac_steps *steps, const struct step *step, char out[33])
{
	uint64_t place = rt_hash(steps->journal.id, AC_JOURNAL_ID);
	uint64_t name = rt_hash(step->entry->name.data, step->entry->name.len);
	snprintf(out, 33, "%016" PRIx64 "%016" PRIx64, rt_hash_mix(place + rt_hash_mix(name)),
		rt_hash_mix(name + rt_hash_mix(steps->time_ms)));
}

/* For a step that has its slot. Returns true if the call has its response. */
static bool steps_answer(struct ac_steps *steps, struct request *request, const struct step *step)
{
	Troupe__Consumers__Stepped stepped = TROUPE__CONSUMERS__STEPPED__INIT;
	struct ac_journal *journal = &steps->journal;
	uint32_t slot = (uint32_t)step->slot;
	uint8_t id[AC_JOURNAL_ID];
	char key[33];
	if (request->kind == AC_SLOT_COMMAND) {
		ac_journal_command_id(journal, slot, id);
		stepped.command_id = (ProtobufCBinaryData){sizeof(id), id};
		ac_reply_message(request->call, &stepped.base);
		return true;
	}
	if (request->result_size > 0) {
		Troupe__Journal__Entry entry = TROUPE__JOURNAL__ENTRY__INIT;
		entry.result = (ProtobufCBinaryData){request->result_size, request->result};
		ac_journal_write(journal, AC_SLOT_RESULT, slot, &entry);
	}
	if (!ac_journal_read(journal, AC_SLOT_RESULT, slot)) {
		return false;
	}
	const Troupe__Journal__Entry *recorded =
		ac_journal_slot(journal, AC_SLOT_RESULT, slot)->entry;
	if (recorded != NULL) {
		stepped.result = recorded->result;
	}
	steps_make_key(steps, step, key);
	stepped.key = key;
	ac_reply_message(request->call, &stepped.base);
	return true;
}

/* Is a call before this one, and still waiting, for the same step? */
static bool steps_is_repeat(const struct ac_steps *steps, const struct request *request)
{
	const struct request *at = steps->requests;
	while (at != request && (at->kind != request->kind || at->number != request->number)) {
		at = at->next;
	}
	return at != request;
}

/* Returns true if the call has its response. */
static bool steps_decide(struct ac_steps *steps, struct request *request, bool loaded)
{
	struct ac_call *call = request->call;
	if (steps->freed) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"the delivery of this event to the worker has ended");
	} else if (request->malformed != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", request->malformed);
	} else if (steps->journal.failure != 0) {
		ac_journal_fail_call(&steps->journal, call);
	} else if (steps->difference[0] != '\0' && request->result_size == 0) {
		ac_call_refuse(
			call, TROUPE__CODE__CODE_REFUSED, steps->difference, (struct rt_bytes){0});
	} else {
		struct step *step = &steps->steps[request->kind].at[request->number];
		return step->slot >= 0 ? steps_answer(steps, request, step)
				       : loaded && !steps_is_repeat(steps, request) &&
						 steps_add(steps, request, step);
	}
	return true;
}

/* True: all of the journal is known. Otherwise the rest is queued to be read. */
static bool steps_load(struct ac_steps *steps)
{
	struct ac_journal *journal = &steps->journal;
	bool known = ac_journal_read_all(journal, AC_SLOT_COMMAND);
	known = ac_journal_read_all(journal, AC_SLOT_STEP) && known;
	if (journal->slots[AC_SLOT_COMMAND].end + journal->slots[AC_SLOT_STEP].end > 0) {
		known = ac_journal_read(journal, AC_SLOT_CONTINUE, 0) && known;
	}
	return known;
}

static void steps_advance(struct ac_steps *steps)
{
	const struct ac_steps_port *port = steps->journal.port;
	struct ac_calls answered = {0};
	struct ac_call *call;
	/* Slots are only written at the end, so a write tells what other runs have added. One that
	 * failed leaves its slot unknown. */
	if (steps->journal.failure != 0) {
		steps->loaded = false;
	} else if (!steps->loaded && !steps->freed) {
		steps->loaded = steps_load(steps);
	}
	if (steps->loaded) {
		steps_claim(steps, AC_ENTRY_SAME);
		steps_claim(steps, AC_ENTRY_SIMILAR);
	}
	steps->requests_end = &steps->requests;
	for (struct request *request; (request = *steps->requests_end) != NULL;) {
		if (steps_decide(steps, request, steps->loaded)) {
			*steps->requests_end = request->next;
			steps->request_count--;
			ac_calls_add(&answered, request->call);
			free(request);
		} else {
			steps->requests_end = &request->next;
		}
	}
	struct ac_slot *mark = ac_journal_slot(&steps->journal, AC_SLOT_CONTINUE, 0);
	if (steps->held && mark->state == AC_SLOT_FREE) {
		mark->state = AC_SLOT_UNKNOWN; /* An operator may decide while a step waits. */
		steps->loaded = false;
	}
	steps->held = false;
	(void)ac_journal_flush(&steps->journal);
	if (steps->freed) {
		steps_release(steps);
	}
	while ((call = ac_calls_take(&answered)) != NULL) {
		port->answered(port->arg, call);
	}
}

/* ---- calls ---- */
static struct request *steps_add_request(struct ac_steps *steps, struct ac_call *call,
	enum ac_slot_kind kind, uint32_t number, size_t result_size)
{
	struct request *request = RT_MUST(calloc(1, sizeof(*request) + result_size));
	*request = (struct request){.call = call, .kind = kind, .number = number};
	if (number >= AC_JOB_COMMANDS_MAX) {
		request->malformed =
			"field number: a run may have at most 1000 commands and 1000 steps";
	} else if (steps->request_count >= REQUESTS_MAX) {
		request->malformed =
			"more than 4096 calls are waiting for one delivery of an event";
	}
	steps->request_count++;
	*steps->requests_end = request;
	steps->requests_end = &request->next;
	steps_schedule(steps);
	return request;
}

static const char *steps_check_name(const struct ac_steps *steps, struct rt_bytes name)
{
	if (name.size == 0 || name.size > PR_ID_MAX) {
		return "field name: the name of a step must have 1 to 128 bytes";
	}
	for (uint32_t i = 0; i < steps->steps[AC_SLOT_STEP].count; i++) {
		const Troupe__Journal__Entry *entry = steps->steps[AC_SLOT_STEP].at[i].entry;
		if (entry != NULL &&
			rt_bytes_equal(name, rt_bytes_of(entry->name.data, entry->name.len))) {
			return "field name: another step of this run has that name; in a loop, put "
			       "the item into the name";
		}
	}
	return NULL;
}

void ac_steps_step(
	struct ac_steps *steps, const Troupe__Consumers__Step *step, struct ac_call *call)
{
	enum ac_slot_kind kind = step->type[0] != '\0' ? AC_SLOT_COMMAND : AC_SLOT_STEP;
	struct request *request = steps_add_request(steps, call, kind, step->number, 0);
	struct pr_call what = {.name = rt_bytes_str(step->name)};
	if (request->malformed != NULL) {
		return;
	}
	RT_ARRAY_GROW(steps->steps[kind].at, steps->steps[kind].cap, step->number + 1);
	while (steps->steps[kind].count <= step->number) {
		steps->steps[kind].at[steps->steps[kind].count++] = (struct step){.slot = -1};
	}
	if (steps->steps[kind].at[step->number].entry != NULL) {
		return; /* The call was sent again. */
	}
	if (kind == AC_SLOT_STEP) {
		request->malformed = steps_check_name(steps, what.name);
	} else {
		what.type = rt_bytes_str(step->type);
		what.id = rt_bytes_str(step->id);
		what.payload = rt_bytes_of(step->payload.data, step->payload.len);
		what.json = step->json;
	}
	if (request->malformed == NULL) {
		steps->steps[kind].at[step->number].entry = ac_entry_new(&what);
	}
}

void ac_steps_record(
	struct ac_steps *steps, const Troupe__Consumers__Record *record, struct ac_call *call)
{
	size_t size = record->result.len <= RESULT_MAX ? record->result.len : 0;
	struct request *request =
		steps_add_request(steps, call, AC_SLOT_STEP, record->number, size);
	if (size == 0) {
		request->malformed =
			"field result: the result of a step must have 1 byte to 128 KiB";
	} else if (record->number >= steps->steps[AC_SLOT_STEP].count ||
		   steps->steps[AC_SLOT_STEP].at[record->number].slot < 0) {
		request->malformed =
			"field number: no Step call with that number has succeeded in this run";
	} else {
		request->result_size = size;
		memcpy(request->result, record->result.data, size);
	}
}

/* ---- troupe process continue ---- */
struct continuing {
	struct ac_journal journal; /* first */
	struct ac_call *call;
	void (*done)(void *arg, struct ac_call *call);
	void *arg;
};

static void steps_continued(struct ac_journal *journal)
{
	struct continuing *continuing = (struct continuing *)journal;
	continuing->call->out.code = TROUPE__CODE__CODE_OK;
	if (journal->failure != 0) {
		ac_journal_fail_call(journal, continuing->call);
	}
	ac_journal_done(journal);
	continuing->done(continuing->arg, continuing->call);
	free(continuing);
}

void ac_steps_continue(const struct ac_steps_port *port, const struct ac_steps_event *event,
	struct ac_call *call, void (*done)(void *arg, struct ac_call *call), void *arg)
{
	struct continuing *continuing = RT_MUST(malloc(sizeof(*continuing)));
	*continuing = (struct continuing){.call = call, .done = done, .arg = arg};
	steps_init_journal(&continuing->journal, port, event, steps_continued);
	ac_journal_write(&continuing->journal, AC_SLOT_CONTINUE, 0, NULL);
	(void)ac_journal_flush(&continuing->journal);
}
