/*
 * adoption.pml - the engine of actors/consumer/runs/ takes over an event that the old engine has begun.
 *
 * A command's id contains the number of its slot. The old engine writes a slot of "$journal", where the
 * first writer wins, and then lets its worker send the command. It may go on for any time after the new
 * engine has begun, as under a deposed leader of the meta group. The new engine copies the slots into its
 * rows, and gives further commands the next slots. The commands of an adopted run still pass the check of
 * "$journal" on their way. Each function sends up to two of three commands, in any order, and a new leader
 * may have other code. A command may arrive at any later time, any number of times.
 *
 * Claims:  no id is sent with two commands; a command that was in "$journal" before the adoption keeps its id.
 * Faults:  -DNO_CHECK    the new engine's commands bypass "$journal"
 *          -DCHECK_READS the check does not fill a free slot
 *          -DFLAG_LOST   a new leader forgets that the run was adopted
 *          -DNO_COPY     the slots are not copied
 */
#define SLOTS 2

byte journal[SLOTS]; /* commands count from 1 */
byte before[SLOTS];  /* "$journal" when the adoption began */
byte sent[SLOTS];

byte old_wants, old_slot; /* the old engine's next command, and the slot that it tries */

byte rows[SLOTS], committed[SLOTS];
byte copied;         /* the number of slots that have been read */
bit has_begun, is_adopted = 1;
byte changes;

#define IN(slots, command) (slots[0] == (command) || slots[1] == (command))

inline send(slot, command)
{
	printf("a command, %d, is sent with id %d\n", command, slot);
	assert(sent[slot] == 0 || sent[slot] == command);
	assert(before[1 - slot] != command);
	sent[slot] = command
}

inline write(slot, command)
{
	journal[slot] = (journal[slot] == 0 -> command : journal[slot])
}

#ifdef NO_CHECK
#define CHECKS false
#else
#define CHECKS is_adopted
#endif
#ifdef CHECK_READS
#define FILL(slot) skip
#else
#define FILL(slot) write(slot, committed[slot])
#endif
#ifdef NO_COPY
#define COPY(slot) 0
#else
#define COPY(slot) journal[slot]
#endif

#define COMMAND(c) \
	:: d_step { old_wants == 0 && old_slot < SLOTS && !IN(journal, c) -> old_wants = c } \
	:: d_step { copied == SLOTS && !IN(rows, c) && rows[1] == 0 -> \
		printf("a run starts command %d\n", c); rows[rows[0] != 0] = c }

#define SLOT(s) \
	:: d_step { journal[s] != 0 -> send(s, journal[s]) } \
	:: d_step { committed[s] != 0 && CHECKS -> FILL(s) } \
	:: d_step { committed[s] != 0 && (!CHECKS || PASSES(s)) -> send(s, committed[s]) }
#ifdef CHECK_READS
#define PASSES(s) (journal[s] == committed[s] || journal[s] == 0)
#else
#define PASSES(s) (journal[s] == committed[s])
#endif

active proctype cluster()
{
end:	do
	COMMAND(1) COMMAND(2) COMMAND(3) SLOT(0) SLOT(1)
	:: d_step { old_wants != 0 && old_slot < SLOTS ->
		write(old_slot, old_wants);
		old_wants = (journal[old_slot] == old_wants -> 0 : old_wants);
		old_slot++ }
	:: d_step { !has_begun ->
		printf("a shard adopts the event\n");
		has_begun = 1; before[0] = journal[0]; before[1] = journal[1] }
	/* The slots are read in order, up to the first that is free. */
	:: d_step { has_begun && copied < SLOTS ->
		rows[copied] = COPY(copied);
		copied = (rows[copied] == 0 -> SLOTS : copied + 1) }
	:: d_step { copied == SLOTS -> committed[0] = rows[0]; committed[1] = rows[1] }
	:: d_step { has_begun && changes < 2 ->
		printf("a new leader\n");
		changes++;
		rows[0] = committed[0]; rows[1] = committed[1];
#ifdef FLAG_LOST
		is_adopted = committed[0] == 0;
#endif
		copied = (committed[0] == 0 -> 0 : SLOTS) }
	od
}
