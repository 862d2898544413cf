/*
 * budget.h - how the memory of a node is divided: every buffer that grows with load has a line here.
 *
 * A budget has its usual size where memory is ample, and else a fixed part of the limit (memory.h).
 * The parts add up to less than the whole from 384 MiB on; connections get what is left. Who owns a
 * buffer keeps it to its budget: by dropping the coldest, by waiting, or by answering BUSY.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_BUDGET_H
#define RUNTIME_BASE_BUDGET_H

#include <stdint.h>

enum rt_budget {
	RT_BUDGET_PROGRAM, /* code, stacks, small buffers, what the allocator keeps */
	RT_BUDGET_ENTITIES,
	RT_BUDGET_BLOCKS,    /* the store's cache */
	RT_BUDGET_MEMTABLES, /* of all families */
	RT_BUDGET_UNINDEXED, /* records that wait for the indexer, and their places in the journal */
	RT_BUDGET_SNAPSHOTS, /* that wait to be written */
	RT_BUDGET_IDS,       /* filters of command ids; at most 2 MiB a shard are of use */
	RT_BUDGET_REPLICAS,  /* records for followers; at most 1 MiB a shard is of use */
	RT_BUDGET_PEERS,     /* frames that wait for two other nodes */
	RT_BUDGET_TAILS,     /* newest records, for feeds */
	RT_BUDGET_PAGES,     /* of feeds, that no request has taken over */
	RT_BUDGET_VIEWS,     /* all of SQLite */
	RT_BUDGET_BATCHES,   /* events that projections have not written yet */
	RT_BUDGET_CALLS,     /* under way, at RT_BUDGET_CALL_BYTES each */
	RT_BUDGET_MESSAGES,  /* their bytes: half for clients, half beyond that for workers */
	RT_BUDGET_HELD,      /* unfinished messages and unread answers */
	RT_BUDGET_HTTP,      /* half for bodies, half for unread responses */
	RT_BUDGET_CONNECTIONS,
	RT_BUDGETS
};

#define RT_BUDGET_CALL_BYTES       512u
/* Of an idle connection, with the kernel's part. */
#define RT_BUDGET_CONNECTION_BYTES (5u * 1024u)
#define RT_BUDGET_TLS_BYTES        (20u * 1024u)

/* Bytes, where the process may have so many. */
uint64_t rt_budget_under(enum rt_budget budget, uint64_t limit);
/* The same under this process's limit. Cheap. */
uint64_t rt_budget(enum rt_budget budget);

#endif
