/*
 * journal.h - what a process manager has done for one event, as stored in "$journal".
 *
 * Slot n says what the command with the number n in its id is. It is written before that command
 * is sent and never changes, so an id stands for one command whatever code runs later. An entry
 * does not say whether its command was sent. Recorded steps and their results have slots too.
 *
 * This object caches the slots. Its owner queues reads and writes, flushes them, and looks at the
 * slots again when all are answered. Another run may write at the same time: then a slot holds
 * that run's entry after the write.
 *
 * Threads: the port's worker.
 */
#ifndef ACTORS_PROCESS_JOURNAL_H
#define ACTORS_PROCESS_JOURNAL_H

#include "actors/process/entry.h"
#include "actors/process/steps.h"

#define AC_JOURNAL_SLOTS 1024u /* a command id has ten bits for the number */
#define AC_JOURNAL_ID    16u

enum ac_slot_kind {
	AC_SLOT_COMMAND,
	AC_SLOT_STEP,
	AC_SLOT_RESULT, /* of the step in the same slot */
	/* These have slot 0 only, and their entry is empty. */
	AC_SLOT_CONTINUE,  /* an operator has accepted the differences */
	AC_SLOT_CONTESTED, /* a positional sender has differed from the journal */
	AC_SLOT_KINDS
};

enum ac_slot_state {
	AC_SLOT_UNKNOWN,
	AC_SLOT_READING,
	AC_SLOT_WRITING,
	AC_SLOT_FREE,
	AC_SLOT_FILLED
};

struct ac_slot {
	enum ac_slot_state state;
	uint32_t claim;                /* the owner's; 0 at first */
	Troupe__Journal__Entry *entry; /* NULL unless it is filled */
};

struct ac_journal {
	const struct ac_steps_port *port;
	uint8_t id[AC_JOURNAL_ID]; /* of the event's command 0 */
	char entity[8], cause[28]; /* cause: "SHARD:OFFSET" */
	struct {
		struct ac_slot *at;
		uint32_t count, cap;
		uint32_t end; /* behind the last slot that is filled or being written */
	} slots[AC_SLOT_KINDS];
	struct ac_calls queued;
	uint32_t in_flight;
	/* Of a call since the last flush that was not decided; its slot is unknown again. NOT_FOUND:
	 * a node without "$journal" leads the shard. */
	uint32_t failure;
	char why[200];
	void (*answered)(struct ac_journal *journal);
};

/* id: that of any command of the event. answered: all that was flushed is answered. */
void ac_journal_init(struct ac_journal *journal, const struct ac_steps_port *port,
	const uint8_t id[AC_JOURNAL_ID], void (*answered)(struct ac_journal *journal));
void ac_journal_done(struct ac_journal *journal); /* nothing is queued or in flight */
/* The id of the command in that slot. */
void ac_journal_command_id(
	const struct ac_journal *journal, uint32_t slot, uint8_t out[AC_JOURNAL_ID]);

/* The pointer lasts until the next call with a higher slot of that kind. */
struct ac_slot *ac_journal_slot(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* True: the slot is known to be free or filled. Otherwise it is queued to be read. */
bool ac_journal_read(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* Likewise for all slots of commands, or of steps. */
bool ac_journal_read_all(struct ac_journal *journal, enum ac_slot_kind kind);
/* entry: copied; NULL: an empty one. */
void ac_journal_write(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot,
	const Troupe__Journal__Entry *entry);
/* Submits what is queued, and clears `failure`. False: nothing was queued. */
bool ac_journal_flush(struct ac_journal *journal);

/* The first unclaimed slot whose entry is at least so like this one, or -1. */
int ac_journal_find(const struct ac_journal *journal, enum ac_slot_kind kind,
	const Troupe__Journal__Entry *entry, enum ac_likeness likeness);

#endif
