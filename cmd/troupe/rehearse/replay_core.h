/*
 * replay_core.h - what replayer.c, which schedules entities, and replay.c, which replays one
 * entity, share. Each entity goes through these steps:
 *
 *   start --> read a page --> a turn --> (the cluster's state) --> compare --> finish
 *                 ^------------' ^----------------------------------'
 */
#ifndef CMD_TROUPE_REHEARSE_REPLAY_CORE_H
#define CMD_TROUPE_REHEARSE_REPLAY_CORE_H

#include "cmd/troupe/rehearse/replay.h"
#include "runtime/base/arena.h"

/* The replay of one entity. */
struct tr_replay {
	STAILQ_ENTRY(tr_replay) next;
	struct tr_replayer *replayer;
	struct tr_request read, state;
	struct tr_turn turns[TR_SIDES];
	/* the packed body that the turns for the old and the new program (`turns`) share */
	struct tr_buffer turn;
	/* Size of the entity's current page of events; included in replayer->buffered. */
	size_t page_bytes;

	/* The remaining fields are zeroed when the replay of an entity starts. */
	char id[PR_ID_MAX + 1];
	struct rt_bytes unsent; /* the events of the page that have not been sent yet */
	bool more;              /* true if more pages follow */
	/* the entity has several pages of events, and counts against LONG_MAX_AT_ONCE
	 * (`long_count`) */
	bool is_long;
	bool listed; /* true if the entity's finding is printed, not only counted */
	/* true while there is a reference state with which to compare the new code's state */
	bool compares;
	uint32_t turns_pending;
	/* `asked`: the last turn asked the workers under rehearsal to return the entity's state.
	 * `alone`: that turn was sent while no other turn was in flight. */
	bool asked, alone;
	/* The id by which the rehearsed worker programs know the entity's state; 0 if they hold no
	 * state for it. */
	uint64_t key;
	/* The sum of the session numbers of the rehearsed worker programs when `key` was assigned.
	 * If the sum has changed, a program has restarted. */
	uint64_t sessions;
	uint32_t evictions;
	uint64_t seq_before;       /* the sequence number before the last turn */
	struct tr_event_ref event; /* the last event that was sent */
	uint64_t seq_counted;
	/* the sequence number at which the replay stops and the entity's states are compared; 0 for
	 * the end of the history */
	uint64_t stop;

	/* The range of events, after `from` and up to `to`, whose turn failed. Each is now sent in
	 * a turn of its own, to find the event that fails. */
	struct {
		uint64_t from, to;
		bool alone;
	} suspect;
	/* The search for the first event after which the two compared versions of the code give
	 * different states. The states are known to be equal after the event `same_seq`. */
	struct tr_search {
		uint64_t same_seq, bytes;
		bool bisecting;
		struct tr_divergence first, last;
	} *search;
};
STAILQ_HEAD(tr_replay_list, tr_replay);

struct tr_replayer {
	struct tr_rehearsal *rehearsal;
	struct tr_type_plan plan;
	/* For each event type of the old release: true if the new release reads every such
	 * event. */
	bool covered[256];
	struct tr_comparer comparer;
	struct rt_arena arena;
	uint64_t key_count;
	uint32_t crashes;
	bool told_not_compared;

	struct tr_replay_list idle, to_read, to_ask, waiting_long;
	uint32_t active, reads, asks, long_count;
	size_t buffered;
	size_t recent_bytes; /* the size of the largest recent page; decays with each read */
	uint64_t asked_ns, ask_again_ns;
	struct tr_replay replays[TR_REPLAYS];
};

/* ---- replay.c: each function runs until the entity has to wait ---- */
void tr_replay_take_page(struct tr_replay *replay);
void tr_replay_send_turn(struct tr_replay *replay);
void tr_replay_take_result(struct tr_turn *turn);
void tr_replay_take_state(struct tr_replay *replay);

/* ---- replayer.c ---- */
void tr_replayer_release(struct tr_replay *replay);

#endif
