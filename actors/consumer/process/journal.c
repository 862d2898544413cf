/* journal.c - reads and writes the slots that record a process manager's commands and steps for one
 * event, through calls to the entity type "$journal". */
#include "actors/consumer/process/journal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/content_hash.h"
#include "actors/system/journal_type.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

/* The number of "$journal" entities. A hash modulo this number selects the entity that stores an
 * event's entries, so never change the number. */
#define ENTITIES    1024u
/* Size of the part of a command id that identifies the triggering event: the hash of the process
 * manager's name, the shard and the offset. */
#define PLACE_BYTES 12u
#define CALL_MS     5000u
#define OLD_LEADER  "an older node leads its shard; finish the upgrade of the nodes"

struct journal_call {
	struct ac_call call; /* first */
	struct ac_journal *journal;
	enum ac_slot_kind kind;
	uint32_t slot;
	uint8_t id[AC_JOURNAL_ID + 1];
	uint8_t payload[];
};

void ac_journal_init(struct ac_journal *journal, const struct ac_request_port *port,
	const uint8_t id[AC_JOURNAL_ID], void (*answered)(struct ac_journal *journal))
{
	*journal = (struct ac_journal){.port = port, .answered = answered};
	memcpy(journal->id, id, AC_JOURNAL_ID);
	ac_journal_command_id(journal, 0, journal->id);
	snprintf(journal->entity, sizeof(journal->entity), "%u",
		(unsigned)(rt_hash(id, PLACE_BYTES) % ENTITIES));
	snprintf(journal->cause, sizeof(journal->cause), "%u:%" PRIu64,
		(unsigned)ps_get_u16(id + 4), ps_get_u64(id + 4) & ((UINT64_C(1) << 48) - 1));
}

void ac_journal_done(struct ac_journal *journal)
{
	RT_ASSERT(journal->in_flight == 0 && journal->queued.count == 0);
	for (uint32_t kind = 0; kind < AC_SLOT_KINDS; kind++) {
		for (uint32_t i = 0; i < journal->slots[kind].count; i++) {
			ac_entry_free(journal->slots[kind].at[i].entry);
		}
		free(journal->slots[kind].at);
	}
}

void ac_journal_command_id(
	const struct ac_journal *journal, uint32_t slot, uint8_t out[AC_JOURNAL_ID])
{
	memmove(out, journal->id, AC_JOURNAL_ID);
	out[14] = (uint8_t)slot;
	out[15] = (uint8_t)((out[15] & ~3u) | slot >> 8);
}

struct ac_slot *ac_journal_slot(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot)
{
	RT_ASSERT(slot < AC_JOURNAL_SLOTS);
	RT_ARRAY_GROW(journal->slots[kind].at, journal->slots[kind].cap, slot + 1);
	while (journal->slots[kind].count <= slot) {
		journal->slots[kind].at[journal->slots[kind].count++] = (struct ac_slot){0};
	}
	return &journal->slots[kind].at[slot];
}

static void journal_extend(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot)
{
	if (slot >= journal->slots[kind].end) {
		journal->slots[kind].end = slot + 1;
	}
}

static void journal_take_answer(struct rt_thread *thread, struct rt_post *post)
{
	struct journal_call *own = (struct journal_call *)RT_CONTAINER(post, struct ac_call, post);
	struct ac_journal *journal = own->journal;
	struct ac_slot *slot = ac_journal_slot(journal, own->kind, own->slot);
	const struct pr_answer *answer = &own->call.out;
	(void)thread;
	if (answer->code == TROUPE__CODE__CODE_OK) {
		slot->entry = pr_validate_unpack_large(
			&troupe__journal__entry__descriptor, NULL, answer->payload);
	}
	if (slot->entry != NULL) {
		slot->state = AC_SLOT_FILLED;
		journal_extend(journal, own->kind, own->slot);
	} else if (answer->code == TROUPE__CODE__CODE_REFUSED && slot->state == AC_SLOT_READING) {
		slot->state = AC_SLOT_FREE;
	} else {
		bool is_old = answer->code == TROUPE__CODE__CODE_NOT_FOUND;
		slot->state = AC_SLOT_UNKNOWN;
		journal->failure = is_old ? answer->code : TROUPE__CODE__CODE_UNAVAILABLE;
		struct rt_bytes why = is_old ? rt_bytes_str(OLD_LEADER) : answer->error;
		snprintf(journal->why, sizeof(journal->why), "%.*s", RT_BYTES_ARG(why));
	}
	ac_call_clear(&own->call);
	free(own);
	if (--journal->in_flight == 0) {
		journal->answered(journal);
	}
}

static void journal_call_done(struct ac_call *call)
{
	call->post = (struct rt_post){.run = journal_take_answer};
	rt_thread_post(((struct journal_call *)call)->journal->port->thread, &call->post);
}

/* Queues a call to the "$journal" entity, whose numbered slots record the commands and steps for
 * one event. The call writes `entry` to the slot or, if `entry` is NULL, reads the slot. */
static void journal_queue(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot,
	const Troupe__Journal__Entry *entry)
{
	size_t size = entry != NULL ? troupe__journal__entry__get_packed_size(entry) : 0;
	struct journal_call *own = RT_MUST(calloc(1, sizeof(*own) + size));
	if (entry != NULL) {
		troupe__journal__entry__pack(entry, own->payload);
	}
	own->journal = journal;
	own->kind = kind;
	own->slot = slot;
	/* The write that records a command in "$journal" uses that command's own id, by which a
	 * backup keeps or drops the write and the command together. */
	ac_journal_command_id(journal, slot, own->id);
	own->id[AC_JOURNAL_ID] = (uint8_t)kind;
	if (kind == AC_SLOT_CONTINUE) {
		/* An operator's `continue` names only the event's shard and offset, so zero the
		 * rest of the id. */
		memset(own->id + PLACE_BYTES, 0, AC_JOURNAL_ID - PLACE_BYTES);
	}
	own->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_JOURNAL_TYPE),
		.id = rt_bytes_str(journal->entity),
		.name = rt_bytes_str(entry != NULL ? "Put" : "Get"),
		.payload = rt_bytes_of(own->payload, size),
		.command_id = rt_bytes_of(own->id, AC_JOURNAL_ID + (kind != AC_SLOT_COMMAND)),
		.depends_on = rt_bytes_str(entry != NULL ? journal->cause : ""),
		.settled = entry != NULL,
		.content = AC_CONTENT_GIVEN};
	own->call.deadline_ms = rt_thread_now_ms(journal->port->thread) + CALL_MS;
	own->call.done = journal_call_done;
	ac_calls_add(&journal->queued, &own->call);
}

bool ac_journal_read(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot)
{
	struct ac_slot *found = ac_journal_slot(journal, kind, slot);
	if (found->state == AC_SLOT_UNKNOWN) {
		found->state = AC_SLOT_READING;
		journal_queue(journal, kind, slot, NULL);
	}
	return found->state >= AC_SLOT_FREE;
}

/* Reads all slots of this kind. Their number is not stored, so this reads until it finds a free
 * slot. For commands it takes two free slots to mark the end, because the commands of old SDK
 * packages (positional.h) may arrive out of order and leave a gap. */
bool ac_journal_read_all(struct ac_journal *journal, enum ac_slot_kind kind)
{
	uint32_t end = journal->slots[kind].end, count = journal->slots[kind].count;
	uint32_t wanted = end + (kind == AC_SLOT_COMMAND ? 2 : 1);
	bool known = true;
	if (count < wanted && end == count) {
		/* All slots read so far are filled, so read twice as many, to find the end in few
		 * round trips. */
		wanted += end;
	}
	for (uint32_t i = 0; i < wanted && i < AC_JOURNAL_SLOTS; i++) {
		known = ac_journal_read(journal, kind, i) && known;
	}
	return known;
}

void ac_journal_write(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot,
	const Troupe__Journal__Entry *entry)
{
	static const Troupe__Journal__Entry empty = TROUPE__JOURNAL__ENTRY__INIT;
	struct ac_slot *found = ac_journal_slot(journal, kind, slot);
	if (found->state == AC_SLOT_UNKNOWN || found->state == AC_SLOT_FREE) {
		found->state = AC_SLOT_WRITING;
		journal_extend(journal, kind, slot);
		journal_queue(journal, kind, slot, entry != NULL ? entry : &empty);
	}
}

bool ac_journal_flush(struct ac_journal *journal)
{
	struct ac_calls calls = journal->queued;
	RT_ASSERT(journal->in_flight == 0);
	journal->queued = (struct ac_calls){0};
	journal->in_flight = calls.count;
	journal->failure = 0;
	if (calls.count > 0) {
		journal->port->submit(journal->port->arg, calls.first);
	}
	return calls.count > 0;
}

void ac_journal_fail_call(const struct ac_journal *journal, struct ac_call *call)
{
	ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
		"cannot reach the process manager's stored operations for event %s: %s",
		journal->cause, journal->why);
}

int ac_journal_find(const struct ac_journal *journal, enum ac_slot_kind kind,
	const Troupe__Journal__Entry *entry, enum ac_likeness likeness)
{
	for (uint32_t i = 0; i < journal->slots[kind].end; i++) {
		const struct ac_slot *slot = &journal->slots[kind].at[i];
		if (slot->entry != NULL && slot->claim == 0 &&
			ac_entry_compare(slot->entry, entry) >= likeness) {
			return (int)i;
		}
	}
	return -1;
}
