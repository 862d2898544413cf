/*
 * together_core.h - private declarations of actors/together/.
 *
 *   together.c  life cycle, dispatch, the periodic tick, and the status
 *   step.c      the message that carries the rest of a chain
 *   row.c       the row of a lock or a verdict
 *   part.c      gives a part to its entity, and writes its lock or its verdict
 *   chain.c     sends the rest of the chain, and releases the lock
 *   response.c  responds to the previous part, or to the caller
 *   verdicts.c  keeps verdicts until the lock that asked for them is gone
 *   load.c      reads the rows that earlier leaders have left
 */
#ifndef ACTORS_TOGETHER_TOGETHER_CORE_H
#define ACTORS_TOGETHER_TOGETHER_CORE_H

#include "actors/consumer/feed/request.h"
#include "actors/entity/lock.h"
#include "actors/together/together.h"
#include "persistence/timer.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define AC_TXN_ERROR_CHARS 200u
#define AC_OTHER_REFUSED   "one of the commands was refused"

/* ---- step.c ---- */
/* The payload of a "$Part". The call is addressed to the first of `parts`. */
struct ac_step {
	struct pr_call caller; /* the fields of the "$Together" that all its parts share */
	struct pr_parts parts;
	/* `position` is that of the first part here. The cause is the lock of the part before it. */
	struct ps_together together;
	bool recalls; /* asks only for the part's stored response */
};
/* Packs the step without its first `skipped` parts. The caller frees the result. */
struct rt_bytes ac_step_pack(const struct ac_step *step, uint32_t skipped);
/* Returns false if the message is malformed. *out borrows from it. */
bool ac_step_read(struct rt_bytes packed, struct ac_step *out);
/* A step's response is an Answers whose call_ids are positions, and has its verdict in this field. */
#define AC_STEP_VERDICT 3u

/* ---- row.c ---- */
/* Appends the part's row to the timers in `out`. `row` has its data, or is empty to clear it. */
void ac_row_put(const struct ps_together *of, struct ps_timer row, struct pr_buffer *out);
struct rt_bytes ac_row_copy(struct rt_bytes bytes); /* malloc'd */

/* ---- a transaction, as one of its parts sees it ---- */
/* A part's key is the transaction's id followed by the part's position. */
#define AC_TXN_KEY (PR_TOGETHER_ID + 1u)

/* What a shard knows of a later part: first that it is running, then its verdict (verdicts.c). */
struct ac_verdict {
	LIST_ENTRY(ac_verdict) bucket;
	TAILQ_ENTRY(ac_verdict)
	place; /* in the list of its source, while it is stored or in doubt */
	struct ac_shard *shard;
	struct ac_txn *txn; /* NULL once the verdict is committed */
	struct ps_together together;
	uint64_t offset; /* of the record that has the verdict */
	uint32_t round;  /* the source's last query when this joined its list */
	bool is_listed, is_locked, is_released;
};

enum ac_txn_state {
	AC_TXN_IN_DOUBT,  /* the part may have been decided and forgotten, so its source is asked */
	AC_TXN_DECIDING,  /* the part is with its entity */
	AC_TXN_PREPARING, /* its lock is not committed yet */
	AC_TXN_LOCKED,    /* the next part has been sent, or will be sent again */
	AC_TXN_ENDING,    /* its last record is not committed yet */
	AC_TXN_RECALLING  /* the first part collects stored responses for its caller */
};

struct ac_txn {
	struct ac_call
		call; /* must be first; carries the part, and then each record, to its commit */
	struct ac_part part;
	struct ac_together *home;
	struct ac_shard *shard;
	TAILQ_ENTRY(ac_txn) place, left_place;
	enum ac_txn_state state;
	bool is_out;      /* `call` is with the shard */
	bool is_left;     /* the shard was dropped, and only `call` has yet to come back */
	bool is_detached; /* it is no longer in the list of its shard */
	bool is_settled;  /* the caller wants refusals to be remembered */
	bool is_retry, is_unreachable;
	/* The "$Together", or the newest "$Part"; NULL if there is none, or it has had its response. */
	struct ac_call *caller;
	struct ac_verdict *verdict; /* NULL for the first part, and for a recall */
	struct ac_step step;        /* zeroed if the lock is inherited */
	struct rt_bytes message;    /* owned; what `step` points into */

	struct ac_lock lock;
	struct rt_bytes prepared, next; /* owned; as in the lock's row */
	struct pr_part target;          /* the next part; points into `next` */
	uint32_t target_shard, attempts;
	uint64_t locked_ms, retry_ms;
	struct ac_request *request;
	char error[AC_TXN_ERROR_CHARS]; /* of the last attempt */

	struct pr_buffer answers; /* an Answers with the responses that are known so far */
	uint32_t recalled;        /* the position whose response is being recalled */
};

/* A shard that holds locks for which this thread has verdicts, or that this thread's locks wait for. */
struct ac_source {
	struct ac_together *home;
	uint32_t shard;
	TAILQ_HEAD(ac_verdicts, ac_verdict) verdicts;
	struct ac_request *request;
	uint32_t round;       /* number of queries that have been sent */
	uint32_t blind_round; /* the last one that was sent before a shard began to lead here */
	/* No verdict for a later lock than at this offset has been forgotten. UINT64_MAX if that is not
	 * known. */
	uint64_t floor;
	uint64_t offset;      /* the committed offset in the last list */
	bool is_due;          /* a part is in doubt since the last query was sent */
	uint32_t unreachable; /* number of locks whose last attempt did not reach the shard */
};

struct ac_load;

struct ac_shard_txns {
	TAILQ_HEAD(, ac_txn) all;
	uint32_t count;
	size_t bytes;
	struct ac_load *load; /* NULL unless rows are being read, or wait for the shard to serve */
};

struct ac_together {
	struct ac_together_options options;
	struct ac_request_port port;
	struct ac_shard_txns *shards; /* by shard number */
	struct ac_source *sources;    /* likewise */
	TAILQ_HEAD(, ac_txn) left;
	LIST_HEAD(ac_verdict_bucket, ac_verdict) * buckets;
	uint32_t mask, verdict_count;
	struct rt_timer tick;
	bool is_ticking, is_stopped;
	bool has_released;  /* some verdicts can be forgotten */
	uint64_t forget_ms; /* when the sources are asked next */
	uint64_t begun, committed, failed;
	struct pr_buffer scratch;
};

static inline struct ac_host *ac_together_host(const struct ac_together *together)
{
	return together->options.host;
}
static inline uint64_t ac_together_now_ms(const struct ac_together *together)
{
	return rt_thread_now_ms(together->options.host->thread);
}
static inline bool ac_txn_is_first(const struct ac_txn *txn)
{
	return txn->part.together.position == 0;
}

/* ---- together.c ---- */
void ac_together_wake(struct ac_together *together); /* starts the tick, unless it is running */
/* Takes ownership of `message`, a valid step, or empty for an inherited lock. */
struct ac_txn *ac_txn_new(
	struct ac_together *together, struct ac_shard *shard, struct rt_bytes message);
/* The transaction must have no caller, and its `call` must be back. */
void ac_txn_free(struct ac_txn *txn);
void ac_txn_key(const struct ps_together *together, uint8_t key[AC_TXN_KEY]);

/* ---- part.c ---- */
void ac_part_begin_first(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);
void ac_part_begin_later(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);
void ac_part_decide(struct ac_txn *txn);
void ac_part_done(struct ac_call *call); /* the `done` of each transaction's `call` */
/* Sets the fields `together` and `timers` of the part's last record, which then replaces the lock, if
 * any, by the verdict. They point into `packed`, and into the thread's scratch buffer. */
void ac_part_conclude(struct ac_txn *txn, struct ps_record *record,
	const struct ps_together *together, uint8_t packed[PS_TOGETHER_BYTES]);

/* ---- chain.c ---- */
/* Takes ownership of the data of a lock's row, and begins the lock. Returns false if the data is
 * malformed. */
bool ac_chain_lock(struct ac_txn *txn, struct rt_bytes prepared, struct rt_bytes next,
	struct ac_entity *entity);
uint32_t ac_chain_shard_of(const struct ac_together *together, const struct pr_part *part);
void ac_chain_send(struct ac_txn *txn);
void ac_chain_set_unreachable(struct ac_txn *txn, bool is_unreachable);
/* Sends a packed step to the entity of `part`. */
void ac_chain_request(struct ac_txn *txn, const struct pr_part *part, struct rt_bytes step,
	ac_request_done *done);

/* ---- response.c ---- */
/* Adds a response of the part at that position to txn->answers. */
void ac_response_add(struct ac_txn *txn, uint32_t position, const struct pr_answer *answer);
/* Responds to the caller, if there is one, and frees the transaction. The first part may recall missing
 * responses before that. */
void ac_response_send(struct ac_txn *txn);
/* Responds to a "$Part" with a committed verdict, and with the responses in `answers`. */
void ac_response_verdict(struct ac_shard *shard, struct ac_call *call,
	const struct ps_together *verdict, uint64_t offset, struct pr_buffer *answers);
/* Fails the caller, if there is one. The transaction goes on without it. */
void ac_response_fail(struct ac_txn *txn, uint32_t code, const char *format, ...) RT_PRINTF(3, 4);

/* ---- verdicts.c ---- */
struct ac_verdict *ac_verdict_find(
	const struct ac_together *together, const uint8_t key[AC_TXN_KEY]);
struct ac_verdict *ac_verdict_new(
	struct ac_together *together, struct ac_shard *shard, const struct ps_together *of);
void ac_verdict_free(struct ac_together *together, struct ac_verdict *verdict);
/* Keeps a verdict, whose record at `offset` is committed, until its source has released the lock. */
void ac_verdict_keep(struct ac_together *together, struct ac_verdict *verdict, uint64_t offset);
/* Passes a new part to ac_part_decide, at once or when its source has confirmed the lock. */
void ac_verdicts_admit(struct ac_txn *txn);
void ac_verdicts_lead(struct ac_together *together);
void ac_verdicts_leave(struct ac_together *together, const struct ac_shard *shard);
void ac_verdicts_tick(struct ac_together *together);
/* Responds to the query of AC_LOCKS_TYPE. */
void ac_verdicts_list_locks(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);

/* ---- load.c ---- */
/* Takes up the locks and verdicts that ac_together_is_ready has read. */
void ac_load_apply(struct ac_together *together, struct ac_shard *shard);
void ac_load_drop(struct ac_shard_txns *txns);
/* Repeats a read that has failed. Returns true if the shard still waits for that. */
bool ac_load_tick(struct ac_together *together, struct ac_shard_txns *txns);

#endif
