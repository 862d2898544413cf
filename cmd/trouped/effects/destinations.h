/*
 * destinations.h - the tasks that this node holds, in a queue for each destination, and when their
 * tries begin.
 *
 *   add --> WAITS <--limits and breakers admit it--> SENT --> ENDED --> remove
 *             +---not allowed, or its time is over--------------^
 *
 * A task goes back from SENT to WAITS, without using a try, if the node has no descriptor or no
 * thread for a name lookup. memory_shares.h says which tasks the node takes in the first place.
 *
 * Threads: the loop's.
 * Limits:  tries->connections_max requests in flight. Of the destinations without a task, the last
 *          256 are remembered, and 4,096 with an open breaker.
 */
#ifndef CMD_TROUPED_EFFECTS_DESTINATIONS_H
#define CMD_TROUPED_EFFECTS_DESTINATIONS_H

#include "cmd/trouped/effects/path_breakers.h"
#include "cmd/trouped/effects/stats.h"

enum td_task_state {
	TD_TASK_WAITS,
	TD_TASK_SENT,
	TD_TASK_ENDED
};

struct td_task {
	Troupe__Timers__Task *given;
	uint64_t came_ms; /* on the loop's clock */
	uint32_t shard;
	size_t bytes; /* of memory */

	/* Set here. */
	enum td_task_state state;
	struct td_attempt_result result;
	struct td_destination *destination;
	struct td_path *path;       /* NULL once it has ended */
	TAILQ_ENTRY(td_task) queue; /* waiting or sent */
	struct td_attempt *attempt;
	uint64_t sent_ms;
	bool probe; /* it was taken while a breaker was open for it */
};

struct td_destination {
	TAILQ_ENTRY(td_destination) list;
	struct td_destinations *all;
	TAILQ_HEAD(, td_task) waiting, sent;
	uint32_t held;
	uint64_t bytes;   /* of the tasks that are held */
	uint32_t counted; /* for whoever goes through tasks, and leaves it 0 */
	struct td_path root;
	bool healthy;           /* the last request that ended got a sound response */
	uint32_t blocked;       /* tasks that wait for the node's capacity */
	uint64_t not_before_ms; /* after a try could not begin */
	uint64_t stall_check_ms;
	uv_timer_t timer;
	struct td_stats_row row;
	char name[];
};

struct td_destinations {
	/* Set by the owner. */
	uv_loop_t *loop;
	struct td_attempts *tries;
	struct td_effect_stats *stats;
	uint32_t limit;                      /* of tries under way to one */
	void (*ended)(struct td_task *task); /* also from inside add; it removes no task */
	bool stopping;                       /* no try begins */

	TAILQ_HEAD(td_destination_list, td_destination)
	list; /* the one that got a task last is first */
	struct td_paths paths;
	uint32_t in_flight;
	uint64_t bytes, probe_bytes; /* of all tasks that are held, and of the probes among them */
};

void td_destinations_init(struct td_destinations *all);
/* They have no tasks. The loop has to run once more. */
void td_destinations_done(struct td_destinations *all);

/* Returns NULL if the destination is not known. */
struct td_destination *td_destinations_find(const struct td_destinations *all, const char *name);
/* Returns true if the destination has responded within the last second. */
bool td_destination_is_responsive(const struct td_destination *destination);

/* The task is borrowed until it is removed. */
void td_destinations_add(struct td_destinations *all, struct td_task *task);
/* In any state; a try that is under way is broken off. */
void td_destinations_remove(struct td_task *task);

#endif
