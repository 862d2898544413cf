/*
 * destination_queues.h - queues this node's tasks (leased effects) by destination, and decides when
 * each attempt starts.
 *
 *   add --> WAITS <--limits and breakers admit it--> SENT --> ENDED --> remove
 *             +---not allowed, or its time is over--------------^
 *
 * A task returns from SENT to WAITS, without using up an attempt, if the node has no file
 * descriptor or no thread for a DNS lookup. memory_shares.h decides which tasks the node accepts in
 * the first place.
 *
 * A destination that has not responded in the last second gets a second connection only while three
 * quarters of the limit are free. The last eighth of the requests and the last quarter of the DNS
 * lookups are reserved for destinations whose last request succeeded. A lookup counts until it
 * returns, even after its attempt has timed out.
 *
 * Threads:  the effects thread.
 * Limits:   tries->connections_max requests in flight. Of the destinations that have no task, the
 *           last 256 are remembered, and 4,096 with an open breaker.
 */
#ifndef CMD_TROUPED_EFFECTS_DESTINATION_QUEUES_H
#define CMD_TROUPED_EFFECTS_DESTINATION_QUEUES_H

#include "cmd/trouped/effects/stats.h"
#include "cmd/trouped/effects/url_circuit_breakers.h"

enum td_task_state {
	TD_TASK_WAITS,
	TD_TASK_SENT,
	TD_TASK_ENDED
};

struct td_task {
	Troupe__Timers__Task *given;
	uint64_t came_ms; /* when the task arrived, by the loop's clock */
	uint32_t shard;
	size_t bytes; /* the memory that the task is charged for */

	/* This module sets the fields below. */
	enum td_task_state state;
	struct td_attempt_result result;
	struct td_destination *destination;
	struct td_path *path; /* NULL once the task has ended */
	/* Links the task into its destination's `waiting` or `sent` list. */
	TAILQ_ENTRY(td_task) queue;
	struct td_attempt *attempt;
	uint64_t sent_ms;
	bool probe; /* the task was accepted while a circuit breaker for its URL was open */
};

struct td_destination {
	TAILQ_ENTRY(td_destination) list;
	struct td_destinations *all;
	TAILQ_HEAD(, td_task) waiting, sent;
	uint32_t held;
	uint64_t bytes;   /* memory of this destination's tasks */
	uint32_t counted; /* a scratch counter for loops over tasks, which must reset it to 0 */
	struct td_path root;
	bool healthy; /* the last completed request got a healthy response */
	/* Number of tasks that wait because the node has no free connection or DNS lookup
	 * thread. */
	uint32_t blocked;
	uint64_t not_before_ms; /* earliest next attempt, after an attempt could not start */
	uint64_t stall_check_ms;
	uv_timer_t timer;
	struct td_stats_row row;
	char name[];
};

struct td_destinations {
	/* The owner sets the fields up to `stopping`. */
	uv_loop_t *loop;
	struct td_attempts *tries;
	struct td_effect_stats *stats;
	uint32_t limit; /* maximum attempts in flight to one destination */
	/* Runs when a task ends, possibly inside td_destinations_add; it must not remove any
	 * task. */
	void (*ended)(struct td_task *task);
	bool stopping; /* if set, no new attempt starts */

	/* Ordered by the arrival of their last task, newest first. */
	TAILQ_HEAD(td_destination_list, td_destination) list;
	struct td_paths paths;
	uint32_t in_flight;
	/* memory of all tasks, and of those among them that probe an open circuit breaker */
	uint64_t bytes, probe_bytes;
};

void td_destinations_init(struct td_destinations *all);
/* Frees all destinations, which must have no tasks. The loop must run once more afterwards. */
void td_destinations_done(struct td_destinations *all);

/* Returns NULL if the destination is not known. */
struct td_destination *td_destinations_find(const struct td_destinations *all, const char *name);
/* Returns true if the destination has responded within the last second. */
bool td_destination_is_responsive(const struct td_destination *destination);

/* Queues a task, and starts its attempt if the limits allow. The task is borrowed until it is
 * removed. */
void td_destinations_add(struct td_destinations *all, struct td_task *task);
/* Removes a task in any state, and aborts its attempt if one is in flight. */
void td_destinations_remove(struct td_task *task);

#endif
