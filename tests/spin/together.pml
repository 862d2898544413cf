/*
 * together.pml - several entities, all or none: the two-phase commit of actors/together/.
 *
 * Three entities, each in its own shard, and three overlapping calls: 0 to the entities 0 and 1, 1 to
 * the entities 1 and 2, and 2 to all three. A part may refuse for any reason, and must refuse if its
 * entity has no seat left. A shard has the state of its log, and the state that is committed; a new
 * leader starts from the second. A message that was ever sent may arrive at any later time, any number
 * of times. No shard remembers command ids.
 *
 * Claims:  no part takes effect twice; no entity is overbooked; no query sees one part without the
 *          others; when nothing more can happen, each call has all its parts or none, and no lock or
 *          verdict is left.
 * Faults:  -DUNSORTED        call 2 takes its entities in descending order
 *          -DSEND_EARLY      the next part is sent before the lock is committed
 *          -DANSWER_EARLY    a verdict is sent before it is committed
 *          -DNO_REFUSAL_ROW  a refusal is sent, but not stored
 *          -DNO_VERDICT_ROW  an acceptance leaves no verdict
 *          -DFORGET_EARLY    a verdict is forgotten before the release is committed
 *          -DNO_CHECK        a part whose verdict may be forgotten is decided without asking its sender
 *          -DGIVE_UP         a lock times out
 *          -DLOCKS_LOST      a new leader serves before it knows the locks
 *          -DNO_QUERY_WAIT   a query does not wait for the lock
 */
#define SEATS 2

/* What a shard knows of one call. */
#define NEW      0
#define LOCKED   1
#define ACCEPTED 2 /* with a verdict row */
#define REFUSED  3

#define AT(t, e) (3 * (t) + (e))
#define HAS(t, e) ((t) == 2 || (e) == (t) || (e) == (t) + 1)
#ifdef UNSORTED
#define STEP(t) ((t) == 2 -> -1 : 1)
#else
#define STEP(t) 1
#endif
#define NEXT(t, e)     ((e) + STEP(t))
#define PREVIOUS(t, e) ((e) - STEP(t))
#define INSIDE(t, e)   ((e) >= 0 && (e) <= 2 && HAS(t, e))
#define FIRST(t, e)    (!INSIDE(t, PREVIOUS(t, e)))
#define LAST(t, e)     (!INSIDE(t, NEXT(t, e)))

byte row[9], effects[9];                     /* in the log */
byte committed_row[9], committed_effects[9];
byte uncommitted[3];                         /* number of records; at most 2 */
bit asked[9];                                /* the part has been sent to this entity */
bit said_yes[9], said_no[9];                 /* this entity's verdict has been sent back */
bit forgotten[9];                            /* the leader cannot rule out a forgotten verdict */
bit unaware[3];                              /* for LOCKS_LOST */

#define LOCK_ON(e)  (row[e] == LOCKED || row[3 + e] == LOCKED || row[6 + e] == LOCKED)
#define OPEN(e)     (!LOCK_ON(e) || unaware[e])
#define TAKEN(e)    (effects[e] + effects[3 + e] + effects[6 + e])
#define MAY_WRITE(e) (uncommitted[e] < 2)
#define SHOWN(t)    (committed_effects[3 * t] + committed_effects[3 * t + 1] + committed_effects[3 * t + 2] > 0)

#ifdef SEND_EARLY
#define SENDS(t, e) (row[AT(t, e)] == LOCKED)
#else
#define SENDS(t, e) (row[AT(t, e)] == LOCKED && committed_row[AT(t, e)] == LOCKED)
#endif
#ifdef ANSWER_EARLY
#define VERDICT(t, e) row[AT(t, e)]
#else
#define VERDICT(t, e) (row[AT(t, e)] == committed_row[AT(t, e)] -> row[AT(t, e)] : NEW)
#endif
#ifdef FORGET_EARLY
#define LISTED(t, e) (row[AT(t, e)] == LOCKED)
#else
#define LISTED(t, e) (row[AT(t, e)] == LOCKED || committed_row[AT(t, e)] == LOCKED)
#endif
#ifdef NO_CHECK
#define IS_NEW(t, e) true
#else
#define IS_NEW(t, e) (!forgotten[AT(t, e)] || LISTED(t, PREVIOUS(t, e)))
#endif
#ifdef NO_QUERY_WAIT
#define QUERIED(e) (uncommitted[e] == 0)
#else
#define QUERIED(e) (uncommitted[e] == 0 && OPEN(e))
#endif
#define ARRIVES(t, e) (row[AT(t, e)] == NEW && OPEN(e) && MAY_WRITE(e) && \
	(FIRST(t, e) || (asked[AT(t, e)] && IS_NEW(t, e))))

inline write(t, e, what)
{
	printf("a call %d writes %d at entity %d\n", t, what, e);
	row[AT(t, e)] = what;
	uncommitted[e]++
}

inline take_effect(t, e)
{
	effects[AT(t, e)]++;
	assert(effects[AT(t, e)] == 1 && TAKEN(e) <= SEATS)
}

inline accept(t, e)
{
	if
	:: LAST(t, e) ->
		take_effect(t, e);
#ifdef NO_VERDICT_ROW
		said_yes[AT(t, e)] = 1;
		write(t, e, NEW)
#else
		write(t, e, ACCEPTED)
#endif
	:: else -> write(t, e, LOCKED)
	fi
}

inline refuse(t, e)
{
#ifdef NO_REFUSAL_ROW
	said_no[AT(t, e)] = 1
#else
	write(t, e, REFUSED)
#endif
}

/* The steps of one part. Each changes the state, so that `timeout` means that none is left. */
#define PART(t, e) \
	:: d_step { ARRIVES(t, e) && TAKEN(e) < SEATS -> accept(t, e) } \
	:: d_step { ARRIVES(t, e) && !FIRST(t, e) -> refuse(t, e) } \
	:: d_step { ARRIVES(t, e) && FIRST(t, e) && TAKEN(e) == SEATS -> write(t, e, REFUSED) } \
	:: d_step { SENDS(t, e) && !asked[AT(t, NEXT(t, e))] -> asked[AT(t, NEXT(t, e))] = 1 } \
	:: d_step { !FIRST(t, e) && VERDICT(t, e) == ACCEPTED && !said_yes[AT(t, e)] -> said_yes[AT(t, e)] = 1 } \
	:: d_step { !FIRST(t, e) && VERDICT(t, e) == REFUSED && !said_no[AT(t, e)] -> said_no[AT(t, e)] = 1 } \
	:: d_step { SENDS(t, e) && MAY_WRITE(e) && said_yes[AT(t, NEXT(t, e))] -> \
		take_effect(t, e); write(t, e, ACCEPTED) } \
	:: d_step { SENDS(t, e) && MAY_WRITE(e) && (said_no[AT(t, NEXT(t, e))] || GIVES_UP) -> \
		write(t, e, REFUSED) } \
	:: d_step { !FIRST(t, e) && MAY_WRITE(e) && VERDICT(t, e) >= ACCEPTED && !LISTED(t, PREVIOUS(t, e)) -> \
		forgotten[AT(t, e)] = 1; write(t, e, NEW) } \
	:: d_step { QUERIED(e) && effects[AT(t, e)] == 0 && SHOWN(t) -> assert(false) }

#ifdef GIVE_UP
#define GIVES_UP true
#else
#define GIVES_UP false
#endif

inline copy(to_row, to_effects, from_row, from_effects, e)
{
	for (i : 0 .. 2) {
		to_row[AT(i, e)] = from_row[AT(i, e)];
		to_effects[AT(i, e)] = from_effects[AT(i, e)]
	}
	i = 0;
	uncommitted[e] = 0
}

#ifdef LOCKS_LOST
#define CRASH(e) :: d_step { !unaware[e] -> copy(row, effects, committed_row, committed_effects, e); unaware[e] = 1 }
#else
#define CRASH(e) :: d_step { uncommitted[e] > 0 -> printf("a new leader has entity %d\n", e); \
	copy(row, effects, committed_row, committed_effects, e) }
#endif
#define SHARD(e) CRASH(e) \
	:: d_step { uncommitted[e] > 0 -> printf("a commit at entity %d\n", e); \
		copy(committed_row, committed_effects, row, effects, e) }

#define WHOLE(t, e) (effects[AT(t, e)] == SHOWN(t) && \
	(FIRST(t, e) -> row[AT(t, e)] >= ACCEPTED : row[AT(t, e)] == NEW))

active proctype cluster()
{
	byte i;
end:	do
	PART(0, 0) PART(0, 1) PART(1, 1) PART(1, 2) PART(2, 0) PART(2, 1) PART(2, 2)
	SHARD(0) SHARD(1) SHARD(2)
	:: timeout ->
		assert(WHOLE(0, 0) && WHOLE(0, 1) && WHOLE(1, 1) && WHOLE(1, 2));
		assert(WHOLE(2, 0) && WHOLE(2, 1) && WHOLE(2, 2));
		break
	od
}
