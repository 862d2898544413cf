/*
 * budget.h - divides a node's memory among all buffers that grow with load.
 *
 * If memory is ample, each budget has its usual size; otherwise it is a fixed fraction of the
 * process's memory limit (memory.h). With a limit of 384 MiB or more the budgets add up to less
 * than the limit, and connections get what is left. The owner of a buffer enforces its budget, by
 * evicting the coldest entries, by waiting, or by responding with BUSY.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_BUDGET_H
#define RUNTIME_BASE_BUDGET_H

#include <stdint.h>

enum rt_budget {
	RT_BUDGET_PROGRAM, /* code, stacks, small buffers and the allocator's overhead */
	RT_BUDGET_ENTITIES,
	RT_BUDGET_BLOCKS,    /* RocksDB's block cache */
	RT_BUDGET_MEMTABLES, /* RocksDB's memtables, of all column families together */
	/* Records that wait for the indexer, and the table of their locations in the journal. */
	RT_BUDGET_UNINDEXED,
	RT_BUDGET_SNAPSHOTS, /* snapshots that wait to be written */
	/* Filters that detect repeated command ids. A shard can use at most 2 MiB. */
	RT_BUDGET_IDS,
	/* Records that are cached for sending to followers. A shard can use at most 1 MiB. */
	RT_BUDGET_REPLICAS,
	/* frames that wait to be sent to other nodes; sized for the send queues of two peers */
	RT_BUDGET_PEERS,
	RT_BUDGET_TAILS,   /* the newest records, which are cached for feeds */
	RT_BUDGET_PAGES,   /* other nodes' feed pages, kept for a reader's next request */
	RT_BUDGET_VIEWS,   /* all memory that SQLite uses for views */
	RT_BUDGET_BATCHES, /* events that projections have not written yet */
	RT_BUDGET_CALLS,   /* calls in flight, counted as RT_BUDGET_CALL_BYTES each */
	/* The payloads of calls in flight. Clients may use half; the other half is kept for
	 * workers. */
	RT_BUDGET_MESSAGES,
	RT_BUDGET_HELD, /* RPC: partly received messages, and unread responses */
	RT_BUDGET_HTTP, /* half for request bodies, half for unread responses */
	RT_BUDGET_CONNECTIONS,
	RT_BUDGETS
};

#define RT_BUDGET_CALL_BYTES       512u
/* The memory that is counted for an idle connection, including the kernel's share. */
#define RT_BUDGET_CONNECTION_BYTES (5u * 1024u)
#define RT_BUDGET_TLS_BYTES        (20u * 1024u)

/* Returns the size of a budget in bytes, for a process that may use `limit` bytes. */
uint64_t rt_budget_under(enum rt_budget budget, uint64_t limit);
/* Returns the size of a budget in bytes under this process's memory limit. The sizes are computed
 * once, so the call is cheap. */
uint64_t rt_budget(enum rt_budget budget);

#endif
