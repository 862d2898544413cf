/*
 * watches.pml - a run waits for an event of an entity in another shard (actors/consumer/runs/).
 *
 * The run's leader reads the entity's history, stores a watch in the entity's shard, reads again, and only
 * then notes `watching`. The entity's leader matches the committed events after Watched.offset against its
 * rows. It sends a Wake with the event until the run's shard has committed it, and then clears the row. A
 * Wake for a wait that is not `watching` yet only makes it read again, and one of another round does
 * nothing. At the deadline the run's leader reads once more.
 *
 * The entity gets up to two matching events, and the deadline may never come. Both shards change leaders,
 * which start from what is committed. A Watch may arrive at any later time. A Wake may arrive any number
 * of times, also after it was acknowledged, and is lost unless its sender still repeats it.
 *
 * Claims:  a wait has one outcome; that is the first event, or a timeout if no event was committed by the
 *          deadline; when nothing more can happen, the wait has an outcome if it had an event or a deadline.
 * Faults:  -DNO_SECOND_READ  the wait is `watching` as soon as its watch is stored
 *          -DTRUST_WAKE      the event of any Wake is the outcome
 *          -DIGNORE_WAKE     a Wake that comes before `watching` has no effect
 *          -DACK_EARLY       a Wake is acknowledged before its outcome is committed
 *          -DOFFSET_EARLY    Watched.offset passes an event whose Wake is not acknowledged
 *          -DNO_LAST_READ    the deadline is a timeout without a read
 *          -DWAKE_AGAIN      a Wake replaces the outcome
 */
#define ROUNDS  (CHANGES + 1)
#define TIMEOUT 3 /* the other outcomes are the numbers of the events */

/* The run's leader. */
#define READ      0
#define HAS_READ  1 /* `found` is on its way back */
#define STORE     2
#define STORING   3
#define ASLEEP    4
byte phase, found;
bit is_stored;    /* the watch of this round has been acknowledged */
bit reads_again;
bit read_is_late; /* the read began after the deadline */
byte round, outcome, committed_round, committed_outcome;
bit watching, committed_watching;

/* The entity's leader. A set of rounds has a bit for each. */
byte events, events_max;
byte rows, offset;      /* as they are committed */
byte matched;           /* the last event that it has matched */
byte waking[ROUNDS + 1]; /* the event of a Wake that is not acknowledged yet */

/* Messages in flight. */
byte watches, wakes[3], acks; /* sets of rounds; `wakes` by event */

byte changes; /* of either leader */
bit has_deadline, is_late;
bit was_in_time; /* an event was committed by the deadline */

#define BIT(r)       (1 << (r))
#define HAS(set, r)  (((set) & BIT(r)) != 0)
#define RUN_DIRTY    (round != committed_round || outcome != committed_outcome || watching != committed_watching)
#define IS_WAKING    (waking[1] != 0 || waking[2] != 0 || waking[ROUNDS] != 0)
#define IS_WATCHED(r) (watching && round == (r))

#ifdef NO_SECOND_READ
#define AFTER_STORE HAS_READ
#else
#define AFTER_STORE READ
#endif
#ifdef TRUST_WAKE
#define TAKES(r) true
#else
#define TAKES(r) IS_WATCHED(r)
#endif
#ifdef IGNORE_WAKE
#define READS_AGAIN 0
#else
#define READS_AGAIN 1
#endif
#ifdef ACK_EARLY
#define MAY_ACK true
#else
#define MAY_ACK !RUN_DIRTY
#endif
#ifdef OFFSET_EARLY
#define MAY_PASS true
#else
#define MAY_PASS !IS_WAKING
#endif
#ifdef WAKE_AGAIN
#define IS_OPEN (outcome == 0 || outcome == TIMEOUT)
#else
#define IS_OPEN (outcome == 0)
#endif

inline take_read()
{
	if
	:: found != 0 -> outcome = found; phase = ASLEEP
	:: found == 0 && read_is_late -> outcome = TIMEOUT; phase = ASLEEP
	:: found == 0 && !read_is_late && reads_again -> phase = READ
	:: found == 0 && !read_is_late && !reads_again && is_stored -> watching = 1; phase = ASLEEP
	:: else -> phase = STORE
	fi;
	printf("a read finds event %d\n", found);
	found = 0; read_is_late = 0
}

/* Each step changes the state, so that `timeout` means that none is left. */
#define WAKE(r, e) \
	:: d_step { HAS(wakes[e], r) && waking[r] != e -> wakes[e] = wakes[e] & ~BIT(r) } \
	:: d_step { HAS(wakes[e], r) && IS_OPEN && TAKES(r) -> \
		printf("a Wake of round %d brings event %d\n", r, e); outcome = e; phase = ASLEEP; found = 0 } \
	:: d_step { HAS(wakes[e], r) && !HAS(acks, r) && outcome != 0 && MAY_ACK -> acks = acks | BIT(r) } \
	:: d_step { HAS(wakes[e], r) && !HAS(acks, r) && outcome == 0 && !TAKES(r) -> \
		printf("a Wake of round %d comes too early or too late\n", r); acks = acks | BIT(r); \
		reads_again = (r == round -> READS_AGAIN : reads_again) }

#define ROUND(r) WAKE(r, 1) WAKE(r, 2) \
	:: d_step { HAS(watches, r) && !HAS(rows, r) -> printf("a watch of round %d is stored\n", r); \
		rows = rows | BIT(r); watches = watches & ~BIT(r) } \
	:: d_step { waking[r] != 0 && !HAS(wakes[waking[r]], r) -> wakes[waking[r]] = wakes[waking[r]] | BIT(r) } \
	:: d_step { waking[r] != 0 && HAS(wakes[waking[r]], r) && HAS(acks, r) -> \
		waking[r] = 0; rows = rows & ~BIT(r); acks = acks & ~BIT(r) }

active proctype cluster()
{
	byte r;
	atomic {
		select(events_max : 0 .. 2);
		select(r : 0 .. 1);
		has_deadline = r;
		r = 0
	}
end:	do
	:: d_step { events < events_max -> events++; printf("a commit of event %d\n", events) }
	:: d_step { has_deadline && !is_late -> printf("a deadline\n"); is_late = 1; was_in_time = events > 0 }

	:: d_step { outcome == 0 && phase == READ ->
		found = (events > 0); read_is_late = is_late; reads_again = 0; phase = HAS_READ }
	:: d_step { outcome == 0 && phase == HAS_READ -> take_read() }
	:: d_step { outcome == 0 && phase == STORE -> round++; watches = watches | BIT(round); phase = STORING }
	:: d_step { outcome == 0 && phase == STORING && HAS(rows, round) ->
		is_stored = 1; phase = AFTER_STORE }
	:: d_step { outcome == 0 && phase == STORING && !HAS(rows, round) && !HAS(watches, round) ->
		watches = watches | BIT(round) }
#ifdef NO_LAST_READ
	:: d_step { outcome == 0 && phase == ASLEEP && is_late -> outcome = TIMEOUT }
#else
	:: d_step { outcome == 0 && phase == ASLEEP && is_late -> phase = READ }
#endif
	:: d_step { RUN_DIRTY ->
		printf("a commit of outcome %d in the run's shard\n", outcome);
		assert(committed_outcome == 0 || committed_outcome == outcome);
		assert(outcome <= 1 || (outcome == TIMEOUT && !was_in_time));
		committed_round = round; committed_outcome = outcome; committed_watching = watching }
	:: d_step { changes < CHANGES ->
		printf("a new leader has the run\n"); changes++;
		round = committed_round; outcome = committed_outcome; watching = committed_watching;
		phase = (watching || outcome != 0 -> ASLEEP : READ);
		is_stored = watching; found = 0; reads_again = 0; read_is_late = 0 }

	ROUND(1) ROUND(2)
#if ROUNDS > 2
	ROUND(3)
#endif
	:: d_step { matched < events ->
		matched++;
		for (r : 1 .. ROUNDS) {
			waking[r] = (waking[r] == 0 && HAS(rows, r) -> matched : waking[r])
		}
		r = 0 }
	:: d_step { offset < matched && MAY_PASS -> offset = matched }
	:: d_step { changes < CHANGES ->
		printf("a new leader has the entity\n"); changes++;
		matched = offset;
		for (r : 1 .. ROUNDS) {
			waking[r] = 0
		}
		r = 0 }
	:: d_step { changes < CHANGES -> changes = CHANGES }

	:: timeout ->
		assert(committed_outcome != 0 || (events == 0 && !has_deadline));
		break
	od
}
