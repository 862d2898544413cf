/*
 * runs.pml - one run of a process manager, from its trigger to the removal of its rows (actors/consumer/runs/).
 *
 * The function starts a step and a command, which race. It then sends a second command whose content
 * names the winner, and ends when all three have outcomes. A new leader starts from the committed rows. The
 * deposed one commits nothing more, but the command and the ATTEMPT that it was free to send may arrive at
 * any later time, or never. One of the two workers may become unreachable, and goes on with its attempt.
 * Sessions resend what is lost and drop what is repeated, but each leader repeats what the last one sent.
 *
 * Claims:  the second command's id has one content, which agrees with the committed order; a step never
 *          has two attempts at once while their workers are reachable; a run that has ended never starts
 *          again; when nothing more can happen, the run has ended, and only the checkpoint is left.
 * Faults:  -DSEND_EARLY      a command is sent before its entry is committed
 *          -DANY_ORDER       a replay gets the outcomes in any order
 *          -DATTEMPT_EARLY   an attempt begins before its holder is committed
 *          -DNO_HOLDER_WAIT  a new leader gives the run to any worker
 *          -DNO_ATTACH       a worker that is asked again for its running attempt begins another
 *          -DPASS_EARLY      the checkpoint passes a run that has no head
 *          -DCLEAR_EARLY     the rows of an ended run are cleared before the checkpoint has passed it
 */
#define STEP    1
#define COMMAND 2

/* The rows are the bits of one number. */
#define HEAD      1 /* with the entries of the step and of the first command */
#define STEPPED   2
#define ANSWERED  4
#define PAID      8
#define ENDED     16
#define PASSED    32               /* by the checkpoint */
#define HOLDER(r) (((r) >> 6) & 3) /* the worker of the step's attempt, from 1 */
#define FIRST(r)  (((r) >> 8) & 3) /* whose outcome has order 1 */
#define SECOND(r) ((r) >> 10)      /* the content in the entry of the second command */
#define HAS(r, bits) (((r) & (bits)) == (bits))
short rows, committed;

bit is_open = 1;
byte owner;       /* the worker that has the run */
byte winner;      /* as its function has seen it */
bit is_attached;  /* it has got the ATTEMPT */
byte late_attempt, late_command; /* of deposed leaders: a worker, and a content */
byte changes;

byte running[3];
bit has_result[3];
byte lapsed;      /* the worker that is unreachable */
bit is_calm;      /* no more faults happen */

byte content;     /* with which the second command has arrived */
bit was_ended;

#ifdef SEND_EARLY
#define SENDS SECOND(rows)
#else
#define SENDS SECOND(committed)
#endif
#ifdef ANY_ORDER
#define IS_FIRST(op) HAS(rows, 2 * (op))
#else
#define IS_FIRST(op) (FIRST(rows) == (op))
#endif
#ifdef ATTEMPT_EARLY
#define ASKS (HOLDER(rows) == owner && !HAS(rows, STEPPED) -> owner : 0)
#else
#define ASKS (HOLDER(rows) == owner && HOLDER(committed) == owner && !HAS(rows, STEPPED) -> owner : 0)
#endif
#ifdef NO_HOLDER_WAIT
#define MAY_HAVE(w) true
#else
#define MAY_HAVE(w) (HAS(rows, STEPPED) || HOLDER(rows) == 0 || HOLDER(rows) == (w) || HOLDER(rows) == lapsed)
#endif
#ifdef NO_ATTACH
#define BEGINS(w) (!has_result[w])
#else
#define BEGINS(w) (!has_result[w] && running[w] == 0)
#endif
#ifdef PASS_EARLY
#define MAY_PASS true
#else
#define MAY_PASS HAS(rows, HEAD)
#endif
#ifdef CLEAR_EARLY
#define MAY_CLEAR HAS(rows, ENDED)
#else
#define MAY_CLEAR HAS(rows, ENDED | PASSED)
#endif

inline attempt(w)
{
	printf("a worker, %d, gets ATTEMPT\n", w);
	running[w] = running[w] + BEGINS(w);
	assert((lapsed == 1 -> 0 : running[1]) + (lapsed == 2 -> 0 : running[2]) <= 1)
}

inline arrive(what)
{
	printf("a command arrives with content %d\n", what);
	assert(content == 0 || content == what);
	content = what
}

inline settle(op)
{
	printf("a leader has the outcome of operation %d\n", op);
	rows = rows | 2 * op | (FIRST(rows) == 0 -> op << 8 : 0)
}

inline evict()
{
	owner = 0; winner = 0; is_attached = 0
}

/* Each step changes the state, so that `timeout` means that none is left. */
#define WORKER(w) \
	:: d_step { is_open && owner == 0 && lapsed != w && MAY_HAVE(w) -> \
		printf("a run starts at worker %d\n", w); assert(!was_ended); owner = w } \
	:: d_step { running[w] > 0 -> running[w]--; has_result[w] = 1 } \
	:: d_step { !is_calm && lapsed == 0 && is_open -> printf("a worker, %d, is unreachable\n", w); lapsed = w }

active proctype cluster()
{
end:	do
	WORKER(1) WORKER(2)
	:: d_step { owner != 0 && owner == lapsed -> evict() }
	:: d_step { owner != 0 && !HAS(rows, HEAD) -> rows = rows | HEAD }

	:: d_step { owner != 0 && HAS(rows, HEAD) && !HAS(rows, STEPPED) && HOLDER(rows) != owner ->
		rows = rows & ~(3 << 6) | owner << 6 }
	:: d_step { ASKS != 0 && !is_attached -> is_attached = 1; attempt(owner) }
	:: d_step { late_attempt != 0 -> attempt(late_attempt); late_attempt = 0 }
	:: d_step { is_attached && has_result[owner] && !HAS(rows, STEPPED) -> settle(STEP) }
	:: d_step { is_open && HAS(committed, HEAD) && !HAS(rows, ANSWERED) -> settle(COMMAND) }

	:: d_step { owner != 0 && winner == 0 && IS_FIRST(STEP) -> winner = STEP }
	:: d_step { owner != 0 && winner == 0 && IS_FIRST(COMMAND) -> winner = COMMAND }
	:: d_step { winner != 0 && SECOND(rows) != winner -> assert(SECOND(rows) == 0); rows = rows | winner << 10 }
	:: d_step { is_open && SENDS != 0 && !HAS(rows, PAID) -> arrive(SENDS); rows = rows | PAID }
	:: d_step { late_command != 0 -> arrive(late_command); late_command = 0 }
	:: d_step { winner != 0 && HAS(rows, STEPPED | ANSWERED | PAID) -> rows = rows | ENDED; is_open = 0; evict() }

	:: d_step { !HAS(rows, PASSED) && MAY_PASS -> printf("a checkpoint passes the run\n"); rows = rows | PASSED }
	:: d_step { MAY_CLEAR -> printf("a leader clears the rows\n"); rows = rows & PASSED }
	:: d_step { committed != rows ->
		printf("a commit\n");
		committed = rows;
		was_ended = was_ended || (!is_open && content != 0);
		assert(content == 0 || FIRST(committed) == 0 || FIRST(committed) == content) }
	:: d_step { !is_calm && changes < CHANGES ->
		printf("a new leader\n");
		changes++;
		late_attempt = (ASKS != 0 && !is_attached -> ASKS : late_attempt);
		late_command = (is_open && SENDS != 0 -> SENDS : late_command);
		rows = committed;
		is_open = !HAS(rows, ENDED) && (HAS(rows, HEAD) || !HAS(rows, PASSED));
		evict() }
	:: d_step { !is_calm -> is_calm = 1; changes = 0 }

	:: timeout ->
		assert(was_ended && committed == PASSED);
		break
	od
}
