/*
 * replicabed.h - a test fixture for replicas with an in-memory log. The test controls the disk, the
 * network and time.
 *
 *     struct replicabed *bed = replicabed_new(1, "1 2 3");   node 1 of three voters
 *     replicabed_start(bed);
 *     replicabed_sync(bed);                                  make all writes so far durable
 *     replicabed_crash(bed); replicabed_open(bed);           lose the writes that are not durable
 *
 * Outgoing messages wait in `sent` until the test takes, delivers or drops them.
 */
#ifndef TESTS_SUPPORT_REPLICABED_H
#define TESTS_SUPPORT_REPLICABED_H

#include "sharding/replica/replica.h"
#include "tests/support/test.h"

#define REPLICABED_SHARD 7u

struct replicabed_message {
	struct sh_message message; /* its records are this struct's own */
	struct replicabed_message *next;
};

struct replicabed_op { /* One write, or one record of a proposal. */
	enum sh_write_kind kind;
	uint64_t number, index;
	struct rt_bytes key, bytes; /* malloc'd */
};

struct replicabed_row {
	struct rt_bytes key, bytes; /* of an op */
};

struct replicabed_read {
	struct sh_replica_read read;
	struct replicabed_read *next;
};

struct replicabed {
	struct sh_replica *replica;
	struct sh_out_queue queue;
	struct sh_replica_options options;
	uint64_t now;

	/* ---- disk ---- */
	struct replicabed_op *ops;
	size_t op_count, op_cap;
	uint64_t durable;     /* number of a write */
	uint64_t base;        /* numbers of a restarted replica begin behind this */
	struct rt_bytes *log; /* view of all ops: log[i] is the record at first + i */
	uint64_t first, end;  /* end: behind the last */
	struct replicabed_row rows[2];
	uint32_t row_count;
	uint32_t write_fails;  /* the n-th write from now fails; 0: none */
	const char *row_fails; /* this one cannot be read */
	bool read_full;        /* reads are refused */
	struct replicabed_read *reads;

	/* ---- network ---- */
	struct replicabed_message *sent;

	/* ---- what the owner was told ---- */
	bool leads;
	uint64_t lead_term, lead_last, leader;
	uint32_t leads_told, follows_told;
	uint64_t committed;
	uint32_t installs_told;
	uint64_t installed_first, installed_last;
	struct sh_raft_set members;
	bool removed;
	uint32_t readable_count;
	void *readable_ticket;
	rt_err readable_err;
	uint64_t readable_index;
};

/* True while the code under test runs, and not this bed: whose allocations a test may refuse. */
extern bool replicabed_inside;
/* Memory is short: RT_E_NOMEM and RT_E_CLOSED are expected answers. */
extern bool replicabed_short;
/* The replica has ended. */
bool replicabed_ended(struct replicabed *bed);

/* members: "1 2 3s", s for one that does not vote; "" for none. Not opened yet. */
struct replicabed *replicabed_new(uint64_t node, const char *members);
void replicabed_free(struct replicabed *bed);
struct sh_members replicabed_members(const char *members);

void replicabed_open(struct replicabed *bed);
rt_err replicabed_try_open(struct replicabed *bed, struct rt_errinfo *info);
void replicabed_start(struct replicabed *bed);
void replicabed_crash(struct replicabed *bed); /* what is not durable is gone */
void replicabed_sync(struct replicabed *bed);  /* until nothing more is written */
void replicabed_sync_to(struct replicabed *bed, uint64_t number);
/* Time passes; ticks whenever the replica wants one. */
void replicabed_wait(struct replicabed *bed, uint64_t ms);
/* One record of so many bytes at least. Returns its index. */
uint64_t replicabed_propose(struct replicabed *bed, size_t bytes);
rt_err replicabed_try_propose(
	struct replicabed *bed, uint32_t count, size_t bytes, uint64_t *out_first);
/* A record as it would be proposed; malloc'd. */
struct rt_bytes replicabed_record(uint64_t term, size_t bytes);
struct rt_bytes replicabed_members_record(uint64_t term, const char *members);

/* Answers the oldest read from the log, or with this error. */
bool replicabed_read(struct replicabed *bed, rt_err err);

/* The first sent message of a type, taken out; NULL: none. replicabed_drop frees it. */
struct replicabed_message *replicabed_take(struct replicabed *bed, enum sh_message_type type);
void replicabed_drop(struct replicabed_message *message);
void replicabed_forget(struct replicabed *bed); /* all that was sent */
uint32_t replicabed_count(const struct replicabed *bed, enum sh_message_type type);
/* Hands the replica a message; from and to are filled in. */
rt_err replicabed_give(struct replicabed *bed, uint64_t from, struct sh_raft_message head,
	const struct rt_bytes *records);
rt_err replicabed_pass(struct replicabed *bed, const struct replicabed_message *message);
/* Until nobody has anything to say or to sync. NULL ends the list. */
void replicabed_run(struct replicabed **beds);

/* A leader of three voters whose first entry is committed; alone: of one. */
struct replicabed *replicabed_leader(const char *members);
/* Grants and acknowledges as the other members would; the newest stored index. */
void replicabed_ack(struct replicabed *bed, uint64_t from, uint64_t index);
uint64_t replicabed_last(const struct replicabed *bed); /* of the log as written */
uint64_t replicabed_term(const struct replicabed *bed, uint64_t index);

#endif
