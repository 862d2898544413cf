/*
 * journal.h - a client of the built-in entity type "$journal", which records the commands and steps
 * that a process manager has begun for one event. Nodes before 0.19.0 wrote it while the feature
 * `runs` was off, and runs/adoption.c reads those entries. This node adds commands only through
 * positional.h.
 *
 * Slot n identifies the command that has the number n in its id. The slot is written before the
 * command is sent, and never changes, so an id stands for one command whatever code runs later. An
 * entry does not say whether its command was actually sent. Recorded steps and their results have
 * slots too.
 *
 * A struct ac_journal caches the slots of one event. Its owner queues reads and writes, flushes
 * them, and looks at the slots again when all have completed. The first write of a slot wins, so
 * after a write the slot may hold the entry of another sender.
 *
 * Threads: the thread of the port that ac_journal_init gets.
 */
#ifndef ACTORS_CONSUMER_PROCESS_JOURNAL_H
#define ACTORS_CONSUMER_PROCESS_JOURNAL_H

#include "actors/consumer/feed/request.h"
#include "actors/consumer/process/entry.h"

#define AC_JOURNAL_SLOTS 1024u /* a command id has ten bits for the slot number */
#define AC_JOURNAL_ID    16u

enum ac_slot_kind {
	AC_SLOT_COMMAND,
	AC_SLOT_STEP,
	AC_SLOT_RESULT, /* the result of the step with the same slot number */
	/* The following kinds are flags. They use only slot 0, and their entry is empty. */
	AC_SLOT_CONTINUE,  /* an operator has accepted the differences between runs */
	AC_SLOT_CONTESTED, /* a command of an old SDK (positional.h) has differed from its slot */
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
	/* for the owner's use; 0 until the owner has matched the slot */
	uint32_t claim;
	Troupe__Journal__Entry *entry; /* NULL unless the slot is AC_SLOT_FILLED */
};

struct ac_journal {
	const struct ac_request_port *port;
	uint8_t id[AC_JOURNAL_ID]; /* the id of the event's command number 0 */
	char entity[8], cause[28]; /* id of the "$journal" entity, and the event's "SHARD:OFFSET" */
	struct {
		struct ac_slot *at;
		uint32_t count, cap;
		uint32_t end; /* one past the last slot that is filled or being written */
	} slots[AC_SLOT_KINDS];
	struct ac_calls queued;
	uint32_t in_flight;
	/* The error code of a read or write that has failed since the last flush, or 0. Its slot is
	 * unknown again. NOT_FOUND means that the leader of the entity's shard is too old to have
	 * "$journal". */
	uint32_t failure;
	char why[200];
	void (*answered)(struct ac_journal *journal);
};

/* Initializes an empty cache of one event's slots. `id` is the id of any command of that event.
 * `answered` is called when all flushed reads and writes have completed. */
void ac_journal_init(struct ac_journal *journal, const struct ac_request_port *port,
	const uint8_t id[AC_JOURNAL_ID], void (*answered)(struct ac_journal *journal));
void ac_journal_done(struct ac_journal *journal); /* nothing may be queued or in flight */
/* Writes to `out` the id of the event's command with the number `slot`. */
void ac_journal_command_id(
	const struct ac_journal *journal, uint32_t slot, uint8_t out[AC_JOURNAL_ID]);

/* Returns a cached slot. The pointer is valid until the next call with a higher slot of the same
 * kind. */
struct ac_slot *ac_journal_slot(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* Returns true if the slot is known to be free or filled. Otherwise queues a read of it. */
bool ac_journal_read(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* Like ac_journal_read, for all slots of commands or all slots of steps. */
bool ac_journal_read_all(struct ac_journal *journal, enum ac_slot_kind kind);
/* Queues a write of the slot, unless it is filled or already being read or written. Copies `entry`;
 * NULL writes an empty entry. */
void ac_journal_write(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot,
	const Troupe__Journal__Entry *entry);
/* Submits the queued reads and writes, and clears `failure`. Returns false if nothing was
 * queued. */
bool ac_journal_flush(struct ac_journal *journal);

/* Fails the call with UNAVAILABLE, and the reason why the last read or write failed. */
void ac_journal_fail_call(const struct ac_journal *journal, struct ac_call *call);
/* Returns the first slot whose `claim` is 0 and whose entry matches `entry` at least as well as
 * `likeness`, or -1. */
int ac_journal_find(const struct ac_journal *journal, enum ac_slot_kind kind,
	const Troupe__Journal__Entry *entry, enum ac_likeness likeness);

#endif
