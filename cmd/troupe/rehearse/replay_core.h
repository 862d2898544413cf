/*
 * replay_core.h - what replayer.c, which schedules, and replay.c, which follows one entity, share.
 *
 *   start --> read a page --> a turn --> (the cluster's state) --> compare --> finish
 *                 ^------------' ^----------------------------------'
 */
#ifndef CMD_TROUPE_REHEARSE_REPLAY_CORE_H
#define CMD_TROUPE_REHEARSE_REPLAY_CORE_H

#include "cmd/troupe/rehearse/replay.h"
#include "runtime/base/arena.h"

/* One entity. */
struct tr_replay {
	STAILQ_ENTRY(tr_replay) next;
	struct tr_replayer *replayer;
	struct tr_request read, state;
	struct tr_turn turns[TR_SIDES];
	struct tr_buffer turn; /* the body of both */
	size_t page_bytes;     /* as counted in the replayer's `buffered` */

	/* The rest is zero at the start. */
	char id[PR_ID_MAX + 1];
	struct rt_bytes unsent; /* the rest of the page */
	bool more;              /* pages follow */
	bool is_long;           /* it counts among the replayer's `long_count` */
	bool listed;            /* its finding is printed, not only counted */
	bool compares;          /* the old side has not failed */
	uint32_t turns_pending;
	bool asked, alone; /* of the last turn */
	uint64_t key;      /* 0: the programs have no state */
	uint64_t sessions; /* of the programs, when the key was made */
	uint32_t evictions;
	uint64_t seq_before;       /* the last turn */
	struct tr_event_ref event; /* the last one that was sent */
	uint64_t seq_counted;
	uint64_t stop; /* the states are compared there; 0: at the end */

	/* A turn with the events after `from` up to `to` has failed, so each gets a turn of its own. */
	struct {
		uint64_t from, to;
		bool alone;
	} suspect;
	/* The search for the first differing event. The states are the same after `same_seq`. */
	struct tr_search {
		uint64_t same_seq, bytes;
		bool bisecting;
		struct tr_divergence first, last;
	} * search;
};
STAILQ_HEAD(tr_replay_list, tr_replay);

struct tr_replayer {
	struct tr_rehearsal *rehearsal;
	struct tr_type_plan plan;
	bool covered
		[256]; /* by index of event: the new release reads all that the old one writes */
	struct tr_comparer comparer;
	struct rt_arena arena;
	uint64_t key_count;
	uint32_t crashes;
	bool told_not_compared;

	struct tr_replay_list idle, to_read, to_ask, waiting_long;
	uint32_t active, reads, asks, long_count;
	size_t buffered;
	size_t recent_bytes; /* the largest of recent pages; it decays */
	uint64_t asked_ns, ask_again_ns;
	struct tr_replay replays[TR_REPLAYS];
};

/* ---- replay.c: each goes on until the entity waits for something ---- */
void tr_replay_take_page(struct tr_replay *replay);
void tr_replay_send_turn(struct tr_replay *replay);
void tr_replay_take_result(struct tr_turn *turn);
void tr_replay_take_state(struct tr_replay *replay);

/* ---- replayer.c ---- */
void tr_replayer_release(struct tr_replay *replay);

#endif
