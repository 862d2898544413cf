/*
 * together_core.h - private declarations of actors/together/. A transaction runs as a *chain*: each
 * part locks its entity, and passes the remaining parts on to the next entity.
 *
 *   together.c  life cycle, dispatch, the periodic tick, and the status
 *   step.c      the message that carries the remaining parts
 *   part.c      gives a part to its entity, and writes its lock or its verdict
 *   chain.c     sends the remaining parts on, and releases the lock
 *   response.c  responds to the previous part, or to the caller
 *   verdicts.c  keeps a part's verdict until the previous part has released its lock
 *   load.c      reads the locks and verdicts that earlier leaders have stored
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
/* The payload of a "$Part" call, which passes a transaction's remaining commands (parts) to the
 * next entity. The call is addressed to the first of `parts`. */
struct ac_step {
	struct pr_call caller; /* the fields of the "$Together" that all its parts share */
	struct pr_parts parts;
	/* together.position is the index of parts.at[0] in the whole transaction. The cause fields
	 * of `together` point to the record with which the previous part locked its entity. */
	struct ps_together together;
	bool recalls; /* true to fetch the part's stored response without running the part */
};
/* Packs the step, the message that passes a transaction on to its next part, without its first
 * `skipped` parts. The caller frees the result. */
struct rt_bytes ac_step_pack(const struct ac_step *step, uint32_t skipped);
/* Unpacks a step. Returns false if it is malformed. *out borrows from `packed`. */
bool ac_step_read(struct rt_bytes packed, struct ac_step *out);
/* The response to a "$Part" call is an Answers message whose call_ids are the parts' positions.
 * This is the number of an extra field in that message, which holds the verdict. */
#define AC_STEP_VERDICT 3u

/* ---- a transaction, as one of its parts sees it ---- */
/* A part's key is the transaction's id followed by the part's position. */
#define AC_TXN_KEY (PR_TOGETHER_ID + 1u)

/* A shard's entry for a transaction's part other than the first. The entry first shows that the
 * part is running, and then holds its verdict: commit or abort (verdicts.c). */
struct ac_verdict {
	LIST_ENTRY(ac_verdict) bucket;
	/* link in ac_source.verdicts, while the verdict is stored or the part may be a late
	 * duplicate (AC_TXN_IN_DOUBT) */
	TAILQ_ENTRY(ac_verdict) place;
	struct ac_shard *shard;
	struct ac_txn *txn; /* NULL once the verdict is committed */
	struct ps_together together;
	uint64_t offset; /* log offset of the record with the verdict */
	/* how often the previous part's shard had been asked for its locks (ac_source.round) when
	 * this entry joined ac_source.verdicts */
	uint32_t round;
	/* this struct is in the list ac_source.verdicts of the shard that ran the previous part */
	bool is_listed;
	/* True if the shard that ran the transaction's previous part (the source) has, in its
	 * newest list of locks, a lock that waits for this part. */
	bool is_locked;
	bool is_released; /* the previous part's lock is gone, so the verdict may be forgotten */
};

enum ac_txn_state {
	/* the part may be a late duplicate, so it waits for confirmation that the previous part is
	 * still locked */
	AC_TXN_IN_DOUBT,
	AC_TXN_DECIDING,  /* the entity is deciding the part */
	AC_TXN_PREPARING, /* the next part is in another shard, and waits for the lock's commit */
	AC_TXN_LOCKED,    /* the entity is locked; the next part has been sent, or will be resent */
	AC_TXN_ENDING,    /* the part's final record is not committed yet */
	AC_TXN_RECALLING  /* the first part fetches the others' stored responses for its caller */
};

struct ac_txn {
	/* Must be first. This call first submits the part to its entity. It is then reused to wait
	 * for the commit of each record that the part writes. */
	struct ac_call call;
	struct ac_part part;
	struct ac_together *home;
	struct ac_shard *shard;
	TAILQ_ENTRY(ac_txn) place, left_place;
	enum ac_txn_state state;
	bool is_out; /* `call` is in flight at the shard */
	/* this node has stopped serving the shard; the struct is kept only until `call`
	 * completes */
	bool is_left;
	bool is_detached; /* the transaction is no longer in its shard's list */
	bool is_settled;  /* a refusal is stored, so that a retry is refused too */
	bool is_retry, is_unreachable;
	/* The call to respond to: the client's "$Together" call, or the latest attempt of the
	 * "$Part" call that runs this part. NULL if there is no such call, or after the
	 * response. */
	struct ac_call *caller;
	/* NULL for the first part, and for a call that only fetches a part's stored response
	 * (step.recalls) */
	struct ac_verdict *verdict;
	/* the decoded message that carries the remaining parts; zeroed if the lock is from an
	 * earlier leader */
	struct ac_step step;
	struct rt_bytes message; /* owned; the serialized message that `step` points into */

	struct ac_lock lock;
	/* Both owned: the record to write if the transaction commits, and the message that carries
	 * the remaining parts to the next entity. */
	struct rt_bytes prepared, next;
	struct pr_part target; /* the next part; points into `next` */
	uint32_t target_shard, attempts;
	uint64_t locked_ms, retry_ms;
	struct ac_request *request;
	char error[AC_TXN_ERROR_CHARS]; /* error of the last attempt to send the next part */

	struct pr_buffer answers; /* a packed Answers message with the responses known so far */
	/* index, within the transaction, of the part whose stored response is being fetched */
	uint32_t recalled;
};

/* What this thread tracks about another shard. That shard is either a "source": it ran the
 * preceding part of transactions whose verdicts this thread keeps. Or it must run the next part of
 * transactions for which this thread holds locks. */
struct ac_source {
	struct ac_together *home;
	uint32_t shard;
	TAILQ_HEAD(ac_verdicts, ac_verdict) verdicts;
	struct ac_request *request;
	uint32_t round; /* number of times that the shard was asked to list its locks */
	/* `round` when this thread last began to lead a shard; only a later listing may set
	 * `floor` */
	uint32_t blind_round;
	/* Every verdict that this thread has discarded was for a lock at or before this offset of
	 * the shard's log. So a part whose lock is newer cannot be a late duplicate of a part that
	 * was already decided. UINT64_MAX if no such bound is known. */
	uint64_t floor;
	/* the other shard's committed offset when it last reported which transaction locks it
	 * holds */
	uint64_t offset;
	/* The shard must be asked again to list its locks, because a part that may be a late
	 * duplicate waits for that list. */
	bool is_due;
	/* number of this thread's locks whose last attempt to send the next part to this shard got
	 * UNAVAILABLE */
	uint32_t unreachable;
};

struct ac_load;

struct ac_shard_txns {
	TAILQ_HEAD(, ac_txn) all;
	uint32_t count;
	size_t bytes;
	/* The read of the shard's stored locks and verdicts; NULL unless it is in flight, or its
	 * rows are not applied yet. */
	struct ac_load *load;
};

struct ac_together {
	struct ac_together_options options;
	struct ac_request_port port;
	struct ac_shard_txns *shards; /* indexed by shard number */
	/* what this thread tracks about the locks of each other shard, indexed by shard number */
	struct ac_source *sources;
	TAILQ_HEAD(, ac_txn) left;
	LIST_HEAD(ac_verdict_bucket, ac_verdict) * buckets;
	uint32_t mask, verdict_count;
	struct rt_timer tick;
	bool is_ticking, is_stopped;
	/* some kept verdict is not needed any more (`is_released`), so its row can be cleared */
	bool has_released;
	/* When to ask the shards in `sources` for their locks next, in order to discard the
	 * verdicts that no lock waits for. */
	uint64_t forget_ms;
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
/* Creates a transaction, which takes ownership of `message`. `message` is a valid packed step, or
 * empty for a lock from an earlier leader. */
struct ac_txn *ac_txn_new(
	struct ac_together *together, struct ac_shard *shard, struct rt_bytes message);
/* Frees the transaction. It must have no caller, and its `call` must not be in flight. */
void ac_txn_free(struct ac_txn *txn);
void ac_txn_key(const struct ps_together *together, uint8_t key[AC_TXN_KEY]);

/* ---- part.c ---- */
/* Appends a part's lock or verdict to the record's encoded timers in `out`; both are stored as
 * timer rows. Pass an empty `row` to clear the stored row. */
void ac_row_put(const struct ps_together *of, struct ps_timer row, struct pr_buffer *out);
void ac_part_begin_first(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);
void ac_part_begin_later(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);
void ac_part_decide(struct ac_txn *txn);
void ac_part_done(struct ac_call *call); /* the `done` callback of each ac_txn.call */
/* Sets `together` and `timers` in the part's final record, so that the record stores the verdict
 * (commit or abort) and clears the lock's row, if any. These fields then point into `packed` and
 * the thread's scratch buffer. */
void ac_part_conclude(struct ac_txn *txn, struct ps_record *record,
	const struct ps_together *together, uint8_t packed[PS_TOGETHER_BYTES]);

/* ---- chain.c ---- */
/* Locks the entity in memory. Takes ownership of `prepared` and `next`, which are the contents of
 * the row in which the lock is stored. Returns false if they are malformed. */
bool ac_chain_lock(struct ac_txn *txn, struct rt_bytes prepared, struct rt_bytes next,
	struct ac_entity *entity);
uint32_t ac_chain_shard_of(const struct ac_together *together, const struct pr_part *part);
void ac_chain_send(struct ac_txn *txn);
void ac_chain_set_unreachable(struct ac_txn *txn, bool is_unreachable);
/* Sends a "$Part" call with the packed struct ac_step to the entity of `part`. */
void ac_chain_request(struct ac_txn *txn, const struct pr_part *part, struct rt_bytes step,
	ac_request_done *done);

/* ---- response.c ---- */
/* Adds the response of the part at `position` to txn->answers. */
void ac_response_add(struct ac_txn *txn, uint32_t position, const struct pr_answer *answer);
/* Responds to the caller, if there is one, and frees the transaction. If `txn` is the transaction's
 * first part, it may need to fetch the other parts' responses from their stored records
 * beforehand. */
void ac_response_send(struct ac_txn *txn);
/* Gives the previous part the verdict before its record is committed, if that part is in the same
 * shard. Its release then follows the verdict in the log, and cannot commit without it. */
void ac_response_send_early(struct ac_txn *txn);
/* Responds to a "$Part" with a verdict, and with the responses in `answers`. */
void ac_response_verdict(struct ac_shard *shard, struct ac_call *call,
	const struct ps_together *verdict, uint64_t offset, struct pr_buffer *answers);
/* Fails the caller's call, if there is a caller. The transaction itself continues. */
void ac_response_fail(struct ac_txn *txn, uint32_t code, const char *format, ...) RT_PRINTF(3, 4);

/* ---- verdicts.c ---- */
struct ac_verdict *ac_verdict_find(
	const struct ac_together *together, const uint8_t key[AC_TXN_KEY]);
struct ac_verdict *ac_verdict_new(
	struct ac_together *together, struct ac_shard *shard, const struct ps_together *of);
void ac_verdict_free(struct ac_together *together, struct ac_verdict *verdict);
/* Keeps a verdict, committed at `offset`, until the transaction's previous part has learned it and
 * released the lock on its entity. */
void ac_verdict_keep(struct ac_together *together, struct ac_verdict *verdict, uint64_t offset);
/* Passes a transaction's new part to ac_part_decide. If the part may be a late duplicate of one
 * that was already decided, first waits until the previous part's shard has confirmed that it still
 * holds that part's lock. */
void ac_verdicts_admit(struct ac_txn *txn);
void ac_verdicts_lead(struct ac_together *together);
void ac_verdicts_leave(struct ac_together *together, const struct ac_shard *shard);
void ac_verdicts_tick(struct ac_together *together);
/* Responds to the query "$locks" with this shard's locks that still wait for a transaction's
 * verdict. Other shards learn from it which verdicts they must still keep. */
void ac_verdicts_list_locks(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call);

/* ---- load.c ---- */
/* Restores in memory the locks and verdicts that ac_together_is_ready has read. */
void ac_load_apply(struct ac_together *together, struct ac_shard *shard);
void ac_load_drop(struct ac_shard_txns *txns);
/* Retries a failed read of the shard's stored locks and verdicts, once its backoff is over. Returns
 * true if a retry is still pending. */
bool ac_load_tick(struct ac_together *together, struct ac_shard_txns *txns);

#endif
