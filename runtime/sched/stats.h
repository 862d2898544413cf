/*
 * stats.h - what a worker has done, and what got lost.
 *
 * Threads: on the worker, or when it does not run.
 */
#ifndef RUNTIME_SCHED_STATS_H
#define RUNTIME_SCHED_STATS_H

#include "runtime/sched/envelope.h"

enum rt_dead {
	RT_DEAD_GONE,    /* no such actor */
	RT_DEAD_STOPPED, /* was in the mailbox when it stopped */
	RT_DEAD_REFUSED, /* mailbox full and no sender to tell */
	RT_DEAD_LATE,    /* an answer to nobody's question (any more) */
	RT_DEAD_KINDS
};

struct rt_thread_stats {
	uint64_t messages;            /* handled */
	uint64_t parks, wakes;        /* times it blocked; times it woke another worker */
	uint64_t bounced;             /* requests from other workers sent back as refused or busy */
	uint64_t timeouts;            /* of asks */
	uint64_t failures;            /* of messages */
	uint64_t dead[RT_DEAD_KINDS]; /* dead letters by kind */
	uint32_t actors, queued;      /* now: living actors, messages in mailboxes */
	uint32_t pending;             /* now: asks and alarms */
};

void rt_thread_stats(struct rt_thread *thread, struct rt_thread_stats *out);

#endif
