/* together.c - the life cycle of a thread's transactions: dispatch, timeouts and retries, changes
 * of leadership, and the status. */
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/together/together_core.h"
#include "proto/status_fields.h"
#include "runtime/base/container.h"

#define TICK_MS    25u
#define ATTEMPT_MS 3000u /* timeout of a "$Part" call; longer than a part may wait for its entity */
#define LONG_MS    1000u /* locks at least this old are listed in the status */

/* ---- one transaction ---- */

void ac_txn_key(const struct ps_together *together, uint8_t key[AC_TXN_KEY])
{
	memcpy(key, together->id, PR_TOGETHER_ID);
	key[PR_TOGETHER_ID] = (uint8_t)together->position;
}

struct ac_txn *ac_txn_new(
	struct ac_together *together, struct ac_shard *shard, struct rt_bytes message)
{
	struct ac_shard_txns *txns = &together->shards[shard->index];
	struct ac_txn *txn = RT_MUST(malloc(sizeof(*txn)));
	*txn = (struct ac_txn){.call = {.done = ac_part_done,
				       .part = &txn->part,
				       .shard = shard->index,
				       .out.shard = shard->index},
		.home = together,
		.shard = shard,
		.message = message};
	const bool good = message.size == 0 || ac_step_read(message, &txn->step);
	RT_ASSERT(good);
	txn->part.together = txn->step.together;
	txn->is_settled = txn->step.caller.settled;
	TAILQ_INSERT_TAIL(&txns->all, txn, place);
	txns->count++;
	txns->bytes += message.size;
	ac_together_wake(together);
	return txn;
}

/* Removes the transaction from its shard, and drops its request, lock and verdict from memory. */
static void txn_detach(struct ac_txn *txn)
{
	struct ac_shard_txns *txns = &txn->home->shards[txn->shard->index];
	TAILQ_REMOVE(&txns->all, txn, place);
	txn->is_detached = true;
	txns->count--;
	txns->bytes -= txn->message.size + txn->prepared.size + txn->next.size;
	ac_request_cancel(&txn->request);
	ac_chain_set_unreachable(txn, false);
	ac_lock_end(&txn->lock, true);
	if (txn->verdict != NULL) {
		ac_verdict_free(txn->home, txn->verdict);
		txn->verdict = NULL;
	}
}

void ac_txn_free(struct ac_txn *txn)
{
	RT_ASSERT(txn->caller == NULL && !txn->is_out);
	if (txn->is_left) {
		TAILQ_REMOVE(&txn->home->left, txn, left_place);
	}
	if (!txn->is_detached) {
		txn_detach(txn);
	}
	ac_call_clear(&txn->call);
	rt_bytes_free(txn->message);
	rt_bytes_free(txn->prepared);
	rt_bytes_free(txn->next);
	pr_buffer_clear(&txn->answers);
	free(txn);
}

void ac_together_call(struct ac_together *together, struct ac_shard *shard, struct ac_call *call)
{
	call->out.shard = shard->index;
	if (shard->index == together->options.shard_count) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the cluster's own entities take no part in transactions");
		ac_answer(shard->host, call);
	} else if (call->operation == AC_OP_LOCKS) {
		ac_verdicts_list_locks(together, shard, call);
	} else if (call->operation == AC_OP_PART) {
		ac_part_begin_later(together, shard, call);
	} else {
		ac_part_begin_first(together, shard, call);
	}
}

bool ac_together_has_callers(const struct ac_together *together, const struct ac_shard *shard)
{
	const struct ac_txn *txn;
	TAILQ_FOREACH (txn, &together->shards[shard->index].all, place) {
		if (txn->caller != NULL && ac_txn_is_first(txn)) {
			return true;
		}
	}
	return false;
}

/* ---- timeouts and retries ---- */

/* For a part that has locked its entity: resends the transaction's next part when the retry is due,
 * and times out the calls that wait for the lock. They fail a little before their deadline, so that
 * the caller gets the reason before it gives up. A stopping node sends no parts, so the calls then
 * fail at once. */
static void txn_tick_locked(struct ac_txn *txn, uint64_t now_ms)
{
	const bool is_closing = txn->shard->host->proxies.closing;
	const uint64_t time_ms = is_closing ? UINT64_MAX : now_ms + 2 * TICK_MS;
	const struct ac_call *caller = txn->caller;
	char why[AC_TXN_ERROR_CHARS + 80];
	if (txn->request == NULL && txn->retry_ms <= now_ms) {
		ac_chain_send(txn);
	}
	if (now_ms < txn->locked_ms + TICK_MS && !is_closing) {
		return;
	}
	const int start = snprintf(why, sizeof(why), "the entity is locked by a transaction that ");
	snprintf(why + start, sizeof(why) - (size_t)start, "waits for shard %u%s%s%s",
		txn->target_shard, txn->error[0] != '\0' ? " (" : "", txn->error,
		txn->error[0] != '\0' ? ")" : "");
	if (caller != NULL &&
		(is_closing || (caller->deadline_ms != 0 && caller->deadline_ms < time_ms))) {
		ac_response_fail(txn,
			is_closing ? TROUPE__CODE__CODE_UNKNOWN : TROUPE__CODE__CODE_TIMEOUT,
			ac_txn_is_first(txn) ? "the transaction %s; the outcome is unknown, repeat "
					       "with the same command id"
					     : "it %s",
			why + start);
	}
	ac_lock_expire(&txn->lock, time_ms, now_ms >= txn->locked_ms + LONG_MS, why);
}

/* Ticks a shard's transactions; returns true if more ticks are needed. The loop is safe: failing
 * the calls that wait for a lock may free their transactions, but never the lock's owner. */
static bool together_tick_shard(struct ac_together *together, struct ac_shard_txns *txns)
{
	const uint64_t now_ms = ac_together_now_ms(together);
	struct ac_txn *txn;
	TAILQ_FOREACH (txn, &txns->all, place) {
		const struct ac_call *caller = txn->caller;
		if (txn->state == AC_TXN_LOCKED) {
			txn_tick_locked(txn, now_ms);
		} else if (caller != NULL && caller->deadline_ms != 0 &&
			   caller->deadline_ms + 2 * TICK_MS < now_ms &&
			   (txn->state == AC_TXN_RECALLING || !ac_txn_is_first(txn))) {
			ac_response_fail(txn, TROUPE__CODE__CODE_TIMEOUT,
				"a command has had no response from its entity in time");
		}
	}
	return ac_load_tick(together, txns) || txns->count > 0;
}

static void together_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_together *together = RT_CONTAINER(timer, struct ac_together, tick);
	bool is_busy = false;
	(void)thread;
	together->is_ticking = false;
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		is_busy |= together_tick_shard(together, &together->shards[i]);
	}
	ac_verdicts_tick(together);
	if (is_busy || together->verdict_count > 0) {
		ac_together_wake(together);
	}
}

void ac_together_wake(struct ac_together *together)
{
	if (!together->is_ticking && !together->is_stopped) {
		together->is_ticking = true;
		rt_timer_start(ac_together_host(together)->thread, &together->tick, TICK_MS);
	}
}

/* ---- leadership ---- */

void ac_together_lead(struct ac_together *together, struct ac_shard *shard)
{
	ac_verdicts_lead(together);
	ac_load_apply(together, shard);
}

/* Fails or reroutes the call that waits for the transaction, because this node no longer leads the
 * shard. If an entity is still deciding the first part, ac_part_done reroutes the call later, when
 * that part returns. */
static void txn_leave(struct ac_txn *txn)
{
	if (txn->caller != NULL && !ac_txn_is_first(txn)) {
		ac_hand_back(txn->shard->host, txn->caller);
		txn->caller = NULL;
	} else if (txn->state != AC_TXN_DECIDING) {
		ac_response_fail(txn, TROUPE__CODE__CODE_UNKNOWN,
			"this node no longer leads the shard; the outcome is unknown, repeat with "
			"the same command id");
	}
	txn->is_left = true;
	TAILQ_INSERT_TAIL(&txn->home->left, txn, left_place);
}

void ac_together_leave(struct ac_together *together, struct ac_shard *shard)
{
	struct ac_shard_txns *txns = &together->shards[shard->index];
	struct ac_txn *txn;
	TAILQ_FOREACH (txn, &txns->all, place) {
		txn_leave(txn);
	}
	/* Ending a lock reroutes the parts that waited for it, which frees their entries in this
	 * list. So restart from the list's head each time. */
	while ((txn = TAILQ_FIRST(&txns->all)) != NULL) {
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed one has left the list */
		txn_detach(txn);
		if (!txn->is_out) {
			ac_txn_free(txn);
		}
	}
	ac_verdicts_leave(together, shard);
	ac_load_drop(txns);
}

/* ---- the status ---- */

static void together_add_lock(const struct ac_txn *txn, uint64_t now_ms, struct pr_buffer *out)
{
	struct rt_bytes type, id;
	char entity[PS_PID_MAX + 1];
	ac_pid_split(txn->lock.pid, &type, &id);
	snprintf(entity, sizeof(entity), "%.*s/%.*s", RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(entity), entity);
	pr_json_uint(out, PR_FIELD(shard), txn->shard->index);
	pr_json_uint(out, PR_FIELD(lockedMs), now_ms - txn->locked_ms);
	pr_json_uint(out, PR_FIELD(waitsForShard), txn->target_shard);
	pr_json_text(out, PR_FIELD(error), txn->error);
	pr_buffer_str(out, "}");
}

void ac_together_add_status(const struct ac_together *together, struct pr_buffer *out)
{
	const uint64_t now_ms = ac_together_now_ms(together);
	const struct ac_txn *oldest[AC_LOCKS_LISTED + 1], *txn;
	uint32_t listed = 0, locked = 0, stalled = 0;
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		TAILQ_FOREACH (txn, &together->shards[i].all, place) {
			locked += txn->lock.shard != NULL;
			if (txn->lock.shard == NULL || now_ms < txn->locked_ms + LONG_MS) {
				continue;
			}
			uint32_t at = listed;
			for (; at > 0 && oldest[at - 1]->locked_ms > txn->locked_ms; at--) {
				oldest[at] = oldest[at - 1];
			}
			oldest[at] = txn;
			listed += listed < AC_LOCKS_LISTED;
			stalled++;
		}
	}
	pr_buffer_str(out, "{");
	pr_json_uint(out, PR_FIELD(committed), together->committed);
	pr_json_uint(out, PR_FIELD(failed), together->failed);
	pr_json_uint(out, PR_FIELD(locked), locked);
	pr_json_uint(out, PR_FIELD(stalled), stalled);
	pr_json_uint(out, PR_FIELD(verdicts), together->verdict_count);
	pr_json_uint(out, PR_FIELD(lockedMs), listed > 0 ? now_ms - oldest[0]->locked_ms : 0);
	pr_json_raw(out, PR_FIELD(locks), "[");
	for (uint32_t i = 0; i < listed; i++) {
		pr_buffer_str(out, i > 0 ? "," : "");
		together_add_lock(oldest[i], now_ms, out);
	}
	pr_buffer_str(out, "]}");
}

/* ---- life cycle ---- */

struct ac_together *ac_together_new(const struct ac_together_options *options)
{
	struct ac_together *together = RT_MUST(malloc(sizeof(*together)));
	const size_t logs = (size_t)options->shard_count + 1;
	*together = (struct ac_together){.options = *options,
		.port = {.thread = options->host->thread,
			.submit = options->submit,
			.arg = options->arg,
			.timeout_ms = ATTEMPT_MS},
		.shards = RT_MUST(calloc(logs, sizeof(*together->shards))),
		.sources = RT_MUST(calloc(logs, sizeof(*together->sources)))};
	for (uint32_t i = 0; i < logs; i++) {
		TAILQ_INIT(&together->shards[i].all);
		together->sources[i] =
			(struct ac_source){.home = together, .shard = i, .floor = UINT64_MAX};
		TAILQ_INIT(&together->sources[i].verdicts);
	}
	TAILQ_INIT(&together->left);
	rt_timer_init(&together->tick, together_tick);
	return together;
}

void ac_together_stop(struct ac_together *together)
{
	together->is_stopped = true;
	rt_timer_stop(ac_together_host(together)->thread, &together->tick);
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		ac_request_cancel(&together->sources[i].request);
	}
}

void ac_together_free(struct ac_together *together)
{
	if (together == NULL) {
		return;
	}
	for (struct ac_txn *txn; (txn = TAILQ_FIRST(&together->left)) != NULL;) {
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed one has left the list */
		txn->is_out = false;
		txn->caller = NULL;
		ac_txn_free(txn);
	}
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		ac_load_drop(&together->shards[i]);
	}
	pr_buffer_clear(&together->scratch);
	free(together->buckets);
	free(together->sources);
	free(together->shards);
	free(together);
}
