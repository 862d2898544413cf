/*
 * destinations.h - the tasks that this node holds, in a queue for each destination, and when their
 * tries begin.
 *
 *   add --> WAITS --limit and breaker admit it--> SENT --> ENDED --> remove
 *             +---not allowed, or its time is over---------^
 *
 * Threads: the loop's.
 * Limits:  512 tries under way in all; beyond that one for each destination, up to 2,048. Of
 *          destinations without a task the last 256 are remembered.
 */
#ifndef CMD_TROUPED_EFFECTS_DESTINATIONS_H
#define CMD_TROUPED_EFFECTS_DESTINATIONS_H

#include <sys/queue.h>

#include "cmd/trouped/effects/board.h"

enum td_task_state {
	TD_TASK_WAITS,
	TD_TASK_SENT,
	TD_TASK_ENDED
};

struct td_task {
	Troupe__Timers__Task *given;
	uint64_t came_ms; /* on the loop's clock */

	/* Set here. */
	enum td_task_state state;
	struct td_tried tried;
	struct td_destination *destination;
	TAILQ_ENTRY(td_task) queue;
	struct td_try *attempt;
	uint64_t url;
	bool probe;
};

struct td_destination {
	TAILQ_ENTRY(td_destination) list;
	struct td_destinations *all;
	TAILQ_HEAD(, td_task) waiting;
	uint32_t held;
	uint32_t counted; /* for whoever goes through tasks, and leaves it 0 */
	struct td_breaker breaker;
	uv_timer_t timer;
	struct td_row row;
	char name[];
};

struct td_destinations {
	/* Set by the owner. */
	uv_loop_t *loop;
	struct td_tries *tries;
	struct td_board *board;
	uint32_t limit;                      /* of tries under way to one */
	void (*ended)(struct td_task *task); /* also from inside add; it removes no task */
	bool stopping;                       /* no try begins */

	TAILQ_HEAD(, td_destination) list; /* the one that got a task last is first */
	uint32_t idle, under_way;
};

void td_destinations_init(struct td_destinations *all);
/* They have no tasks. The loop has to run once more. */
void td_destinations_done(struct td_destinations *all);

/* The task is borrowed until it is removed. */
void td_destinations_add(struct td_destinations *all, struct td_task *task);
/* In any state; a try that is under way is broken off. */
void td_destinations_remove(struct td_task *task);

#endif
