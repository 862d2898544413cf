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
 * The entries are replies of command ids and not events, so they appear in no feed, and expire with
 * those ids.
 *
 * Threads: the thread of the port that ac_journal_init gets.
 */
#ifndef ACTORS_CONSUMER_PROCESS_JOURNAL_H
#define ACTORS_CONSUMER_PROCESS_JOURNAL_H

#include "actors/consumer/feed/request.h"
#include "actors/consumer/process/entry.h"

/* most commands for one event: a command's id has ten bits for its number, which is its slot */
#define AC_JOURNAL_SLOTS 1024u
#define AC_JOURNAL_ID    16u

enum ac_slot_kind {
	AC_SLOT_COMMAND,
	AC_SLOT_STEP,
	AC_SLOT_RESULT, /* the result of the step with the same slot number */
	/* The following kinds are flags for the whole event: writing an empty entry into slot 0
	 * sets the flag. */
	/* an operator has accepted that a rerun of the event differs from the recorded slots */
	AC_SLOT_CONTINUE,
	/* a command of an old SDK (positional.h) has differed from the one stored under its
	 * number */
	AC_SLOT_CONTESTED,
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
	/* For the code that uses this cache: 0 until that code has matched the slot with an
	 * operation. ac_journal_find skips the other slots. */
	uint32_t claim;
	Troupe__Journal__Entry *entry; /* NULL unless the slot is AC_SLOT_FILLED */
};

struct ac_journal {
	const struct ac_request_port *port;
	/* The command id of the first command (number 0) that is sent for the event. */
	uint8_t id[AC_JOURNAL_ID];
	char entity[8], cause[28]; /* id of the "$journal" entity, and the event's "SHARD:OFFSET" */
	struct {
		struct ac_slot *at;
		uint32_t count, cap;
		/* One past the highest slot (the stored record of one command or step) that is
		 * filled or being written. */
		uint32_t end;
	} slots[AC_SLOT_KINDS];
	struct ac_calls queued;
	uint32_t in_flight;
	/* The error code of a read or write that has failed since the last flush, or 0. The content
	 * of the slot that it addressed is then unknown again. NOT_FOUND means that the shard's
	 * leader runs a Troupe version without the entity type "$journal". */
	uint32_t failure;
	char why[200];
	void (*answered)(struct ac_journal *journal);
};

/* Initializes an empty cache of one event's slots, the numbered places in which "$journal" records
 * commands and steps. `id` is the id of any command sent for that event. `answered` is called when
 * all reads and writes that ac_journal_flush submitted have completed. */
void ac_journal_init(struct ac_journal *journal, const struct ac_request_port *port,
	const uint8_t id[AC_JOURNAL_ID], void (*answered)(struct ac_journal *journal));
void ac_journal_done(struct ac_journal *journal); /* nothing may be queued or in flight */
/* Writes to `out` the command id of command number `slot` among those that the process manager
 * sends for the journal's event. */
void ac_journal_command_id(
	const struct ac_journal *journal, uint32_t slot, uint8_t out[AC_JOURNAL_ID]);

/* Returns the cache entry of a slot, the numbered place that records one command or step. The
 * pointer is valid until the next call with a higher slot number of the same kind. */
struct ac_slot *ac_journal_slot(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* Returns true if the cache knows whether the slot (the stored place of one command or step) is
 * free or filled. Otherwise queues a read of the slot. */
bool ac_journal_read(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot);
/* Like ac_journal_read, for all slots of one kind: commands or steps. A slot is the numbered place
 * in which "$journal" records one command or step. */
bool ac_journal_read_all(struct ac_journal *journal, enum ac_slot_kind kind);
/* Queues a write of `entry` to a slot, the numbered place for one command or step of the event.
 * Does nothing if the slot is filled, or already being read or written. Copies `entry`; NULL writes
 * an empty entry. */
void ac_journal_write(struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot,
	const Troupe__Journal__Entry *entry);
/* Submits the queued reads and writes, and clears `failure`. Returns false if nothing was
 * queued. */
bool ac_journal_flush(struct ac_journal *journal);

/* Fails the call with UNAVAILABLE, and the reason why the last read or write failed. */
void ac_journal_fail_call(const struct ac_journal *journal, struct ac_call *call);
/* Returns the first unclaimed slot whose stored entry resembles `entry` at least to the degree
 * `likeness` (similar, or the same). Returns -1 if there is none. */
int ac_journal_find(const struct ac_journal *journal, enum ac_slot_kind kind,
	const Troupe__Journal__Entry *entry, enum ac_likeness likeness);

#endif
